import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { damaged } from '../../../test/lib/mesh-names.ts'
import { Random } from '../../../test/lib/random.ts'
import { COMMANDS } from './commands.ts'
import { runProgram } from './program.ts'
import { decodeRequest } from './protocol.ts'

const SECRET = 'ab'.repeat(32)
const heard = { by: 2, of: 3, missing: ['core-03'] }

async function run(line, answer = {}, input = '', askUser = undefined) {
  const ended = { out: '', err: '', asked: [] }
  const status = await runProgram(line.split(' ').filter(Boolean), {
    out: text => (ended.out += text),
    err: text => (ended.err += text),
    input: async () => input,
    askUser,
    ask: async request => ended.asked.push(decodeRequest(JSON.stringify(request))) && answer,
    random: () => SECRET,
    makeKeys: async () => ({ privateKey: 'PRIVATE', publicKey: 'PUBLIC' }),
  })
  return { status, ...ended }
}

t.test('status', async t => {
  const lines = [
    { name: 'core-01', address: '172.17.8.101', block: '10.184.8.0/21', state: 'this machine', reason: null },
    { name: 'core-03', address: '172.17.8.103', block: null, state: 'down', reason: 'another\x1bsecret' },
  ]
  const answer = {
    status: { closed: true, epoch: 0, lines },
    strangers: ['172.17.8.50'],
    dropped: { guarded: 12, outgoing: 0, forged: 3, foreign: 0, isolated: 0 },
    warnings: ['restart Docker'],
  }
  const { status, out } = await run('status', answer)
  t.equal(status, 1)
  t.equal(
    out,
    `closed, epoch 0
NAME     ADDRESS       BLOCK          STATE
core-01  172.17.8.101  10.184.8.0/21  this machine
core-03  172.17.8.103  -              down: another secret
refused in the last 10 minutes: 172.17.8.50
packets dropped since the boot: 12 to guarded ports; 3 with a member's address outside the tunnel
restart Docker
`,
  )
  const { strangers, dropped, warnings } = answer
  t.strictSame(JSON.parse((await run('status --json', answer)).out), {
    closed: true,
    epoch: 0,
    members: lines,
    strangers,
    dropped,
    warnings,
  })
})

t.test("a guest's file, whose private key the daemon never sees", async t => {
  const machines = [
    { key: 'KEY', endpoint: '172.17.8.101:2382', networks: ['172.17.8.101/32', '10.184.8.0/21'] },
  ]
  const answer = { guest: { addresses: ['10.183.0.1'] }, created: true, machines, heard }
  const file = `[Interface]
PrivateKey = PRIVATE
Address = 10.183.0.1/32
MTU = 1280
FwMark = 2382
Table = 2382
PostUp = ip rule add not fwmark 2382 table 2382
PreDown = ip rule del not fwmark 2382 table 2382
[Peer]
PublicKey = KEY
Endpoint = 172.17.8.101:2382
AllowedIPs = 172.17.8.101/32, 10.184.8.0/21
PersistentKeepalive = 25
`
  t.strictSame(await run('guest laptop --address 10.183.0.1', answer), {
    status: 0,
    out: file,
    err: 'heard by 2 of 3; not yet: core-03\n',
    asked: [{ kind: 'guest', name: 'laptop', address: '10.183.0.1', key: 'PUBLIC' }],
  })
  t.equal(
    (await run('guest --app phone', answer)).out,
    file.replace(/^(FwMark|Table|PostUp|PreDown).*\n/gm, ''),
  )
})

t.test('secrets', async t => {
  t.strictSame(await run('secret make'), { status: 0, out: `${SECRET}\n`, err: '', asked: [] })
  const { asked, out } = await run(
    'secret new - --force',
    { secret: SECRET, removed: [], heard },
    ` ${SECRET.toUpperCase()}\r\n`,
  )
  t.strictSame([asked, out], [[{ kind: 'new-secret', secret: SECRET, force: true }], `${SECRET}\n`])
  const err = 'meshctl: invalid secret on standard input; give 64 hex digits, as from meshctl secret make\n'
  t.strictSame(await run('secret new -'), { status: 1, out: '', err, asked: [] })
})

