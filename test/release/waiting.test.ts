// What an operator or a person decides after the installation: a machine in a folder, its timer, and a mirror on the web.
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { serveFolder } from '../../build/release/host/serve.ts'
import { Store } from '../../update-engine/agent/host/store.ts'
import { EXTENSIONS, ExtensionStore } from '../../update-engine/extensions/host/store.ts'
import { withSet } from '../../update-engine/extensions/sets.ts'
import { encodeAnswer } from '../../update-engine/omaha/answer.ts'
import { decodeRequest } from '../../update-engine/omaha/request.ts'
import { encodeState } from '../../update-engine/slots/grubenv.ts'
import { markBad, prefer } from '../../update-engine/slots/state.ts'
import { blocksOf, TestMachine } from '../lib/update/machine.ts'
import { Mirror, makeKey } from '../lib/update/mirror.ts'

const range = (from, to) => Array.from({ length: to - from }, (_, index) => from + index)
const WAITS = 'UPDATED_NEED_REBOOT'

async function setUp(t) {
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  const machine = await TestMachine.make(blocksOf(range(0, 40)), {
    slotBytes: 1 << 20,
    trusted: mirror.rootDocument(),
  })
  const served = await serveFolder(mirror.folder)
  t.teardown(async () => {
    await served.close()
    await machine.remove()
    await rm(mirror.folder, { recursive: true })
  })
  const configure = (more = '') => machine.write('etc/coreos/update.conf', `MIRROR=${served.url}\n${more}`)
  await configure()
  const entries = new Map()
  const publish = async (versions, change) => {
    for (const version of versions)
      if (!entries.has(version))
        entries.set(version, await mirror.release({ version, root: blocksOf(range(entries.size + 1, 40)) }))
    await mirror.channel(
      versions.map(version => entries.get(version)),
      change,
    )
  }
  const check = async request => {
    const engine = await machine.engine()
    await engine.check({ isOnDemand: false, ...request })
    return engine.status
  }
  const asksForRestart = () =>
    readFile(join(machine.folder, 'run/update_engine/need-reboot')).then(
      () => true,
      () => false,
    )
  const changeSlots = async change =>
    machine.write('esp/grub/grubenv', encodeState(change(await machine.slots())))
  return { mirror, machine, served, configure, publish, check, asksForRestart, changeSlots }
}

/** An update server that answers each check with `server.answer`, or not at all. */
async function scriptedServer(t, configure) {
  const server = { answer: undefined, heard: [], isDown: false }
  const http = createServer(async (request, response) => {
    const [app] = decodeRequest(Buffer.concat(await request.toArray())).apps
    if (server.isDown) return void response.writeHead(503).end()
    server.heard.push(app)
    if (server.answer === undefined) return
    const check = app.check && server.answer
    response.end(encodeAnswer([{ appId: app.appId, status: 'ok', events: 0, hasPing: true, check }]))
  }).listen(0, '127.0.0.1')
  await once(http, 'listening')
  t.teardown(() => http.close().closeAllConnections())
  await configure(`SERVER=http://127.0.0.1:${http.address().port}/v1/update/`)
  server.hangUp = () => http.closeAllConnections()
  server.events = () => server.heard.splice(0).flatMap(app => app.events)
  return server
}

const offer = (version, isBack = false) => ({
  status: 'ok',
  version,
  codebases: ['http://m/'],
  packages: [],
  isBack,
})

t.test('a version that is revoked while it waits is not started, and never taken again', async t => {
  const { mirror, machine, publish, check, asksForRestart } = await setUp(t)
  await publish(['1.1.0'])
  t.match(await check(), { operation: WAITS })
  t.match(await check(), { operation: WAITS, newVersion: '1.1.0', reason: /^$/ })
  await publish(['1.1.0'], { revoked: ['1.1.0'] })
  t.match(await check(), {
    operation: 'IDLE',
    newVersion: '0.0.0',
    reason: /1\.1\.0 is withdrawn: it is revoked/,
  })
  t.equal(await asksForRestart(), false)
  t.equal((await machine.slots()).b.tries, 0, 'it is not a fallback either')
  t.equal(await machine.boot(), '1.0.0')
  await publish(['1.1.0'])
  t.match(await check({ isOnDemand: true, retries: true }), {
    operation: 'IDLE',
    reason: 'version 1.1.0 is revoked',
  })

  const fresh = makeKey()
  await mirror.writeRoot(2, mirror.rootDocument(2, [fresh]))
  await mirror.writeRoot(3, mirror.rootDocument(3, [mirror.key, fresh]))
  t.match(await check(), { operation: WAITS }, 'until the channel keys change')
})

