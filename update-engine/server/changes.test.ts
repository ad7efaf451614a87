import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import t from 'tap'
import { setUpServer } from '../../test/lib/update/server.ts'
import { eventOf } from '../omaha/events.ts'
import { makeToken } from './host/tokens.ts'
import { Writer } from './host/writer.ts'
import { DEFAULT_POLICY } from './rollout/model.ts'

const DAY = 24 * 60
const DELETE = { method: 'DELETE' }
const steer = (api, body, group = 'stable') => api(`groups/${group}/rollout`, { body })
const idsOf = async (api, query = '') => (await api(`machines?${query}`)).body.machines.map(({ id }) => id)
const metricsOf = async ({ server, admin }) =>
  await (await fetch(`${server().url}/metrics`, { headers: { authorization: `Bearer ${admin}` } })).text()
/** The ids in a table, as a crash would leave them now. */
const stored = (server, table) =>
  server()
    .state.store.database.prepare(`SELECT id FROM ${table} ORDER BY id`)
    .all()
    .map(({ id }) => id)

t.test('PATCH changes the rules that it names, and keeps the others', async t => {
  const { api, ask, restart, server } = await setUpServer(t)
  await ask('m1')
  const patch = (body, more) => api('groups/stable/policy', { method: 'PATCH', body, ...more })
  const policy = async () => (await api('groups/stable/policy')).body
  const window = { days: [1, 2], from: '09:00', to: '16:00', timeZone: 'UTC' }
  for (const body of [{ concurrentMax: 3 }, { window }, { window: { days: [5] }, limit: { failures: 9 } }])
    t.equal((await patch(body)).status, 200)
  await restart()
  const changed = {
    ...DEFAULT_POLICY,
    limit: { failures: 9, ratio: 0.05 },
    window: { ...window, days: [5] },
    concurrentMax: 3,
  }
  t.strictSame(await policy(), changed)
  for (const [body, error] of [
    [{ concurentMax: null }, /did you mean "concurrentMax"/],
    [{ silentMinutes: 90, limit: { failure: 1 } }, /limit: unknown key "failure"/],
    [{ periodLimit: { machines: 1 } }, /minutes is missing/],
    [{ concurrentMax: 0 }, /concurrentMax must be/],
    ['[]', /must be a JSON object/],
  ])
    t.match(await patch(body), { status: 400, body: { error } }, String(error))
  const viewer = await makeToken(server().state.store.database, 'bob', 'viewer')
  t.equal((await patch({ concurrentMax: 1 }, { token: viewer })).status, 403)
  t.strictSame(await policy(), changed)
  await patch({ concurrentMax: null, window: null, limit: null })
  t.strictSame(await policy(), DEFAULT_POLICY)
})

t.test('a group is prepared before its first machine, and removed without any', async t => {
  const { api, ask, mirror, offered, restart, server } = await setUpServer(t)
  await mirror.channel(offered, { channel: 'web' })
  const prepare = body => api('groups', { body })
  t.match(await prepare({ id: 'web' }), { status: 200, body: { id: 'web', machines: 0 } })
  await prepare({ id: 'wbe' })
  t.strictSame(stored(server, 'groups'), ['wbe', 'web'])
  for (const [body, status] of [
    [{ id: 'web' }, 409],
    [{ id: '../x' }, 409],
    [{ id: '' }, 409],
    [{}, 400],
    [{ id: 'a', policy: {} }, 400],
  ])
    t.equal((await prepare(body)).status, status, JSON.stringify(body))
  await api('groups/web/policy', {
    method: 'PATCH',
    body: { stages: [{ permyriad: 10_000, soakMinutes: 0 }] },
  })
  t.equal((await steer(api, { action: 'target', version: '1.1.0' }, 'web')).status, 200)
  t.equal((await api('groups/wbe', DELETE)).status, 200)
  t.strictSame(stored(server, 'groups'), ['web'])
  await restart()
  t.equal((await ask('m1', { track: 'web' })).check.version, '1.1.0')
  t.match(await api('groups/web', DELETE), { status: 409, body: { error: /has machines/ } })
  t.equal((await api('groups/wbe', DELETE)).status, 404)
})

