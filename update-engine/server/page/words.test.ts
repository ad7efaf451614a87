import t from 'tap'
import {
  ago,
  byNeed,
  countAbove,
  judge,
  limitWords,
  many,
  nextWords,
  percent,
  span,
  stateWords,
  when,
} from './words.ts'

const NOW = Date.parse('2026-12-22T12:00:00Z')
const minutes = count => new Date(NOW + count * 60_000).toISOString()
const rollout = {
  version: '0.2.0',
  state: 'running',
  stages: [
    { permyriad: 100, soakMinutes: 60 },
    { permyriad: 10_000, soakMinutes: 0 },
  ],
  stage: 0,
  startedAt: minutes(-60),
  good: 3,
  failed: 0,
  limit: { failures: 2, ratio: 0.05 },
}
const done = { ...rollout, state: 'done' }
const group = (more = {}) => ({
  id: 'a',
  name: 'Stable',
  channel: 'a',
  machines: 10,
  states: { current: 10 },
  versions: {},
  ...more,
})

t.test('numbers and times read as people say them', async t => {
  t.strictSame([many(1, 'machine'), many(10_000, 'machine')], ['1 machine', '10,000 machines'])
  t.strictSame(
    [0, 0.00001, 0.025, 0.5, 0.997, 0.99999, 1].map(percent),
    ['0', '< 0.1', '2.5', '50', '99.7', '> 99.9', '100'].map(text => `${text}\u00a0%`),
    'few are never none, and nearly all are never all',
  )
  t.strictSame([9_000, 90_000, 7_200_000, 200_000_000].map(span), ['9 s', '2 min', '2 h', '2 days'])
  t.strictSame([ago(minutes(-3), NOW), ago(minutes(1), NOW), ago('x', NOW)], ['3 min ago', 'just now', '-'])
  t.match(when(minutes(-1), NOW), /^\d\d:\d\d$/)
  t.match(when(minutes(-3_000), NOW), /^\d+ Dec \d\d:\d\d$/, 'another day says which')
})

t.test('the verdict begins with what is wrong', async t => {
  t.strictSame(judge([]), { level: 'good', text: 'No machine has checked for updates yet' })
  t.strictSame(judge([group({ rollout: done })]), { level: 'good', text: 'All machines are up to date' })
  t.strictSame(judge([group({ states: { waiting: 2 }, rollout: done })]), {
    level: 'good',
    text: '2 machines waiting',
  })
  t.strictSame(judge([group({ states: { downloading: 2 }, rollout })]), {
    level: 'moving',
    text: 'Nothing failed · 1 roll-out running · 2 updating',
  })
  const halted = group({ states: { failed: 1, silent: 2 }, rollout: { ...rollout, state: 'halted' } })
  t.strictSame(judge([group(), halted]), {
    level: 'bad',
    text: 'Roll-out halted: Stable · 1 machine failed · 2 silent',
  })
})

t.test('groups that need somebody stand first', async t => {
  const states = ['done', 'running', undefined, 'halted', 'paused', 'running']
  const groups = states.map((state, at) =>
    group({ id: `${at}`, ...(state && { rollout: { ...rollout, state } }) }),
  )
  t.strictSame(
    byNeed(groups).map(({ id }) => id),
    ['3', '4', '1', '5', '0', '2'],
  )
})

t.test('a roll-out says when it goes on, and what stops it', async t => {
  const next = more => nextWords({ ...rollout, ...more }, NOW)[0]
  t.equal(next({ nextAt: minutes(25) }), 'In 25 min')
  t.equal(next({ nextAt: minutes(-1) }), 'Now')
  t.equal(next({}), 'After this one')
  t.equal(next({ stage: 1 }), 'Last stage')
  t.equal(next({ state: 'halted', nextAt: minutes(25) }), 'On hold')
  t.equal(limitWords(rollout), 'halts at 2, if that is 5\u00a0%')
  t.equal(limitWords({ ...rollout, limit: { failures: 1, ratio: 0 } }), 'halts at the first failure')
})

t.test('the verdict claims no more than it knows', async t => {
  const text = (more, documents) => judge([group(more)], documents).text
  t.equal(text({}), 'No version is set: Stable')
  t.equal(text({ newer: '0.3.0' }), 'No version is set: Stable · 0.3.0 is available for Stable')
  t.equal(text({ rollout: done, newer: '0.3.0' }), '0.3.0 is available for Stable')
  t.equal(text({ machines: 0, states: {}, retired: 3 }), 'No machine has been seen for a day')
  t.equal(text({ rollout: done, obstacle: 'it is revoked' }), 'Version unavailable: Stable')
  const stalled = { ...rollout, stalled: { cause: 'trouble', text: '', since: minutes(-5) } }
  t.strictSame(judge([group({ rollout: stalled })]), { level: 'warn', text: 'Roll-out stalled: Stable' })
  t.equal(nextWords(stalled, NOW)[0], 'When the cause is gone')
  const channels = state => ({ channels: ['a', 'unused'].map(name => ({ name, state })) })
  t.strictSame(judge([group()], channels('expiring')), { level: 'warn', text: 'Channel expires soon: a' })
  t.strictSame(judge([group()], channels('expired')), { level: 'bad', text: 'Channel expired: a' })
  t.equal(text({}, { channels: [], root: { state: 'expired' } }), 'Root expired')
})

t.test('trouble, a pin and a version that was left show in the state of a machine', async t => {
  const name = (code, more) => stateWords({ state: 'waiting', reason: { code }, ...more }).name
  t.strictSame(
    [name('interrupted'), name('pinned'), name('left'), name('stage'), name('left', { isRetired: true })],
    ['Trouble', 'Pinned', 'Left by hand', 'Waiting', 'Retired'],
  )
})

t.test('the machines that would go back are counted', async t => {
  const one = group({ versions: { '0.1.0': 1, '0.1.5': 2, '0.1.10': 4, junk: 8 }, rollout })
  t.strictSame(
    ['0.1.0', '0.1.5', '0.1.10', '0.2.0', '0.'].map(version => countAbove(one, version)),
    [6, 4, 0, undefined, undefined],
  )
})
