// The holder's rounds, with a real etcd and the mocks of both providers. The test plays the proxies and the lease.

import t from 'tap'
import { openProvider } from '#lib/dns/host/open.ts'
import { tryWriting } from '#lib/dns/zones.ts'
import { openKeyStore } from '#lib/etcd/host/open.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { dnsTroubles } from '#lib/troubles/dns.ts'
import { failureOf } from '../../daemons/apps/dns/failures.ts'
import { Writer } from '../../daemons/apps/dns/host/writer.ts'
import { decodeState, encode } from '../../daemons/apps/dns/records.ts'
import { Lease } from '../../daemons/apps/leader/lease.ts'
import { until } from '../fleet/lib/live.ts'
import { startMember } from '../fleet/lib/stores.ts'
import { startProvider } from './lib/dns/provider.ts'

const STATE = '/_orlop/dns/state'
const MINUTE_MS = 60_000
const [SHOP, BLOG] = ['shop.example.com', 'blog.example.com']
const [A, B, C, FOREIGN] = ['203.0.113.1', '203.0.113.2', '203.0.113.3', '198.51.100.7']

const member = await startMember(2)
const etcd = await openKeyStore({ endpoints: member.endpoints, api: 2 })
const { keys } = etcd
t.teardown(() => {
  etcd.close()
  return member.stop()
})

async function holder(t, kind = 'cloudflare', { minuteMs = MINUTE_MS, ...options } = {}) {
  for (const key of [STATE, '/_orlop/lease/dns']) await keys.delete(key, {}).catch(() => {})
  const mock = await startProvider(t, kind, { actionMs: 0, ...options })
  const account = { provider: kind, token: mock.token, api: mock.api }
  const folder = {
    indexes: new Map(),
    values: new Map(),
    remove: async key => void folder.values.delete(key),
  }
  const lines = []
  const context = { keys, folder, minuteMs, log: line => lines.push(line) }
  const lease = new Lease('dns', { keys, clock, machineId: 'm', log: () => {}, ttlSeconds: 600 })
  await lease.tend(t.signal)
  const sight = {
    ...{ account, wanted: new Set([SHOP]), named: [], seesAllRoutes: true, settingsIndex: 1, revisions: '' },
    verdicts: new Map([A, B, C].map(address => [address, 'up'])),
  }
  const open = () => new Writer(context, lease, () => sight, new AbortController().signal)
  let writer = open()
  const state = async () => decodeState((await keys.get(STATE, { quorum: true })).node.value)
  return {
    ...{ mock, sight, folder, lines, state },
    round(verdicts = {}) {
      for (const [address, verdict] of Object.entries(verdicts)) sight.verdicts.set(address, verdict)
      return writer.round()
    },
    /** Another machine takes over, and knows only what etcd has. */
    replace() {
      writer = open()
    },
    /** Lets the pauses end, and returns how long the one for everything was. */
    async retry() {
      const old = await state()
      const pauseMs = old.failures['']?.retryAt - Date.now()
      for (const failure of Object.values(old.failures)) failure.retryAt = 0
      folder.indexes.set('state', (await keys.set(STATE, encode(old), {})).node.modifiedIndex)
      await writer.round()
      return pauseMs
    },
    changes: () => mock.changes.splice(0).map(({ verb, value }) => `${verb} ${value}`),
  }
}

for (const kind of ['cloudflare', 'hetzner'])
  t.test(`${kind}: it reads, writes the difference, and adds before it removes`, async t => {
    const { mock, round, replace, changes, state } = await holder(t, kind)
    mock.put({ name: SHOP, type: 'A', value: A, ttl: 3600 })
    changes()
    await round({ [A]: 'down', [C]: 'down' })
    t.strictSame(changes(), [`add ${B}`, `remove ${A}`, ...(kind === 'hetzner' ? [`ttl ${B}`] : [])])
    t.strictSame(mock.list(), [{ name: SHOP, type: 'A', value: B, ttl: 60, isProxied: false }])
    replace()
    await round()
    t.strictSame([changes(), (await state()).names[SHOP].addresses], [[], [B]], 'a new holder writes nothing')
    mock.drop(SHOP, 'A')
    mock.put({ name: SHOP, type: 'A', value: FOREIGN })
    await round({ [A]: 'up' })
    t.strictSame(mock.values(SHOP), [FOREIGN], 'an edit since the last reading is seen before a write')
  })

t.test('it compares every ten minutes, and asks nothing in between', async t => {
  const { mock, round } = await holder(t, 'cloudflare', { minuteMs: 150 })
  const beganAt = Date.now()
  await round()
  const asked = mock.requests.length
  mock.drop(SHOP, 'A', B)
  await until(async () => {
    await round()
    return mock.values(SHOP).length === 3
  })
  t.ok(mock.requests[asked].at - beganAt >= 10 * 150 - 5)
})

t.test('a holder that has lost its lease writes nothing', async t => {
  const { round, changes } = await holder(t)
  await round()
  changes()
  await keys.set('/_orlop/lease/dns', 'another', {})
  await t.rejects(round({ [B]: 'down', [C]: 'down' }), /another machine has taken the lease/)
  t.strictSame(changes(), [])
})

t.test('nothing is written for an empty etcd, an unreadable state, or proxies that all fail', async t => {
  const { sight, round, replace, changes, mock } = await holder(t)
  await round()
  changes()
  await round({ [A]: 'down', [B]: 'down', [C]: 'down' })
  await keys.set(STATE, '{"format":2}', {})
  await t.rejects(round({ [A]: 'up' }), /cannot be read/)
  await keys.delete(STATE, {})
  Object.assign(sight, { wanted: new Set(), seesAllRoutes: false })
  replace()
  await round()
  t.strictSame([changes(), mock.values(SHOP)], [[], [A, B, C]])
})

