import t from 'tap'
import { describeFailure, UserError } from '#lib/errors.ts'
import { member, roster, secret } from '../../../test/lib/mesh.ts'
import { Random } from '../../../test/lib/random.ts'
import { contains, endpointOf, isNetwork } from './address.ts'
import { withEpoch, withoutMembers } from './merge.ts'
import {
  ANSWER_BYTES_MAX,
  decodeDoorAnswer,
  decodeKnock,
  decodePollAnswer,
  encodePollAnswer,
} from './messages.ts'
import { decodeMember, decodeRoster } from './roster.ts'
import { decodeSaved, encodeSaved } from './saved.ts'
import { etcdWarnings, hostsOf, outsideHosts, seedSources } from './seeds.ts'
import { DEFAULTS, parseSettings } from './settings.ts'

const FULL = member(2, {
  addresses: ['172.17.8.2', '192.0.2.2'],
  endpoint: 'a.example:9',
  block: '10.184.8.0/21',
})
const ALLOWED = { serial: 1, list: ['10.0.2.0/24'] }
const ROSTER = withEpoch(
  withoutMembers(roster([1, FULL, 3], { allowed: ALLOWED }), [member(3)], true),
  secret(1),
  'ab',
)
const SAVED = { key: member(1).key, roster: ROSTER, endpoints: { [FULL.key]: '192.0.2.2:9' } }
const OWN = { roster: ROSTER, rosterText: JSON.stringify(ROSTER) }
const SETTINGS = {
  secret: secret(0),
  addresses: ['10.0.0.1', '192.0.2.1'],
  join: ['A.example', '10.0.0.2:9'],
  endpoint: 'b.example:7',
  guard: 'later',
  allow: ['10.0.2.2', '10.1.0.0/16'],
  ports: [5432, 2379],
  plain: [80],
  mtu: 1300,
  range: '10.64.0.0/12',
}

function failureOf(run: () => unknown): string | undefined {
  try {
    run()
    return undefined
  } catch (error) {
    return describeFailure(error)
  }
}

t.test('addresses have one spelling', async t => {
  t.strictSame(
    ['0.0.0.0/0', '10.0.0.0/8', '1.2.3.4/32'].filter(text => !isNetwork(text)),
    [],
  )
  t.strictSame(
    ['10.0.0.1/8', '10.0.0.0/08', '010.0.0.0/8', '10.0.0.0/33', '10.0.0.0', '10.0.0.0/8\n'].filter(isNetwork),
    [],
  )
  t.strictSame(
    ['10.0.0.0', '10.255.255.255', '11.0.0.0', '10.0.0.0/7'].map(one => contains('10.0.0.0/8', one)),
    [true, true, false, false],
  )
  const bad = [
    'localhost',
    '127.0.0.1',
    '127.1',
    '0x7f000001',
    '[::1]:1',
    'a:0',
    'a:65536',
    '-a',
    'a b',
    '',
    '1.2.3.256',
  ]
  t.strictSame(
    bad.filter(text => endpointOf(text, 1) !== undefined),
    [],
  )
})

t.test('settings', async t => {
  const parse = (value: object) => parseSettings(JSON.stringify(value), 'mesh.json')
  t.strictSame(parse({ secret: secret(0).toUpperCase(), mtu: null, addresses: [] }), {
    ...DEFAULTS,
    secret: secret(0),
  })
  t.strictSame(parse(SETTINGS), {
    ...SETTINGS,
    join: ['a.example:2382', '10.0.0.2:9'],
    allow: ['10.0.2.2/32', '10.1.0.0/16'],
    ports: [2375, 2379, 2380, 4001, 5432, 7001, 49153, 49154],
    plain: [22, 80, 2382, 8087],
  })
  for (const [change, message] of [
    [{ secret: '<secret>' }, 'invalid secret: must be 64 hex digits; make one with: meshctl secret make'],
    [{ gaurd: 'now' }, 'unknown key "gaurd"; the keys are secret, addresses'],
    [{ [secret(0)]: 1 }, 'unknown key; the keys'],
    [{ guard: 'never' }, 'invalid guard: must be now or later'],
    [{ addresses: ['10.0.0.1', '10.0.0.1'] }, 'invalid addresses: must be one address, or two that differ'],
    [{ addresses: ['127.0.0.1'] }, 'invalid addresses[0]'],
    [{ join: 'a' }, 'invalid join: must be a list of at most 256'],
    [{ endpoint: 'a' }, 'invalid endpoint: must be HOST:PORT'],
    [{ allow: ['10.0.0.1/24'] }, 'invalid allow[0]'],
    [{ ports: [0] }, 'invalid ports[0]: must be a whole number from 1 to 65535'],
    [{ ports: [22] }, 'port 22 is both guarded and plain'],
    [{ plain: [2383] }, 'port 2383 is both guarded and plain'],
    [{ mtu: 100 }, 'invalid mtu'],
    [{ range: '127.0.0.0/8' }, 'invalid range'],
  ] as const)
    t.match(
      failureOf(() => parse({ ...SETTINGS, ...change })),
      `mesh.json: ${message}`,
    )
})

