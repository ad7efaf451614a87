import t from 'tap'
import { failoverNews } from './failover.ts'

const AT = Date.UTC(2027, 0, 8, 3, 10)
const last = { from: { name: 'core-02' }, to: { name: 'core-03' }, at: AT, pointAt: AT - 600_000 }
const newsOf = (phase: string, now = AT + 60_000) =>
  failoverNews({ name: 'shop', phase, failover: { last } }, now).map(({ what, why }) => `${what}. ${why}`)

t.test('a failover is news once its roll-out has ended, also if that has failed', async t => {
  const data = 'Its data is of 03:00 UTC. Later writes stay on core-02, and are listed if that returns'
  t.strictSame(newsOf('running'), [`shop has failed over from core-02 to core-03. ${data}`])
  t.strictSame(newsOf('failed'), [
    `shop has failed over from core-02 to core-03, and does not start there. ${data}`,
  ])
  t.strictSame([newsOf('rolling'), newsOf('running', AT + 25 * 3_600_000)], [[], []])
})
