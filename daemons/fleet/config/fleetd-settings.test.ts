import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { readSettings } from './fleetd-settings.ts'

const FILE = '/etc/fleet/fleet.conf'
const read = (text: string, env: Record<string, string> = {}): ReturnType<typeof readSettings> =>
  readSettings(text, FILE, env)

t.test('nothing at all', t => {
  const { settings, warnings } = read('')
  t.match(settings, {
    verbosity: 0,
    etcdServers: ['http://127.0.0.1:2379', 'http://127.0.0.1:4001'],
    etcdKeyPrefix: '/_coreos.com/fleet/',
    etcdRequestTimeoutMs: 1000,
    engineIntervalMs: 2000,
    agentTtlMs: 30_000,
    unitsDirectory: '/run/fleet/units',
    tokenLimit: 100,
    rebalanceMax: 0,
    disableEngine: false,
  })
  t.strictSame(warnings, [])
  t.end()
})

t.test('the API of etcd is 2 or 3', t => {
  t.equal(read('').settings.etcdApi, 2)
  t.equal(read('etcd_api=3').settings.etcdApi, 3)
  t.equal(read('etcd_api=3', { FLEET_ETCD_API: '2' }).settings.etcdApi, 2)
  t.throws(() => read('etcd_api=v3'), {
    message: `invalid value "v3" for etcd_api (${FILE}: line 1): use 2 or 3`,
  })
  t.end()
})

t.test('file and environment', t => {
  const text = `# comment
etcd_servers=["http://10.0.0.1:2379", "http://10.0.0.2:2379"]
metadata="region=us, disk = ssd,bad,=x,region=eu"
agent_ttl='1m'
enable_grpc=true
foo=1
`
  const { settings, warnings } = read(text, {
    FLEET_AGENT_TTL: '20s',
    FLEET_PUBLIC_IP: '10.0.0.9',
    FLEET_OTHER: 'x',
    PATH: '/',
  })
  t.strictSame(settings.etcdServers, ['http://10.0.0.1:2379', 'http://10.0.0.2:2379'])
  t.strictSame(settings.metadata, { region: 'eu', disk: 'ssd' })
  t.equal(settings.agentTtlMs, 20_000)
  t.equal(settings.publicIp, '10.0.0.9')
  t.strictSame(warnings, [
    `${FILE}: line 5: enable_grpc is ignored: machines communicate only through etcd`,
    `${FILE}: line 6: there is no setting foo`,
    'FLEET_OTHER: there is no setting other',
    `${FILE}: line 3: metadata region=us is ignored: only the last value of region counts`,
    `${FILE}: line 3: metadata "bad" is ignored: write it as key=value`,
    `${FILE}: line 3: metadata "=x" is ignored: write it as key=value`,
  ])
  t.end()
})

t.test('the same settings, however people write them', t => {
  const plain = `public_ip=10.0.0.9
metadata=region=us,disk=ssd
agent_ttl=90s
engine_reconcile_interval=2.5
token_limit=1000
disable_engine=true
`
  const { settings } = read(plain)
  t.match(settings, {
    publicIp: '10.0.0.9',
    metadata: { region: 'us', disk: 'ssd' },
    agentTtlMs: 90_000,
    engineIntervalMs: 2_500,
    tokenLimit: 1000,
    disableEngine: true,
  })
  const forms: [what: string, text: string][] = [
    ['blanks', plain.replaceAll('=10', ' =  10').replaceAll('\n', ' \t\n')],
    ['large letters', plain.replace('public_ip', 'PUBLIC_IP').replace('agent_ttl', 'Agent-TTL')],
    ['quotes', plain.replace('10.0.0.9', "'10.0.0.9'").replace('90s', '"90s"  ; a while')],
    ['quotes of a text program', plain.replace('region=us,disk=ssd', '“region=us,disk=ssd”')],
    ['a comment after it', plain.replace('10.0.0.9', '10.0.0.9 # eth1').replace('1000', '1000 ; many')],
    ['a line that goes on', plain.replace('us,', 'us, \\\n  ')],
    ['truths', plain.replace('true', 'Yes')],
    ['more of them', plain.replace('true', 'on')],
    ['times', plain.replace('90s', '1min 30 sec').replace('2.5', '2500ms')],
    ['numbers', plain.replace('1000', '1_000').replace('2.5', '2.50')],
  ]
  for (const [what, text] of forms) {
    t.not(text, plain, what)
    t.strictSame(read(text), { settings, warnings: [] }, what)
  }
  t.strictSame(read('[fleet]\npublic_ip=10.0.0.9\n').warnings, [
    `${FILE}: line 2: public_ip is ignored: settings must come before any section, not in [fleet]`,
  ])
  t.equal(read('etcd_password=a#b;c').settings.etcdPassword, 'a#b;c', 'within a word they are not a comment')
  t.equal(read('etcd_password="a # b"').settings.etcdPassword, 'a # b')
  t.end()
})