t.test('a revocation counts although its channel has expired, or STATE is full', async t => {
  const { machine, publish, check } = await setUp(t)
  await publish(['1.1.0'])
  await check()
  await publish(['1.1.0'], { revoked: ['1.1.0'], expires: '2020-01-01T00:00:00Z' })
  t.match(await check(), { operation: 'IDLE', reason: /is revoked/ })
  await publish(['1.2.0'])
  t.match(await check(), { operation: WAITS })
  await publish([], { revoked: ['1.2.0'] })
  for (const name of ['saveChannel', 'saveRevoked', 'saveMemory'])
    t.capture(Store.prototype, name, async () => {
      throw Object.assign(new Error('full'), { code: 'ENOSPC' })
    })
  t.match(await check(), { operation: 'IDLE', hasFailed: true, reason: /is revoked; STATE is full/ })
  t.equal(await machine.boot(), '1.0.0')
})

t.test('a newer version takes the place, and a broken mirror does not', async t => {
  const { mirror, machine, publish, check, asksForRestart } = await setUp(t)
  await publish(['1.1.0'])
  await check()
  await publish(['1.1.0', '1.2.0'])
  t.match(await check(), { operation: WAITS, newVersion: '1.2.0' })
  await mirror.write('channel/amd64/stable.json', Buffer.from('<html>'))
  t.match(await check(), { operation: WAITS, hasFailed: true })
  t.equal(await asksForRestart(), true)
  t.equal(await machine.boot(), '1.2.0')
})

const WAYS_BACK = {
  '-allow-downgrade': ({ check }) => check({ isOnDemand: true, target: '1.1.0', allowsDowngrade: true }),
  'slotctl set-active': ({ changeSlots }) => changeSlots(state => prefer(state, 'b')),
  'slotctl mark-bad': ({ changeSlots }) => changeSlots(state => markBad(state, 'a')),
}
for (const [name, goBack] of Object.entries(WAYS_BACK))
  for (const isChecked of [false, true])
    t.test(
      `a machine that was put back by ${name} stays there${isChecked ? ', with a check between' : ''}`,
      async t => {
        const scene = await setUp(t)
        const { machine, publish, check } = scene
        for (const versions of [['1.1.0'], ['1.1.0', '1.1.5', '1.2.0']]) {
          await publish(versions)
          await check()
          await machine.boot()
        }
        t.match(await check(), { reason: 'this is the newest version' })
        await goBack(scene)
        if (isChecked) await check()
        t.equal(await machine.boot(), '1.1.0')
        for (const isOnDemand of [false, true])
          t.match(await check({ isOnDemand }), {
            operation: 'IDLE',
            reason: /1\.2\.0 .* left by hand; .* -retry/,
          })
        t.match(await check({ isOnDemand: true, retries: true }), { operation: WAITS, newVersion: '1.2.0' })
        t.match(await check(), { operation: WAITS })
        t.equal(await machine.boot(), '1.2.0')
      },
    )

t.test(
  'a person who chooses the running slot again cancels the restart, and may change their mind',
  async t => {
    const { machine, publish, check, asksForRestart, changeSlots } = await setUp(t)
    await publish(['1.1.0'])
    await check()
    await changeSlots(state => prefer(state, 'a'))
    await (await machine.engine()).confirm()
    t.equal(await asksForRestart(), false)
    t.match(await check(), { operation: 'IDLE', reason: /left by hand/ })
    await changeSlots(state => prefer(state, 'b'))
    t.equal(await machine.boot(), '1.1.0')
    await check()
    t.notMatch(await readFile(join(machine.folder, 'var/lib/update_engine/state.json'), 'utf8'), /left/)
  },
)

