import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { Drain, notServing } from './apps.ts'
import { encodeHolding, parseHolding } from './holding.ts'

const MINUTE_MS = 60_000

t.test('only what served before is missed', async t => {
  const services = {
    'a.db': { ready: 0, wanted: 1 },
    'a.web': { ready: 1, wanted: 1 },
    'broken.web': { ready: 0, wanted: 1 },
  }
  const now = { services, proxy: { isInstalled: true, state: 'unknown' } }
  const served = { services: { 'a.db': 1, 'a.web': 2, 'removed.web': 1 }, hasProxy: true }
  t.strictSame(notServing(parseHolding(encodeHolding({ served })).served, now), ['the proxy', 'a.db'])
  t.strictSame(notServing({ services: {}, hasProxy: false }, now), [])
  t.strictSame(
    notServing(parseHolding('{"served":{"services":3}}').served, now),
    ['the proxy', 'a.db', 'broken.web'],
    'without a record',
  )
})

t.test('a drain has its bounds', async t => {
  const endOf = async drain => {
    let nowMs = 0
    const wait = new Drain({ drain }, () => nowMs)
    for (; ; nowMs += MINUTE_MS) {
      const { isOver, line } = await wait.look()
      if (isOver) return `${nowMs / MINUTE_MS} min: ${line}`
    }
  }
  t.equal(await endOf(async () => ''), '0 min: the machine is drained')
  t.equal(await endOf(async () => 'shop.web'), '15 min: the restart waits no longer for shop.web')
  t.equal(
    await endOf(() => Promise.reject(new UserError('appd is unreachable'))),
    '2 min: restarting without a drain: appd is unreachable',
  )
})

t.test('but outlasts a job, and then has its whole time for the rest of the roll-out', async t => {
  for (const [waiting, minutes] of [
    ['', 600],
    ['the roll-out of shop', 614],
  ]) {
    let nowMs = 0
    const work = async () => (nowMs < 600 * MINUTE_MS ? ['the job shop.migrate'] : [])
    const wait = new Drain({ drain: async () => waiting, work }, () => nowMs)
    t.equal((await wait.look()).line, 'draining: waiting for the job shop.migrate, however long that takes')
    while (!(await wait.look()).isOver) nowMs += MINUTE_MS
    t.equal(nowMs / MINUTE_MS, minutes)
  }
})
