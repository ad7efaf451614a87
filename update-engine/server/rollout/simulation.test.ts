import t from 'tap'
import { RolloutWorld } from '../../../test/lib/update/rollout.ts'
import { Storm } from '../../../test/lib/update/storm.ts'
import { findInStorm } from '../../../test/lib/update/storm-planted.ts'

const play = options =>
  new RolloutWorld({ seed: 1, machines: 400, hours: 24, fate: () => 'good', ...options }).run()

t.test('a good version reaches all machines, stage by stage', t => {
  const { broken, good, state, news } = play({
    machines: 2000,
    fate: drawn => (drawn < 0.005 ? 'fell-back' : 'good'),
  })
  t.strictSame(broken, [])
  // One that fails in the first stage would have halted it; this seed has none there.
  t.equal(state, 'done')
  t.ok(good > 1950, `${good} machines run it`)
  t.equal(news.filter(({ kind }) => kind === 'stage').length, 2)
  t.end()
})

t.test('a bad version stops in the first stage', t => {
  for (const fate of ['fell-back', 'vanished', 'not-installed']) {
    const { broken, offered, good, state, news } = play({ machines: 2000, fate: () => fate })
    t.strictSame(broken, [], fate)
    t.equal(state, 'halted')
    t.equal(good, 0)
    t.ok(offered >= 1 && offered <= 45, `${offered} of 2000 machines were offered it`)
    t.match(
      news.find(({ kind }) => kind === 'halted')?.text,
      /machines failed with version 2\.0\.0: [0-9a-f]{32}/,
    )
  }
  t.end()
})

t.test('a version that fails now and then stops when it is too often', t => {
  const seeds = Array.from({ length: 4 }, (_, seed) => seed + 10)
  const ends = seeds.map(seed => {
    const { broken, offered, state } = play({
      seed,
      machines: 300,
      fate: drawn => (drawn < 0.12 ? 'fell-back' : 'good'),
    })
    t.strictSame(broken, [], `seed ${seed}`)
    t.ok(state === 'halted' && offered < 300, `halted after ${offered} machines`)
    return offered
  })
  t.ok(Math.min(...ends) < 60)
  t.end()
})

t.test('small groups and limits', t => {
  const verdict = options => {
    const { news: _, ...rest } = play(options)
    return rest
  }
  const done = machines => ({ broken: [], offered: machines, good: machines, state: 'done' })
  t.strictSame(verdict({ machines: 1 }), done(1))
  t.strictSame(verdict({ machines: 3 }), done(3))
  const halted = { broken: [], offered: 1, good: 0, state: 'halted' }
  t.strictSame(verdict({ machines: 3, fate: () => 'fell-back' }), halted)
  const policy = { concurrentMax: 5, periodLimit: { machines: 20, minutes: 60 } }
  t.strictSame(verdict({ machines: 200, policy, hours: 30 }), done(200))
  // Five at once never reach twenty an hour, so the rate limit needs a run of its own.
  t.strictSame(verdict({ machines: 100, policy: { periodLimit: policy.periodLimit } }), done(100))
  t.end()
})

// test/release/storm.test.ts plays many more, and plants every mistake.
t.test('the promises hold in a storm of faults', t => {
  for (const seed of [1, 2, 3, 5, 9, 10])
    t.strictSame([...new Storm(seed).run().broken.values()], [], `seed ${seed}`)
  t.end()
})

t.test('a storm finds mistakes of the agent and of the server', async t => {
  for (const name of ['haltUnheeded', 'troubleBlamed', 'troubleUntold']) t.ok(await findInStorm(name), name)
})