t.test('the server hears of a waiting, a withdrawn and a cancelled update', async t => {
  const { machine, configure, publish, check } = await setUp(t)
  const server = await scriptedServer(t, configure)
  await publish(['1.1.0'])
  server.answer = offer('1.1.0')
  await check()
  server.events()
  await check()
  t.strictSame(server.heard[0].check, { waiting: '1.1.0' })
  t.strictSame(server.events(), [])
  server.answer = { status: 'noupdate', reason: 'halted' }
  t.match(await check(), {
    operation: 'IDLE',
    reason: 'the update to 1.1.0 is withdrawn: the update server: halted',
  })
  const cancelled = { errorCode: 9, isCancelled: true, nextVersion: '1.1.0' }
  t.match(server.events(), { length: 1, 0: cancelled })
  server.answer = offer('1.1.0')
  t.match(
    await check(),
    { operation: WAITS, toFetch: 'kernelinitrd'.length },
    'after Resume the slot is reused',
  )
  server.events()

  server.isDown = true
  await (await machine.engine()).reset()
  t.equal(await machine.boot(), '1.0.0')
  server.isDown = false
  t.match(await check(), { operation: 'IDLE', reason: /cancelled by hand/ })
  t.strictSame(server.heard[0].check, { left: ['1.1.0'] })
  t.match(server.events(), { length: 2, 0: cancelled, 1: { errorCode: 1112 } }, 'also after a restart')
})

t.test('a server that hangs does not hold up the restart, nor keep a revocation from it', async t => {
  const { machine, configure, publish, check, asksForRestart } = await setUp(t)
  const server = await scriptedServer(t, configure)
  await publish(['1.1.0'])
  server.answer = offer('1.1.0')
  await check()
  server.answer = undefined
  const engine = await machine.engine()
  await engine.confirm(50)
  t.equal(engine.isBusy, true)
  t.equal(await asksForRestart(), true)
  server.isDown = true
  await publish([], { revoked: ['1.1.0'] })
  server.hangUp()
  await engine.confirm()
  t.equal(await asksForRestart(), false)
  await engine.check({ isOnDemand: false })
})

t.test('a machine that the server took back has left nothing', async t => {
  const { machine, configure, publish, check } = await setUp(t)
  const server = await scriptedServer(t, configure)
  await publish(['1.0.5', '1.1.0', '1.2.0'])
  for (const [version, isBack] of [['1.1.0'], ['1.2.0'], ['1.1.0', true], ['1.2.0']]) {
    server.answer = offer(version, isBack)
    t.match(await check(), { operation: WAITS, newVersion: version })
    t.equal(await machine.boot(), version)
  }
  server.answer = offer('1.0.5', true)
  t.match(await check(), { operation: 'IDLE', reason: /did not run it before 1\.2\.0; revoke 1\.2\.0/ })
})

t.test('a request that arrives during a check is run after it', async t => {
  const { machine, publish } = await setUp(t)
  await publish(['1.1.0', '1.2.0'])
  const engine = await machine.engine()
  await Promise.all([
    engine.check({ isOnDemand: false }),
    engine.check({ isOnDemand: true, target: '1.1.0' }),
  ])
  t.equal(await machine.boot(), '1.1.0')
})

t.test(
  'a waiting update that lacks an extension of the machine is withdrawn, with all that was brought for it',
  async t => {
    const { mirror, machine, check } = await setUp(t)
    const extensions = { tree: blocksOf(range(100, 110)) }
    const offered = await mirror.release({ version: '1.1.0', root: blocksOf(range(1, 40)), extensions })
    await mirror.channel([offered])
    const store = new ExtensionStore(join(machine.folder, EXTENSIONS))
    const install = async name => {
      const verity = { rootHash: 'ab'.repeat(32), salt: 'cd'.repeat(32), dataBlocks: 1 }
      const rest = { arch: 'amd64', summary: name, units: [], packages: [] }
      await store.prepare()
      await store.write(
        withSet(await store.read(), '1.0.0', [
          { type: 'extension', name, version: '1.0.0', verity, ...rest },
        ]),
      )
    }
    const versions = async () => [...(await store.read()).systems.keys()].sort()
    await check()
    await install('tree')
    t.match(await check(), { operation: WAITS, hasFailed: false })
    t.strictSame(await versions(), ['1.0.0', '1.1.0'])
    await install('nfs')
    t.match(await check(), { operation: 'IDLE', reason: /withdrawn: .* no extension nfs/ })
    t.strictSame(await versions(), ['1.0.0'])
  },
)