t.test('a record is refused by the name of its field', async t => {
  const { key } = member(1)
  const bad = {
    key: ['', `${'A'.repeat(43)}=`, `${key.slice(0, 42)}B=`, `${key}\n`],
    serial: [-1, 1.5, '1', 2 ** 53],
    addresses: [[], ['127.0.0.1'], ['224.0.0.1'], ['169.254.169.254'], ['1.1.1.1', '1.1.1.2', '1.1.1.3']],
    name: ['', 'a b', '-a', 'a;', 'x'.repeat(64)],
    machine: ['a b', null],
    endpoint: ['a', 'localhost:1', undefined],
    block: ['0.0.0.0/0', '10.0.0.1/24', '10.0.0.0/31', '127.0.0.0/24', undefined],
    guest: [0, undefined],
  }
  for (const [field, values] of Object.entries(bad))
    for (const value of values)
      t.match(
        failureOf(() => decodeMember(member(1, { [field]: value }), 'm')),
        `invalid m.${field}`,
      )
  for (const twin of [member(2, { key }), member(2, { addresses: ['172.17.8.1'] })])
    t.equal(
      failureOf(() => roster([1, twin])),
      'invalid roster.members: must be without repeats',
    )
})

t.test('equal rosters have equal text, with the fields of later releases', async t => {
  const reverse = (value: object) => Object.fromEntries(Object.entries(value).reverse())
  const later = JSON.parse(`{"z":1,"__proto__":{"epoch":9},"a":[2]}`)
  const whole = { ...ROSTER, members: ROSTER.members.map(one => ({ ...one, ...later })), ...later }
  const text = JSON.stringify(decodeRoster(whole, 'r'))
  t.equal(
    JSON.stringify(decodeRoster(reverse({ ...whole, members: whole.members.map(reverse).reverse() }), 'r')),
    text,
  )
  t.equal(text.split('"__proto__":{"epoch":9},"a":[2],"z":1}').length, 4)
})

t.test('state.json of format 1 stays readable', async t => {
  const key = 'HIgo9xNzJMWLKASShiTqIybxZ0U3wGLiUeJ1PKf8ykw='
  const text =
    `{"key":"${key}","roster":{"format":1,"epoch":1,"tag":"ab","secret":"${'1'.repeat(64)}","closed":true,` +
    `"allowed":{"serial":1,"list":["10.0.2.2/32"]},"members":[{"key":"${key}","serial":2,"addresses":["172.17.8.101"],` +
    `"name":"core-01","machine":"0a","endpoint":null,"block":"10.184.8.0/21","guest":false}],` +
    `"removed":[{"id":"${FULL.key}","serial":1,"address":"172.17.8.2"}],"banned":[{"id":"${FULL.key}","serial":1}],` +
    `"retired":[{"id":"${'2'.repeat(64)}","serial":0}]},"endpoints":{"${FULL.key}":"192.0.2.2:2382"}}\n`
  t.equal(encodeSaved(decodeSaved(text, 'state.json')), text)
  t.equal(
    failureOf(() => decodeSaved(text.slice(0, 150), 'state.json')),
    'state.json: invalid content: must be JSON',
  )
})

t.test('messages have bounds', async t => {
  t.equal(
    failureOf(() => decodeKnock(' '.repeat(4097))),
    'invalid knock: must be at most 4096 bytes',
  )
  t.equal(
    failureOf(() => decodePollAnswer(' '.repeat(ANSWER_BYTES_MAX + 1))),
    'invalid answer: must be at most 4194304 bytes',
  )
  const deep = `{"rev":"a","x":${'['.repeat(100_000)}${']'.repeat(100_000)}}`
  t.equal(
    failureOf(() => decodePollAnswer(deep)),
    'invalid answer: must be at most 16 levels deep',
  )
  t.equal(
    failureOf(() => decodeKnock(JSON.stringify({ member: member(1, { guest: true }) }))),
    'invalid member.guest: must be false',
  )
  t.strictSame(decodePollAnswer(encodePollAnswer('a-1', undefined, '{}')), {
    rev: 'a-1',
    roster: undefined,
    report: {},
  })
  t.strictSame(decodePollAnswer(encodePollAnswer('a-1', OWN.rosterText, '{"units":[]}')), {
    rev: 'a-1',
    roster: ROSTER,
    report: { units: [] },
  })
})