t.test('retired machines are in no count, and can be removed', async t => {
  const served = await setUpServer(t)
  const { api, ask, pass, restart, server } = served
  await ask('old', { version: '0.9.0' })
  await ask('old-beta', { track: 'beta' })
  pass(2 * DAY)
  await ask('away')
  pass(DAY + 2)
  await ask('here')
  const group = (await api('groups/stable')).body
  t.strictSame(
    [group.machines, group.retired, group.states, group.versions],
    [1, 2, { current: 1 }, { '1.0.0': 1 }],
  )
  const metrics = await metricsOf(served)
  t.strictSame(metrics.match(/^update_machines.*stable.*/gm), [
    'update_machines{group="stable",version="1.0.0",state="current"} 1',
    'update_machines_retired{group="stable"} 2',
  ])
  t.strictSame(await idsOf(api, 'retired=false'), ['here'])
  t.strictSame(await idsOf(api, 'retired=true'), ['away', 'old', 'old-beta'])
  t.strictSame(await idsOf(api, 'unseenDays=2'), ['old', 'old-beta'])
  t.equal((await api('machines/old')).body.isRetired, true)

  for (const query of [
    '',
    'group=stable',
    'unseenDays=0',
    'unseenDays=1.5',
    'unseenDays=1&group=',
    'unseenDays=1&state=failed',
  ])
    t.equal((await api(`machines?${query}`, DELETE)).status, 400, query)
  t.equal((await api('machines?unseenDays=1', { ...DELETE, body: { group: 'beta' } })).status, 400)
  t.equal((await api('machines?unseenDays=1&group=stabel', DELETE)).status, 404)
  t.equal((await api('machines/', DELETE)).status, 404)
  t.strictSame((await api('machines?unseenDays=2&group=stable', DELETE)).body, { removed: 1 })
  t.strictSame((await api('machines?unseenDays=2', DELETE)).body, { removed: 1 })
  t.strictSame(
    stored(server, 'machines').filter(id => id.startsWith('old')),
    [],
  )
  await ask('away')
  t.match(
    (await api('groups/stable')).body,
    { machines: 2, retired: undefined },
    'one that returns counts again',
  )
  await restart()
  t.strictSame(await idsOf(api), ['away', 'here'])
})

t.test('a machine that is silent with the version stays in the counts until it is removed', async t => {
  const { api, ask, pass } = await setUpServer(t)
  await ask('m1')
  await steer(api, { action: 'target', version: '1.1.0' })
  await ask('m1')
  await ask('m1', { check: undefined, events: [eventOf('installed')] })
  pass(2 * DAY)
  const { states, rollout } = (await api('groups/stable')).body
  t.strictSame([states, rollout.mayResume], [{ silent: 1 }, true])
  t.equal(
    (await steer(api, { action: 'halt' })).body.rollout.mayResume,
    undefined,
    'a person confirms the halt',
  )
  t.strictSame((await api('machines/m1', DELETE)).body, { removed: 1 })
  t.match((await api('groups/stable')).body, { machines: 0, rollout: { state: 'halted', failed: 0 } })
  t.equal((await api('machines/m1')).status, 404)
  t.equal((await api('activity')).body.events[0].text, 'alice removed name-of-m1')
})

t.test('a removal that the disk refuses is not acknowledged, and a machine may return meanwhile', async t => {
  const data = await mkdtemp(join(tmpdir(), 'orlop-server-'))
  let problem = ''
  const write = () => {
    const writer = new Writer(data)
    return { write: async batch => problem || writer.write(batch), close: async () => writer.close() }
  }
  const { api, ask, restart } = await setUpServer(t, { data, write })
  for (const id of ['a', 'b', 'c']) await ask(id)
  await restart()
  problem = 'the disk is full'
  for (const id of ['a', 'b']) t.equal((await api(`machines/${id}`, DELETE)).status, 503)
  await ask('a', { alias: 'returned' })
  problem = ''
  await api('machines/c', DELETE)
  await ask('c', { alias: 'returned too' })
  await restart()
  t.strictSame(
    (await api('machines')).body.machines.map(({ name }) => name),
    ['returned', 'returned too'],
  )
})