t.test('a wrong command line asks nothing, and repeats no secret', async t => {
  const lines = [
    'stats',
    SECRET,
    `secret ${SECRET}`,
    `secret new ${SECRET}`,
    'remove',
    'remove a --keep-secrets',
    'guest',
    'guest a --address',
    'allow a b',
    'close now',
    'status --yaml',
  ]
  for (const line of lines) {
    const { status, out, err, asked } = await run(line)
    t.strictSame([status, out, asked, err.includes(SECRET)], [2, '', [], false], line)
    t.match(err, /^meshctl: .*; see meshctl .*--help\n$/)
  }
})

t.test('each command that changes something has a dry run, and asks on a terminal', async t => {
  const lines = [
    { name: 'core-01', address: '10.0.0.1', state: 'this machine' },
    { name: 'core-02', address: '10.0.0.2', state: 'up' },
  ]
  const answer = {
    status: { closed: false, lines },
    strangers: ['10.0.0.9'],
    heard,
    removed: [],
    secret: SECRET,
  }
  const plans = {
    'secret new': /^To replace: the cluster's secret/,
    'remove core-02': /^To remove: core-02 \(10.0.0.2\), up\nTo replace: the cluster's secret/,
    'allow 10.1.0.0/16': /^To allow: 10.1.0.0\/16;/,
    'disallow 10.1.0.0/16': /^To disallow: 10.1.0.0\/16;/,
    'guest laptop': /^To let in: the guest laptop/,
    close: /^To close: .*\nTo shut out: 10.0.0.9/,
    'drain web': /^To drain: web/,
    'undrain web': /^To undrain: web/,
    docker: /^To lease/,
  }
  const reading = COMMANDS.filter(({ plan }) => plan === undefined).map(({ name }) => name)
  t.strictSame(reading, ['status', 'secret', 'secret make', 'names'])
  t.equal(Object.keys(plans).length, COMMANDS.length - reading.length)
  const changesIn = ({ asked }) => asked.filter(({ kind }) => kind !== 'status')
  for (const [line, plan] of Object.entries(plans)) {
    const dry = await run(`${line} --dry-run --yes`, answer)
    t.match(dry, { status: 0, out: plan })
    const refused = await run(line, answer, '', async () => 'n')
    t.match(refused, { status: 1, err: plan })
    t.strictSame([changesIn(dry), changesIn(refused)], [[], []], line)
  }
  t.equal(changesIn(await run('secret new', answer, '', async () => 'y')).length, 1)
  t.notMatch((await run('remove core-02 --keep-secret --dry-run', answer)).out, 'secret')
  t.match(await run('remove core-2 --dry-run', answer), { status: 1, err: /no member is called core-2/ })
  t.match(await run('secret --dry-run'), { status: 2 })
})

t.test('each command has its help', async t => {
  const { out: overview } = await run('')
  t.equal((await run('--help')).out, overview)
  for (const { name, summary } of COMMANDS) {
    const { status, out, asked } = await run(`${name} --help`)
    t.strictSame(
      [status, asked, out.split('\n')[0], overview.includes(summary)],
      [0, [], `meshctl ${name}: ${summary}`, true],
    )
    t.equal((await run(`help ${name}`)).out, out)
  }
})

t.test('a damaged request is refused, or has the types of its kind', async t => {
  const random = new Random(3)
  const samples = [
    { kind: 'remove', names: ['a'], keepSecret: false, force: false },
    { kind: 'guest', name: 'a', address: 'b', key: 'c' },
    { kind: 'new-secret', secret: SECRET, force: true },
  ]
  const problems = []
  for (let round = 0; round < 1000; round++) {
    const sample = random.pick(samples)
    const body = JSON.stringify(damaged(sample, random)).slice(0, random.below(10) === 0 ? -2 : undefined)
    try {
      const request = decodeRequest(body)
      const fits = name =>
        typeof request[name] === typeof sample[name] ||
        (request[name] === null && /^(address|secret)$/.test(name))
      if (!Object.keys(sample).every(fits) || request.names?.some(name => typeof name !== 'string'))
        problems.push(body)
    } catch (error) {
      if (!(error instanceof UserError) || error.message.includes('abab')) problems.push(`${error}: ${body}`)
    }
  }
  t.strictSame(problems.slice(0, 3), [])
})