t.test('damaged input is refused without a secret in the message, or is fit for a command line', async t => {
  const random = new Random(1)
  const pieces = [
    '"',
    ',',
    '[',
    ']',
    '{}',
    'null',
    '-',
    '0',
    '1e9',
    ' ',
    ';',
    '\\n',
    '\\u0000',
    '.',
    '/',
    ':',
    'é',
    '$(',
    '',
  ]
  const cases: [object, (text: string) => unknown][] = [
    [SETTINGS, text => parseSettings(text, 'f')],
    [SAVED, text => decodeSaved(text, 'f')],
    [{ member: FULL, known: member(1) }, decodeKnock],
    [{ member: FULL, roster: ROSTER }, decodeDoorAnswer],
    [{ error: 'taken', by: 'core-2' }, decodeDoorAnswer],
    [{ rev: 'a-1', roster: ROSTER }, text => decodePollAnswer(text, OWN).roster ?? null],
  ]
  for (const [value, decode] of cases) {
    const counts = { accepted: 0, refused: 0, wrong: [] as string[] }
    for (let round = 0; round < 2000; round++) {
      let text = JSON.stringify(value)
      for (let edits = 1 + random.below(2); edits > 0; edits--) {
        const at = random.below(text.length)
        text = text.slice(0, at) + random.pick(pieces) + text.slice(at + random.below(3))
      }
      try {
        const strings = JSON.stringify(decode(text)).match(/(?<=[[:,]")(\\.|[^"\\])*(?="[,\]}])/g) ?? []
        counts.accepted++
        if (strings.some(string => /[^\w.:/+=-]/.test(string))) counts.wrong.push(text)
      } catch (error) {
        counts.refused++
        if (!(error instanceof UserError) || /[0-9a-f]{33}|\n/.test(error.message))
          counts.wrong.push(`${error}`)
      }
    }
    t.strictSame([counts.wrong, counts.accepted > 10, counts.refused > 1000], [[], true, true])
  }
})

t.test('knowing the own roster changes no result', async t => {
  const random = new Random(2)
  const outcome = (text: string, own?: typeof OWN) =>
    failureOf(() => decodePollAnswer(text, own)) ?? JSON.stringify(decodePollAnswer(text, own))
  const whole = encodePollAnswer('a-1', OWN.rosterText, '{"units":[]}')
  const texts = Array.from({ length: 2000 }, () => {
    const at = random.below(whole.length)
    return (
      whole.slice(0, at) + random.pick(['', '1', '"x":{', '"x":1,', '}']) + whole.slice(at + random.below(2))
    )
  })
  t.strictSame(
    texts.filter(text => outcome(text, OWN) !== outcome(text)),
    [],
  )
  t.equal(decodePollAnswer(whole, OWN).roster, ROSTER)
})

t.test('seeds', async t => {
  const etcd = { FLEET_ETCD_SERVERS: 'http://a:2379,http://b:2379', ETCD_INITIAL_CLUSTER: 'a=http://a:2380' }
  t.strictSame([outsideHosts(etcd), outsideHosts({ ...etcd, FLEET_ETCD_API: '3' })], [[], ['b']])
  t.strictSame(
    seedSources({
      ETCD_INITIAL_CLUSTER:
        'a=http://10.0.0.1:2380,a=http://10.0.0.1:7001,b=https://B.example:2380,c=http://[fd00::1]:2380',
      FLEET_ETCD_SERVERS: '["http://127.0.0.1:2379", "http://10.0.0.3:2379"]',
      ETCD_DISCOVERY: 'https://discovery.example/abc',
      ETCD_DISCOVERY_SRV: 'example.org',
    }),
    {
      hosts: ['10.0.0.1', 'b.example', '10.0.0.3'],
      srv: 'example.org',
      token: 'https://discovery.example/abc',
    },
  )
  t.strictSame(seedSources({ ETCD_DISCOVERY: '<token>', ETCD_DISCOVERY_SRV: '' }), {
    hosts: [],
    srv: null,
    token: null,
  })
  t.strictSame(hostsOf('[http://a:1 http://localhost:1 http://:: http://b:2]'), ['a', 'b'])
})

t.test('warnings about etcd name the key to change', async t => {
  const env = {
    ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:2379,http://0.0.0.0:5000,http://127.0.0.1:6000',
    ETCD_ADVERTISE_CLIENT_URLS: 'http://[fd00::1]:2379',
    ETCD_DISCOVERY: 'http://10.0.0.9:2379/v2/keys/token',
  }
  t.strictSame(etcdWarnings(DEFAULTS, env), [
    'etcd listens on port 5000, which is not guarded; add it to coreos.mesh.ports',
    'ETCD_ADVERTISE_CLIENT_URLS has an IPv6 address, but the mesh carries only IPv4; use one of coreos.mesh.addresses',
    "etcd's discovery URL has the guarded port 2379; add the address of 10.0.0.9 to coreos.mesh.allow",
  ])
  t.strictSame(
    etcdWarnings({ ports: [2379, 5000], allow: ['10.0.0.0/24'] }, { ...env, ETCD_ADVERTISE_CLIENT_URLS: '' }),
    [],
  )
})