t.test('only an admin changes anything', async t => {
  const { api, ask, server } = await setUpServer(t)
  await ask('m1')
  const viewer = await makeToken(server().state.store.database, 'bob', 'viewer')
  for (const [path, options] of [
    ['groups', { body: { id: 'web' } }],
    ['groups/stable', DELETE],
    ['groups/stable/rollout', { body: { action: 'back', version: '1.1.0' } }],
    ['machines/m1', DELETE],
    ['machines?unseenDays=1', DELETE],
  ]) {
    const statuses = [viewer, null].map(async token => (await api(path, { ...options, token })).status)
    t.strictSame(await Promise.all(statuses), [403, 401], path)
  }
  t.equal((await api('channels', { token: null })).status, 401)
})

t.test(
  'a revoked version stalls its roll-out, which the hook hears, and the group is taken back',
  async t => {
    const hook = createServer(async (request, response) => {
      const event = await json(request)
      response.end()
      hook.emit(`heard ${event.kind}`, event)
    })
    await new Promise(done => hook.listen(0, '127.0.0.1', done))
    t.teardown(() => hook.close())
    const served = await setUpServer(t, { hook: `http://127.0.0.1:${hook.address().port}/` })
    const { api, ask, pass, mirror, offered, restart } = served
    for (const id of ['m1', 'm2']) await ask(id, { version: '1.1.0' })
    t.equal((await api('groups/stable')).body.canGoBack, undefined)
    await steer(api, { action: 'target', version: '1.2.0' })
    await ask('m1', { version: '1.1.0', isOnDemand: true })
    await ask('m1', { version: '1.2.0', bootId: 'b2' })
    await mirror.channel(offered, { revoked: ['1.2.0'] })
    const heard = once(hook, 'heard stalled')
    await restart()
    pass(2)
    t.match((await heard)[0].text, /^group stable: .*1.2.0 is revoked/)
    t.match((await api('groups/stable')).body, {
      canGoBack: true,
      rollout: {
        state: 'running',
        before: '1.1.0',
        stalled: { cause: 'unavailable', text: /revoked/, since: /Z$/ },
      },
    })
    t.match(await metricsOf(served), 'update_rollout_stalled{group="stable"} 1\n')
    t.match((await ask('m2', { version: '1.1.0', isOnDemand: true })).check, {
      status: 'noupdate',
      reason: /revoked/,
    })
    t.match(await steer(api, { action: 'back', version: '1.0.0' }), {
      status: 409,
      body: { error: /no release 1.0.0/ },
    })
    t.match((await steer(api, { action: 'back' })).body.rollout, {
      version: '1.1.0',
      isBack: true,
      stalled: undefined,
    })
    await restart()
    t.match((await ask('m1', { version: '1.2.0', bootId: 'b2' })).check, { version: '1.1.0', isBack: true })
  },
)

t.test("a machine's address, pin and left versions are shown, and kept", async t => {
  const { api, ask, restart } = await setUpServer(t)
  await ask('m1')
  await steer(api, { action: 'target', version: '1.1.0' })
  await ask('m2', { headers: { 'x-forwarded-for': '192.0.2.1, 2001:DB8::7' }, check: { left: ['1.1.0'] } })
  await ask('m3', { headers: { 'x-forwarded-for': '<b>' }, check: { targetVersionPrefix: '1.0.' } })
  await ask('m1', { headers: { 'x-real-ip': '::ffff:192.0.2.9' }, check: undefined })
  await restart()
  const { machines } = (await api('machines')).body
  t.strictSame(
    machines.map(({ address }) => address),
    ['192.0.2.9', '2001:DB8::7', '127.0.0.1'],
  )
  t.match(machines.slice(1), [
    { left: ['1.1.0'], reason: { code: 'left' } },
    { pin: '1.0.', reason: { code: 'pinned' } },
  ])
  t.strictSame(await idsOf(api, 'search=db8::'), ['m2'])
})
