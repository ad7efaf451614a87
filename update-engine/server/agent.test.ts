import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { readIfThere } from '#lib/host/files.ts'
import { blocksOf, TestMachine } from '../../test/lib/update/machine.ts'
import { Mirror } from '../../test/lib/update/mirror.ts'
import { askAsMachine } from '../../test/lib/update/server.ts'
import { UpdateServer } from './host/server.ts'
import { command } from './rollout/command.ts'

const ID = '69d27b356a94476da859461d3a3bc6fd'
const range = (from, to) => Array.from({ length: to - from }, (_, index) => from + index)

async function setUp(t) {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-server-'))
  const mirror = new Mirror(join(folder, 'releases'))
  const machine = await TestMachine.make(blocksOf(range(0, 200)), {
    slotBytes: 4 << 20,
    trusted: mirror.rootDocument(),
  })
  const releases = []
  for (const [version, first] of [
    ['1.1.0', 5],
    ['1.2.0', 9],
  ])
    releases.push(await mirror.release({ version, root: blocksOf(range(first, 200)) }))
  await mirror.channel(releases)
  const settings = {
    data: join(folder, 'data'),
    host: '127.0.0.1',
    port: 0,
    releases: [mirror.folder],
    log: () => {},
  }
  const server = await UpdateServer.start(settings)
  t.teardown(async () => {
    await server.close()
    await machine.remove()
    await rm(folder, { recursive: true })
  })
  const configure = text =>
    machine.write('etc/coreos/update.conf', `SERVER=${server.url}\nMACHINE_ALIAS=core-01\n${text}`)
  await configure('')
  let boots = 0
  const boot = async options => {
    await machine.write('proc/sys/kernel/random/boot_id', `boot-${++boots}\n`)
    return await machine.boot(options)
  }
  await boot()
  const check = async (request = {}) => {
    const engine = await machine.engine()
    await engine.check({ isOnDemand: false, ...request })
    return engine.status
  }
  const { fleet, store } = server.state
  const target = version => {
    const releases = new Map([[version, undefined]])
    command(fleet, fleet.groups.get('stable'), { action: 'target', version }, releases, {
      who: 'a test',
      now: Date.now(),
    })
  }
  const kinds = async () => {
    await store.settled()
    return store
      .history({ machine: ID, limit: 50 })
      .map(({ kind }) => kind)
      .reverse()
  }
  const order = wanted =>
    command(fleet, fleet.groups.get('stable'), wanted, undefined, { who: 'a test', now: Date.now() })
  return {
    order,
    mirror,
    machine,
    server,
    configure,
    boot,
    check,
    target,
    kinds,
    known: () => fleet.machines.get(ID),
  }
}

t.test('a machine takes what the server offers, and tells how it went', async t => {
  const { boot, check, target, kinds, known, server } = await setUp(t)
  t.match(await check(), {
    operation: 'IDLE',
    hasFailed: false,
    reason: /the update server: no version is set/,
  })
  t.match(known(), { alias: 'core-01', version: '1.0.0', state: 'current' })
  target('1.1.0')
  t.match(
    await check(),
    { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0' },
    'though the channel has a newer one',
  )
  t.equal(known().state, 'installed')
  const { lastSeen } = known()
  await new Promise(done => setTimeout(done, 5))
  await check()
  t.ok(known().lastSeen > lastSeen, 'while it waits it says that it is there')
  t.equal(await boot(), '1.1.0')
  t.match(await check(), { reason: /it runs version 1\.1\.0/ })
  t.match(known(), { state: 'current', grant: { version: '1.1.0' } })
  t.strictSame(await kinds(), ['joined', 'offered', 'downloading', 'downloaded', 'installed', 'good'])
  t.match(server.state.fleet.outlook(server.state.fleet.groups.get('stable'), Date.now()), {
    tally: { good: 1 },
  })
})

t.test('a version that falls back is halted with its reason', async t => {
  const { machine, boot, check, target, known, server } = await setUp(t)
  await check()
  target('1.2.0')
  await check()
  const line = {
    at: 'x',
    slot: 'b',
    version: '1.2.0',
    reason: 'containerd.service is not active',
    log: '<b>exit 1</b>',
  }
  for (let count = 0; count < 3; count++) t.equal(await boot({ isHealthy: false }), '1.2.0')
  await machine.write('var/lib/update_engine/boots.jsonl', `${JSON.stringify(line)}\n`)
  t.equal(await boot(), '1.0.0')
  t.match(await check(), { reason: /halted: 1 of 1 machines failed with version 1\.2\.0: core-01/ })
  t.match(known(), { state: 'failed', failed: ['1.2.0'] })
  const [failed] = server.state.store
    .history({ machine: ID, limit: 5 })
    .filter(({ kind }) => kind === 'failed')
  t.match(failed, { code: 44, log: '<b>exit 1</b>', text: /containerd\.service is not active$/ })
  await check()
  t.equal(
    server.state.store.history({ machine: ID, limit: 50 }).filter(({ kind }) => kind === 'failed').length,
    1,
    'told once',
  )
})

t.test('a machine that was cut off says so, and goes on', async t => {
  const { machine, server, check, target, known, kinds } = await setUp(t)
  await check()
  target('1.1.0')
  await machine.write('var/lib/update_engine/taking', '')
  server.state.fleet.ask(
    { ...known(), machineId: ID, bootId: '', isCheck: true, isOnDemand: true, events: [] },
    Date.now(),
  )
  t.match(await check(), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0' })
  t.strictSame(await kinds(), ['joined', 'offered', 'interrupted', 'downloading', 'downloaded', 'installed'])
})

t.test('the server says when, and never what', async t => {
  const { mirror, check, target, known, configure, server } = await setUp(t)
  await check()
  await configure('TARGET=1.1.0\n')
  target('1.2.0')
  t.match(await check(), { reason: /pinned to 1\.1\.0/ })
  // A census now finds no machine to go first. Lifting the pin must not have to wait for the next one.
  server.state.fleet.tick(Date.now() + 60_000)
  await configure('')
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf(range(5, 200)) })])
  t.match(await check(), { operation: 'IDLE', reason: /offers 1\.2\.0, which is not taken/ })
  t.equal(known().state, 'offered')
  t.strictSame(known().failed, [], 'a mirror that lacks it says nothing of the version')
  await server.close()
  t.match(await check(), { hasFailed: true, reason: /no update is taken until it answers/ })
  t.match(
    await check({ isOnDemand: true, from: mirror.folder }),
    { newVersion: '1.1.0' },
    'a disk needs no server',
  )
})

