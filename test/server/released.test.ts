// A database that the released server wrote opens whole in this one.
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { eventOf } from '../../update-engine/omaha/events.ts'
import { FLATCAR_APP } from '../../update-engine/omaha/request.ts'
import { exportState, importState } from '../../update-engine/server/host/backup.ts'
import { UpdateServer } from '../../update-engine/server/host/server.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { blocksOf } from '../lib/update/machine.ts'
import { Mirror } from '../lib/update/mirror.ts'
import { askApi, askAsMachine } from '../lib/update/server.ts'

const COMMIT = '6acda97'
const STATES = ['current', 'downloaded', 'downloading', 'failed', 'installed', 'offered', 'silent', 'waiting']
const RULES = {
  stages: [
    { permyriad: 1, soakMinutes: 30 },
    { permyriad: 10_000, soakMinutes: 0 },
  ],
  limit: { failures: 4, ratio: 0.5 },
  silentMinutes: 55,
  window: { days: [0, 1, 2, 3, 4, 5, 6], from: '00:00', to: '23:59', timeZone: 'Europe/Berlin' },
  periodLimit: { machines: 50, minutes: 60 },
  concurrentMax: 40,
}

/** `value` without the fields that `shape` lacks: a newer API may add fields, and must change none. */
function within(value, shape) {
  if (typeof value !== 'object' || value === null || typeof shape !== 'object') return value
  if (Array.isArray(value)) return value.map((item, at) => within(item, shape[at]))
  return Object.fromEntries(Object.keys(shape).map(key => [key, within(value[key], shape[key])]))
}

/** Makes machines in every state, and roll-outs that are halted, paused and running. */
async function fill(server, token, clock) {
  const api = (path, body, method) => askApi(server.url, path, { token, body, method })
  const ask = (id, change) => askAsMachine(server.url, id, { isOnDemand: true, ...change })
  const tell = (id, step, more) => ask(id, { check: undefined, events: [eventOf(step, more)] })
  for (const id of STATES) await ask(id)
  await ask('b1', { track: 'beta', alias: '<b>"Fähre"</b>' })
  await ask('f1', { appId: FLATCAR_APP })
  await api('groups/stable/policy', RULES, 'PUT')
  for (const group of ['stable', 'beta'])
    await api(`groups/${group}/rollout`, { action: 'target', version: '1.1.0', why: 'CVE' })
  await api('groups/beta/rollout', { action: 'pause', why: 'it is Friday' })
  await ask('e1', { track: 'edge' })
  await api('groups/edge/rollout', { action: 'target', version: '1.1.0' })
  await ask('e1', { track: 'edge' })
  for (const id of STATES.filter(id => id !== 'waiting')) await ask(id)
  await ask('current', { version: '1.1.0', bootId: 'b2' })
  await tell('silent', 'installed')
  for (let minute = 0; minute < 60; minute++) {
    clock.now += 60_000
    server.state.tick()
  }
  for (const step of ['downloading', 'downloaded', 'installed']) await tell(step, step)
  await tell('failed', 'failed', { errorCode: 44, reason: 'containerd.service is failed\nits last line' })
  await server.state.store.settled()
}

async function readAll(url, token, now) {
  // A running server may add a sample of the present at any moment.
  const timeline = `timeline?by=state&to=${new Date(now - 1).toISOString()}`
  const get = async path => [path, (await askApi(url, path, { token })).body]
  const groups = ['stable', 'beta', 'edge', 'flatcar-stable'].flatMap(id => [
    `groups/${id}`,
    `groups/${id}/policy`,
  ])
  const machines = [...STATES, 'b1', 'e1', 'f1'].map(id => `machines/${id}`)
  const answers = []
  for (const path of [...groups, 'machines', ...machines, 'activity?limit=1000', timeline, 'session'])
    answers.push(await get(path))
  return Object.fromEntries(answers)
}

t.test(`a database of ${COMMIT} opens whole`, { skip: releasedIsMissing }, async t => {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-released-server-'))
  await using stack = new AsyncDisposableStack()
  stack.defer(() => rm(folder, { recursive: true }))
  const source = join(await layReleased(join(folder, 'source'), COMMIT), 'update-engine/server/host')
  const old = {}
  for (const name of ['server', 'tokens', 'backup'])
    Object.assign(old, await import(join(source, `${name}.ts`)))
  const mirror = new Mirror(join(folder, 'releases'))
  const offered = [await mirror.release({ version: '1.1.0', root: blocksOf([1]) })]
  for (const channel of ['stable', 'beta', 'edge']) await mirror.channel(offered, { channel })
  const [clock, lines, data] = [{ now: Date.now() }, [], join(folder, 'data')]
  const settings = { data, host: '127.0.0.1', port: 0, releases: [mirror.folder], now: () => clock.now }
  const start = async (Server, log) =>
    stack.adopt(await Server.start({ ...settings, log }), one => one.close())

  const released = await start(old.UpdateServer, () => {})
  const admin = await old.makeToken(released.state.store.database, 'alice', 'admin')
  const viewer = await old.makeToken(released.state.store.database, 'bob', 'viewer')
  await fill(released, admin, clock)
  const before = await readAll(released.url, viewer, clock.now)
  await released.close()
  const exported = join(folder, 'export.json')
  await writeFile(exported, old.exportState(data))
  t.strictSame(
    STATES.map(id => before[`machines/${id}`].state),
    STATES,
    'it has a machine in each state',
  )
  t.strictSame(
    ['stable', 'beta', 'edge'].map(id => before[`groups/${id}`].rollout.state),
    ['halted', 'paused', 'running'],
  )

  const server = await start(UpdateServer, line => lines.push(line))
  const after = await readAll(server.url, viewer, clock.now)
  for (const [path, answer] of Object.entries(before)) t.strictSame(within(after[path], answer), answer, path)
  t.strictSame(lines, [], 'nothing was replaced')

  const resume = token => askApi(server.url, 'groups/stable/rollout', { token, body: { action: 'resume' } })
  t.match((await askAsMachine(server.url, 'offered')).check, { status: 'noupdate', reason: /was halted/ })
  t.strictSame([(await resume(viewer)).status, (await resume(admin)).status], [403, 200])
  t.equal((await askAsMachine(server.url, 'downloading')).check.version, '1.1.0', 'the roll-out goes on')
  t.equal((await askAsMachine(server.url, 'failed')).check.status, 'noupdate', 'and remembers the failure')

  await importState(join(folder, 'imported'), exported, () => {})
  t.equal(JSON.parse(exportState(join(folder, 'imported'))).machines.length, 11, 'its export is taken too')
})
