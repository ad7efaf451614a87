// The long campaign of simulated roll-outs, and every mistake that is planted in agent and update server.
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { importPlanted } from '../lib/planted/plant.ts'
import { STAGE_BUGS, STORM_BUGS } from '../lib/planted/rollout.ts'
import { RolloutWorld } from '../lib/update/rollout.ts'
import { HAPPENINGS, Storm } from '../lib/update/storm.ts'
import { findInStorm } from '../lib/update/storm-planted.ts'

const STORMS = 200

t.setTimeout(patience(600_000))

const play = (options, World = RolloutWorld) =>
  new World({ seed: 1, machines: 400, hours: 24, fate: () => 'good', ...options }).run()

t.test(`the promises hold in ${STORMS} storms, and every kind of fault happens`, t => {
  const [broken, fired] = [[], new Set()]
  for (let seed = 1; seed <= STORMS; seed++) {
    const result = new Storm(seed).run()
    for (const text of result.broken.values()) broken.push(`seed ${seed}: ${text}`)
    for (const name of result.fired) fired.add(name)
  }
  t.strictSame(broken, [])
  for (const name of HAPPENINGS) t.ok(fired.has(name), name)
  t.end()
})

t.test('planted mistakes are found in storms', async t => {
  for (const { name } of STORM_BUGS) {
    const found = await findInStorm(name)
    t.ok(found, `${name}, ${found}`)
  }
})

t.test('planted mistakes in stages and limits are found', async t => {
  const weather = {
    haltIgnored: { fate: () => 'fell-back' },
    failedAgain: { machines: 300, fate: drawn => (drawn < 0.03 ? 'fell-back' : 'good') },
    silentForgotten: { fate: () => 'vanished' },
    firstNotStrict: { machines: 100, fate: () => 'fell-back' },
    periodIgnored: { machines: 100, policy: { periodLimit: { machines: 20, minutes: 60 } } },
    concurrentIgnored: { machines: 100, policy: { concurrentMax: 5 } },
  }
  for (const { name } of STAGE_BUGS) {
    const planted = await importPlanted(name, import.meta.resolve('../lib/update/rollout.ts'))
    const found = [1, 2, 3].some(
      seed => play({ seed, ...weather[name] }, planted.RolloutWorld).broken.length > 0,
    )
    t.ok(found, name)
    t.strictSame(play(weather[name]).broken, [], `nothing without ${name}`)
  }
})
