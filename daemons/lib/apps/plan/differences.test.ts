import t from 'tap'
import { revisionOf } from '../../../../test/lib/apps/revisions.ts'
import { differenceNotes } from './differences.ts'

const checked = more => ({ restart: 'no', healthcheck: { test: ['CMD', 'true'], ...more } })
const EARLY = 'unlike in Compose, a health check is first tried after 5 s, and not after its interval'

t.test('an early first check is named only where Compose would check later', async t => {
  const revision = revisionOf({
    off: { restart: 'no', healthcheck: { disable: true } },
    often: checked({ interval: '5s' }),
    own: checked({ interval: '5m', start_period: '1m', start_interval: '20s' }),
    rare: checked({ interval: '5m' }),
    usual: checked(),
  })
  t.strictSame(differenceNotes(undefined, revision), [`${EARLY} (rare, usual)`])
})

t.test('a difference is told once for each service', async t => {
  const [first, second] = [revisionOf({ web: checked() }), revisionOf({ web: checked(), worker: checked() })]
  t.strictSame(differenceNotes(first, first), [])
  t.strictSame(differenceNotes(first, second), [`${EARLY} (worker)`])
})