t.test('what is wrong is named', t => {
  const cases: [text: string, message: string][] = [
    ['what', `${FILE}: line 1: expected key=value`],
    ['\nagent_ttl=30', `${FILE}: line 2: agent_ttl must be a duration of at least 1s, such as 30s`],
    ['agent_ttl=10ms', `${FILE}: line 1: agent_ttl must be a duration of at least 1s, such as 30s`],
    ['etcd_servers=', `${FILE}: line 1: etcd_servers names no server`],
    [
      'etcd_servers=10.0.0.1',
      `${FILE}: line 1: etcd_servers "10.0.0.1" is not a URL such as http://127.0.0.1:2379`,
    ],
    [
      'units_directory=',
      `${FILE}: line 1: units_directory must be an absolute path, such as /run/fleet/units/`,
    ],
    ['token_limit=99.5', `${FILE}: line 1: token_limit must be a number from 1 to 65535`],
    ['\n\nagent_ttl=\\\n 30', `${FILE}: line 3: agent_ttl must be a duration of at least 1s, such as 30s`],
    ['agent_ttl=5M', `${FILE}: line 1: agent_ttl must be a duration of at least 1s, such as 30s`],
    [
      'engine_reconcile_interval=1,5',
      `${FILE}: line 1: engine_reconcile_interval must be a number from 0.2 to 3600`,
    ],
    ['token_limit=0', `${FILE}: line 1: token_limit must be a number from 1 to 65535`],
    ['systemd_user=maybe', `${FILE}: line 1: systemd_user must be true or false`],
    [
      'engine_reconcile_interval=soon',
      `${FILE}: line 1: engine_reconcile_interval must be a number from 0.2 to 3600`,
    ],
  ]
  for (const [text, message] of cases) t.throws(() => read(text), new UserError(message), text)
  t.throws(
    () => read('', { FLEET_VERBOSITY: 'x' }),
    new UserError('FLEET_VERBOSITY: verbosity must be a number from 0 to 10'),
  )
  t.end()
})

t.test('a line or variable without effect is named', async t => {
  const text = 'verbosity=1\nverbosity=2\nconstructor=1\nmetadata=a=b\npublic_ip=10.0.0.1\\'
  const env = { FLEET_ETCD_SERVER: 'http://a', FLEET_METADATA: '', FLEET_VERBOSITY: '3' }
  const { settings, warnings } = readSettings(text, 'f', env)
  t.strictSame(warnings, [
    'f: line 1: verbosity is ignored: it is set again by line 2',
    'f: line 3: there is no setting constructor',
    'FLEET_ETCD_SERVER: there is no setting etcd_server; did you mean etcd_servers?',
    'f: line 4: metadata is ignored: it is set again by FLEET_METADATA',
  ])
  t.equal(settings.publicIp, '10.0.0.1', 'a last line that ends in a backslash counts')
})

t.test('blanks before a comment are not part of the value, and an empty value is named', async t => {
  const { settings, warnings } = readSettings('verbosity=1   # more\ndisable_engine=\n', 'f', {})
  t.strictSame([settings.verbosity, warnings], [1, ['f: line 2: disable_engine has no value']])
})