t.test(
  'a provider that is down: the pause doubles from 10 s to 5 minutes, and a trouble follows after 10',
  async t => {
    const { mock, round, replace, retry, state, lines } = await holder(t)
    await round()
    mock.fail('down')
    t.equal(await round({ [A]: 'down' }), 'unreached')
    const asked = mock.requests.length
    replace()
    await round()
    t.equal(mock.requests.length, asked, 'a new holder keeps the pause')
    const pauses = []
    for (let tries = 0; tries < 7; tries++) pauses.push(Math.ceil((await retry()) / 10_000) * 10)
    t.strictSame(pauses, [10, 20, 40, 80, 160, 300, 300])
    const failing = await state()
    const troubles = minutes =>
      dnsTroubles({
        failure: failureOf(failing, failing.failures[''].since + minutes * MINUTE_MS, MINUTE_MS),
      })
    t.strictSame([troubles(9.9).length, troubles(10).map(({ why }) => why)], [0, ['Cloudflare answered 502']])
    t.strictSame([mock.values(SHOP), lines.filter(line => line.includes('502')).length], [[A, B, C], 1])
    mock.fail()
    await retry()
    t.strictSame([mock.values(SHOP), (await state()).failures], [[B, C], {}])
  },
)

t.test('429 is obeyed, and a revoked token keeps the records until a new one is set', async t => {
  const { mock, sight, round, retry, state } = await holder(t)
  await round()
  mock.fail('limited', { seconds: 900 })
  await round({ [A]: 'down' })
  mock.fail()
  mock.revoke()
  t.equal(Math.ceil((await retry()) / 10_000) * 10, 900)
  t.match((await state()).failures[''].why, /answered 40[13]/)
  t.strictSame(mock.values(SHOP), [A, B, C])
  mock.restore()
  sight.settingsIndex++
  await round()
  t.strictSame([mock.values(SHOP), (await state()).failures], [[B, C], {}])
})

t.test('an address whose answer was lost is still known as ours when its machine has gone', async t => {
  const { mock, sight, round, replace, retry } = await holder(t)
  await round({ [C]: 'down' })
  mock.fail('lost')
  await round({ [C]: 'up' })
  t.strictSame(mock.values(SHOP), [A, B, C])
  mock.fail()
  sight.verdicts.delete(C)
  replace()
  await retry()
  t.strictSame(mock.values(SHOP), [A, B])
})

t.test('a full zone: no name loses its last address, and the others still lose a dead one', async t => {
  const { mock, sight, round, state } = await holder(t, 'cloudflare', { recordsMax: 2 })
  for (const [name, value] of [
    [SHOP, A],
    [BLOG, A],
    [BLOG, B],
  ])
    mock.put({ name, type: 'A', value, ttl: 60 })
  sight.wanted.add(BLOG)
  await round()
  t.strictSame(Object.keys((await state()).failures).sort(), [BLOG, SHOP])
  await round({ [A]: 'down' })
  t.strictSame([mock.values(SHOP), mock.values(BLOG)], [[A], [B]])
})

t.test(
  'a full zone: a name without a working address makes room for one, and the token can be replaced',
  async t => {
    const { mock, sight, round, state } = await holder(t, 'cloudflare', { recordsMax: 3 })
    for (const [name, value] of [
      [SHOP, A],
      [SHOP, B],
      [BLOG, C],
    ])
      mock.put({ name, type: 'A', value, ttl: 60 })
    using provider = openProvider(sight.account)
    await tryWriting(sight.account, provider, await provider.zones(), [SHOP])
    await round({ [A]: 'down', [B]: 'down' })
    t.ok(mock.values(SHOP).includes(C))
    t.strictSame(
      mock.changes.filter(({ left }) => left.length === 0),
      [],
    )
    t.match((await state()).failures[SHOP].why, /quota exceeded.*; delete records, or/)
  },
)

t.test('a name stays proxied when its only proxied record leaves', async t => {
  const { mock, round, changes } = await holder(t)
  for (const value of [A, B]) mock.put({ name: SHOP, type: 'A', value, ttl: 60, isProxied: value === A })
  changes()
  await round({ [A]: 'down', [C]: 'down' })
  t.strictSame(changes(), [`proxy ${B}`, `remove ${A}`])
})

t.test('a token that can only read is refused, also before there is a route', async t => {
  const { mock, sight } = await holder(t, 'cloudflare', { zones: ['example.com', 'example.org'] })
  const account = { ...sight.account, token: mock.readOnlyToken }
  using provider = openProvider(account)
  await t.rejects(tryWriting(account, provider, await provider.zones(), []), /cannot write to example.com/)
})

t.test('only the TXT record of an order that has ended is removed', async t => {
  const { mock, folder, round } = await holder(t)
  const name = `_acme-challenge.${SHOP}`
  for (const value of ['ended', 'foreign', 'running']) mock.put({ name, type: 'TXT', value })
  folder.values.set('txt.1', { name, value: 'ended', endsAt: Date.now() - 1 })
  folder.values.set('txt.2', { name, value: 'running', endsAt: Date.now() + 10 * MINUTE_MS })
  await round()
  t.strictSame(mock.values(name, 'TXT'), ['foreign', 'running'])
})

t.test('the test of a token leaves the zone as it was', async t => {
  const { mock, sight } = await holder(t)
  mock.put({ name: '_orlop-check.example.com', type: 'TXT', value: 'foreign' })
  const before = mock.list()
  using provider = openProvider(sight.account)
  await tryWriting(sight.account, provider, await provider.zones(), [])
  t.strictSame([mock.list(), mock.changes.map(({ verb }) => verb)], [before, ['add', 'add', 'remove']])
})