t.test('a halt reaches an update that waits, and Resume brings it back', async t => {
  const { boot, check, target, order, known, kinds } = await setUp(t)
  await check()
  target('1.1.0')
  await check()
  t.match(await check(), { operation: 'UPDATED_NEED_REBOOT' })
  order({ action: 'halt', why: 'it eats data' })
  t.match(await check(), { operation: 'IDLE', reason: /withdrawn.*halted: it eats data/ })
  t.match(known(), { state: 'waiting', reason: { code: 'halted' } })
  t.equal(await boot(), '1.0.0')
  order({ action: 'resume' })
  await check()
  t.equal(await boot(), '1.1.0')
  await check()
  const steps = ['offered', 'downloading', 'downloaded', 'installed']
  t.strictSame(await kinds(), ['joined', ...steps, 'cancelled', ...steps, 'good'])
})

t.test('a reset is told as what it is, and lasts until a retry', async t => {
  const { machine, boot, check, target, known, kinds } = await setUp(t)
  await check()
  target('1.1.0')
  await check()
  await (await machine.engine()).reset()
  t.equal(await boot(), '1.0.0')
  t.match(await check(), { operation: 'IDLE', reason: /1\.1\.0 was left by hand/ })
  t.match(known(), { state: 'waiting', reason: { code: 'left' } })
  t.notOk((await kinds()).includes('failed'))
  await check({ isOnDemand: true, retries: true, target: '1.1.0' })
  t.match(await check(), { operation: 'UPDATED_NEED_REBOOT' })
  t.match(known(), { state: 'installed', left: undefined })
})

t.test('a small DOWNLOAD_MAX is trouble, and the update follows its cure', async t => {
  const { configure, check, target, known } = await setUp(t)
  await configure('DOWNLOAD_MAX=1\n')
  await check()
  target('1.1.0')
  t.match(await check(), { hasFailed: true })
  t.match(known(), { state: 'offered', reason: { text: /\(1114\).*DOWNLOAD_MAX/ } })
  await configure('')
  t.match(await check(), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0' })
})

t.test('a group is taken back, and forward again', async t => {
  const { boot, check, target, order, known } = await setUp(t)
  for (const version of ['1.1.0', '1.2.0']) {
    await check()
    target(version)
    await check()
    t.equal(await boot(), version)
  }
  await check()
  order({ action: 'back' })
  t.match(await check(), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0' })
  t.match(await check(), { operation: 'UPDATED_NEED_REBOOT' }, 'it is kept while it waits')
  t.equal(await boot(), '1.1.0')
  await check()
  t.match(known(), { state: 'current', left: undefined })
  target('1.2.0')
  t.match(await check(), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.2.0' })
})

t.test('locksmithd hears from the agent when the machine awaits its turn', async t => {
  const { boot, check, target, machine, server, configure } = await setUp(t)
  const read = name => readIfThere(join(machine.folder, 'run/update_engine', name))
  const seen = async () => [
    JSON.parse(String((await read('need-reboot')) ?? '{}')).version,
    (await read('awaits-turn')) !== undefined,
  ]
  const goesFirst = (version, change = {}) =>
    askAsMachine(server.url, 'first', { version, bootId: version, ...change })
  const { fleet } = server.state
  const stages = [1, 10_000].map(permyriad => ({ permyriad, soakMinutes: 0 }))
  await check()
  fleet.setPolicy(fleet.groups.get('stable'), { ...fleet.groups.get('stable').policy, stages }, 'a test')
  t.strictSame(await seen(), [undefined, false])
  target('1.1.0')
  await goesFirst('1.0.0', { isOnDemand: true })
  await check()
  t.strictSame(await seen(), [undefined, true])
  await configure('SERVER=disabled\n')
  await check()
  t.strictSame(await seen(), [undefined, false])
  await configure('')
  await goesFirst('1.1.0')
  await check()
  t.strictSame(await seen(), ['1.1.0', false])
  target('1.2.0')
  await goesFirst('1.1.0', { isOnDemand: true })
  await check()
  t.strictSame(await seen(), ['1.1.0', true], 'the tested update stays')
  t.equal(await boot(), '1.1.0')
  // A reset judges the boot, as `update_engine -judge` does, and asks nobody.
  await (await machine.engine()).reset()
  t.strictSame(await seen(), [undefined, true], 'the outcome is yet to be reported')
  await goesFirst('1.2.0')
  await check()
  t.strictSame(await seen(), ['1.2.0', false])
})
