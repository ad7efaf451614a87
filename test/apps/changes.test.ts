// No command of fleetctl changes more than it shows: the real program against a real appd, fleet and etcd.

import { once } from 'node:events'
import { readdir, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { runApps } from '../../daemons/fleetctl/apps/host/run.ts'
import { processIo } from '../../daemons/fleetctl/host/process.ts'
import { COMMANDS, runProgram } from '../../daemons/fleetctl/program.ts'
import { volume } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'

t.setTimeout(patience(120_000))

const cluster = await AppCluster.open({ machines: 1, images: ['db:1', 'web:1', 'web:2', 'new:1'] })
const laptop = await Laptop.open(cluster)
const etcd = await cluster.fleet.connect()
const [machine] = cluster.machines
t.teardown(async () => {
  etcd.close()
  await laptop.docker.close()
  await cluster.close()
})
process.chdir(laptop.folder)

/** `answer` plays somebody at a terminal. */
async function fleetctl(line: string, answer?: () => Promise<string>) {
  const seen = { out: '', err: '', questions: 0 }
  const status = await runProgram(line.split(' '), {
    ...processIo(),
    env: { PATH: laptop.folder, TMPDIR: laptop.folder, FLEETCTL_ENDPOINT: `unix://${laptop.endpoint}` },
    out: text => (seen.out += text),
    err: text => (seen.err += text),
    isTerminal: false,
    ask: answer && (() => ++seen.questions && answer()),
    runApps,
  })
  return { status, ...seen }
}

async function done(line: string): Promise<void> {
  const { status, err } = await fleetctl(line)
  if (status !== 0) throw new Error(`${line}: ${err}`)
}

/** All that a command could change. Keys that expire, and the states of units, are the daemons' own. */
async function everything() {
  const leaves = node => (node.dir ? (node.nodes ?? []).flatMap(leaves) : [node])
  const trees = await Promise.all(
    ['/_orlop', '/_coreos.com/fleet'].map(key => etcd.keys.get(key, { recursive: true })),
  )
  const keys = trees
    .flatMap(({ node }) => leaves(node))
    .filter(({ ttl, key }) => !ttl && !/\/(states?|reports|lease)\//.test(key))
  return {
    keys: Object.fromEntries(keys.map(({ key, value }) => [key, value])),
    pulls: [...machine.docker.pulls],
    commands: [...machine.docker.commands, ...laptop.docker.commands],
    files: (await readdir(join(machine.root, 'var'), { recursive: true })).sort(),
    laptop: (await readdir(laptop.folder)).sort(),
  }
}

const unit = (name: string, text = 'a') => writeFile(name, `[Service]\nExecStart=/bin/${text}\n`)
const write = (web: object, more = {}) =>
  laptop.write({ db: { volumes: [volume('db', '/data')] }, web, ...more })

await write({ environment: { A: 'secret-1' } })
await done('deploy -y')
await write({ image: 'web:2', environment: { A: 'secret-2' } })
await done('deploy -y')
await Promise.all(['up.service', 'new.service', 'new@.service'].map(name => unit(name)))
await done('start up.service')
await unit('up.service', 'b')
machine.docker.store.accounts.set('r.example', { username: 'ci', password: 'p' })
await laptop.fleetctl('login r.example -u ci --password-stdin', 'p')
await writeFile('shop.kit', '{}')

/** For each command that changes something, lines that would, with their plans. A plan of `null` is not compared. */
const CHANGES: Record<string, Record<string, RegExp | null>> = {
  submit: { 'new@.service new@1.service': /^To submit: new@.service\nTo submit: new@1.service\n$/ },
  load: {
    'new.service up.service':
      /^To submit and load: new.service\nTo stop: up.service, launched on \w{8}\.\.\.\n$/,
  },
  start: {
    'new.service': /^To submit and start: new.service\n$/,
    '--replace up.service': /^To replace and restart: up.service, launched on/,
    shop: /^shop: nothing to do\n$/,
  },
  stop: {
    'up.service': /^To stop: up.service, launched on/,
    shop: /^shop:\n {2}~ web +stops shop.web.r2@1.service\n {2}~ db +stops shop.db.r1@1.service\n$/,
  },
  unload: { 'up.service': /^To unload: up.service/ },
  destroy: { 'up.service': /^To destroy: up.service/ },
  restart: {
    'up.service': /^To restart: up.service/,
    'shop web': /~ web +restarts shop.web.r2@1.service\n$/,
  },
  update: { 'up.service': /^To replace and restart: up.service/ },
  deploy: {
    '': /\+ fresh +new:1\n.*note: a dry run does not pull new:1\./s,
    '--pull': /~ db +restarts if the pull gives another image\n/,
  },
  redeploy: { shop: /^shop, revision 3\n/, 'shop web=3': /^shop, revision 3\n {2}~ web +image: web:3/ },
  rollback: {
    shop: /^shop, from revision 2 back to 1, deployed .*\n {2}~ web +image: web:1; environment: A\n$/,
  },
  undeploy: {
    '--delete-data shop':
      /- db +db:1\n.*- its data +is DELETED on core-01, with the copies .*\nnote: its data is volume shop_db\./s,
  },
  drain: { 'core-01': /stays +up.service/ },
  undrain: { 'core-01': /^core-01 is not drained\n$/ },
  login: {
    'r.example -u anna': /^the cluster is to pull from r.example as anna, in place of the login of ci\n$/,
  },
  logout: { 'r.example': /without the login of ci\n$/ },
  backups: {
    '--every 1h --keep 2d':
      /^The backups of all apps get --every 1h, --keep 2d.\nBackups that .* are deleted/,
    '--kit new.kit --to rest:http://backups.test/shop':
      /^new.kit gets the password .*\nAll backups will be sent to/,
    'shop --delete': null,
    '--delete-damaged': null,
  },
  backup: { shop: /^A backup of shop will be made/ },
  restore: { shop: null },
  move: { 'shop core-01': null },
  recover: { 'shop.kit': null },
  maintenance: { 'shop off': /^shop is not in maintenance\n$/ },
  cp: { 'shop up.service web:/etc': /^To copy: up.service, to \/etc in shop.web.r2.1 on core-01\n$/ },
  dns: { '--provider=': /^the cluster is to forget its token/ },
  alerts: { '--name shop': /name in messages is to be "shop"/ },
}

t.test('each command says whether it changes something, and takes --dry-run only if it does', async t => {
  t.strictSame(
    COMMANDS.filter(({ effect }) => effect === undefined).map(({ name }) => name),
    [],
  )
  const changing = COMMANDS.filter(({ effect }) => effect === 'changes').map(({ name }) => name)
  t.strictSame(changing, Object.keys(CHANGES).sort(), 'each has its lines in this file')
  for (const { name } of COMMANDS.filter(({ effect }) => effect !== 'changes'))
    for (const line of [`${name} --dry-run shop web true`, `--dry-run ${name} shop web true`])
      t.match(await fleetctl(line), { status: 2, err: /^unknown flag: --dry-run/ }, line)
})

t.test('a dry run shows the plan and changes nothing, whatever flags stand beside it', async t => {
  await write({ image: 'web:2', environment: { A: 'secret-2' } }, { fresh: { image: 'new:1' } })
  const before = await everything()
  for (const [name, lines] of Object.entries(CHANGES)) {
    const { flags } = COMMANDS.find(command => command.name === name)
    const others = flags.flatMap(({ names: [flag] }) =>
      flag === 'no-block' || (flag === 'json' && !['deploy', 'login'].includes(name)) ? `--${flag}` : [],
    )
    for (const [words, plan] of Object.entries(lines))
      for (const more of [[], ['--yes', ...others]]) {
        const line = [name, words, '--dry-run', ...more].filter(Boolean).join(' ')
        const { status, out, err, questions } = await fleetctl(line, async () => 'y')
        t.strictSame([questions, await everything()], [0, before], line)
        t.notMatch(err, /unknown flag|no terminal/)
        if (plan !== null && !more.includes('--json')) t.match({ status, out, err }, { status: 0, out: plan })
      }
  }
  t.match(
    await fleetctl('alerts --name --dry-run'),
    { status: 2, err: /needs an argument/ },
    'an empty variable',
  )
  t.strictSame(await everything(), before)
})

t.test('a dry run of deploy builds nothing', async t => {
  await writeFile('Dockerfile', 'FROM scratch\n')
  await write(
    { image: 'web:2', environment: { A: 'secret-2' } },
    { own: { image: undefined, build: { context: laptop.folder } } },
  )
  const before = await everything()
  const { status, out, err } = await fleetctl('deploy --dry-run')
  t.match(out, /\+ own +built here\n.*note: a dry run does not build shop-own\./s)
  t.strictSame([status, err, await everything()], [0, '', before])
})

t.test('a dry run of alerts sends no test, and shows only hosts', async t => {
  await using hooks = await listener()
  const { status, out } = await fleetctl(
    `alerts --to http://${hooks.host}/a --ping http://${hooks.host}/b --dry-run -y`,
  )
  const { host } = hooks
  const plan = `alerts are to go to ${host}\nthe ping is to go to ${host}\na test is to be sent to ${host}, ${host}\n`
  t.strictSame([status, out, hooks.heard], [0, plan, []])
})

t.test('a no on a terminal changes nothing', async t => {
  const before = await everything()
  const lines = ['stop', 'unload', 'destroy', 'restart', 'update', 'load', 'start --replace'].map(
    verb => `${verb} up.service`,
  )
  lines.push(
    'stop shop',
    'restart shop',
    'rollback shop',
    'drain core-01',
    'logout r.example',
    'alerts --name shop',
    'dns --provider=',
  )
  for (const line of lines) {
    const { status, err, questions } = await fleetctl(line, async () => '')
    t.strictSame(
      [status, questions, err.endsWith('Nothing was changed.\n'), await everything()],
      [1, 1, true, before],
      line,
    )
  }
})

t.test('a script is not asked, and reads what it did before', async t => {
  t.strictSame(await fleetctl('destroy up.service'), {
    status: 0,
    out: 'Destroyed up.service\n',
    err: '',
    questions: 0,
  })
  t.match(
    await fleetctl('restart shop web', async () => 'y'),
    { status: 0, questions: 1 },
    'an app has one question',
  )
  t.match(await fleetctl('restart -y shop web', async () => 'n'), { status: 0, questions: 0 })
})

t.test('a rollback does what it has shown, or nothing', async t => {
  await write({ image: 'web:2', environment: { B: 'secret-3' } })
  const late = await fleetctl('rollback shop', () => done('deploy -y').then(() => 'y'))
  t.match(late, { status: 1, err: /back to 1.*shop has changed since the plan/s })
  t.match(await cluster.settled('shop'), { good: 3, target: 3 })
  const { status, out, err } = await fleetctl('rollback shop')
  t.match(err, /^shop, from revision 3 back to 2, .*\n {2}~ web +environment: B, A\n$/)
  t.strictSame([status, out.includes('~'), out.endsWith('shop runs revision 2\n')], [0, false, true])
})

t.test('apps shows what each revision holds, and no value', async t => {
  const { out } = await fleetctl('apps shop')
  t.equal(
    out.slice(out.indexOf('revisions:')).replaceAll(/ deployed .*/g, ''),
    `revisions: 1, 2, 3
  1:
    + db   db:1, with its data: volume shop_db
    + web  web:1
  2:
    ~ web  image: web:2; environment: A
  3:
    ~ web  environment: A, B
`,
  )
  t.match(
    (await fleetctl('apps shop 3')).out,
    /^shop, revision 3, deployed .*\n {2}\+ db .*\n {2}\+ web +web:2\n$/,
  )
  t.notMatch((await fleetctl('apps --json shop')).out, 'secret-')
})

async function listener() {
  const heard: string[] = []
  const server = createServer(({ url }, response) => response.end(String(heard.push(url))))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    heard,
    host: `127.0.0.1:${server.address().port}`,
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
  }
}
