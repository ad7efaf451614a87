import t from 'tap'
import { DAY_MS } from '../../build/release/time.ts'
import { type FleetOptions, SimulatedFleet } from './fleet.ts'
import { UPLOADS } from './uploads.ts'
import { playUploads } from './waits.ts'

/** From 31 October to 24 November, Debian uploaded on ten days. */
const BUSY = UPLOADS.filter(({ at }) => at >= Date.UTC(2026, 9, 31) && at <= Date.UTC(2026, 10, 24))
const FRIDAY = Date.UTC(2026, 0, 2)
const HALF_HOUR = 'Sun 03:00-03:30'
/** Only the first machine restarts in this window. */
const TINY = 'Sun 03:00-03:08'

const longest = (window: string, machines: number, seed: number, more: Partial<FleetOptions> = {}) =>
  Math.max(...playUploads({ window, machines, seed, ...more }, BUSY).days)

function start(window: string, more: Partial<FleetOptions> = {}) {
  const fleet = new SimulatedFleet({ window, machines: 3, seed: 1, now: FRIDAY, version: '1.0.0', ...more })
  const pass = (days: number) => fleet.runUntil(fleet.now + days * DAY_MS)
  const waiting = () => fleet.machines.map(one => one.waiting ?? 'none').sort()
  pass(1)
  fleet.target('1.0.1')
  pass(2)
  return { fleet, pass, waiting }
}

t.test('a roll-out fits into one window', t => {
  for (const seed of [1, 2, 3]) {
    for (const [window, machines, days] of [
      [HALF_HOUR, 3, 9],
      ['Sun 03:00-03:25', 3, 9],
      ['23:45-00:15', 3, 3],
    ] as const) {
      const found = longest(window, machines, seed)
      t.ok(found <= days, `${window}, seed ${seed}: ${found} days`)
    }
  }
  t.ok(longest('Sun 03:00-05:00', 20, 1) <= 9, '20 machines in two hours')
  t.end()
})

t.test('machines that miss the window get a fix one window later', t => {
  for (const seed of [1, 2, 3]) {
    const found = longest(HALF_HOUR, 3, seed, { isOld: () => true })
    t.ok(found > 9 && found <= 16, `agents that ask only by their timer, seed ${seed}: ${found} days`)
  }
  t.end()
})

t.test('a release that fails on the first machine reaches no other', t => {
  const isBad = (version: string) => ['1.0.1', '1.0.4', '1.0.7'].includes(version)
  for (const window of [HALF_HOUR, TINY, '03:00-03:30', 'any'])
    for (const seed of [1, 2]) {
      const { fleet } = playUploads({ window, machines: 3, seed, isBad }, BUSY)
      const tried = fleet.boots.filter(({ version }) => isBad(version)).map(({ version }) => version)
      t.ok(tried.length > 0 && new Set(tried).size === tried.length, `${window}: ${tried}`)
      t.strictSame(fleet.known.running, ['1.0.10', '1.0.10', '1.0.10'])
    }
  t.end()
})

t.test('machines ask often only while they await their turn in the window', t => {
  const { fleet, pass } = start(HALF_HOUR)
  const checks = () => Math.max(...fleet.machines.map(one => one.checks))
  t.equal(fleet.known.rollout?.state, 'done')
  t.ok(checks() < 3 * 33 + 25, `${checks()} checks in three days with a roll-out`)
  pass(7)
  t.ok(checks() < 10 * 33 + 25, `${checks()} after another week`)
  t.end()
})

t.test('a new roll-out leaves the others their tested update', t => {
  // With this seed the first machine of 1.0.1 is first for 1.0.2 too.
  const begin = (more: Partial<FleetOptions> = {}) => {
    const started = start(TINY, { seed: 4, ...more })
    started.fleet.target('1.0.2')
    started.pass(1)
    t.strictSame(started.waiting(), ['1.0.1', '1.0.1', '1.0.2'])
    return started
  }
  const { fleet, pass, waiting } = begin()
  fleet.command({ action: 'pause' })
  pass(1)
  t.strictSame(waiting(), ['none', 'none', 'none'], 'a pause withdraws it too')
  fleet.command({ action: 'resume' })
  pass(1)
  t.strictSame(waiting(), ['1.0.1', '1.0.1', '1.0.2'], 'and it returns')
  fleet.back('1.0.0')
  pass(1)
  t.strictSame(waiting(), ['1.0.0', 'none', 'none'])
  fleet.target('1.0.3')
  pass(1)
  t.strictSame(waiting(), ['1.0.3', 'none', 'none'], 'what was taken back is not offered again')

  const whole = begin()
  whole.pass(35)
  t.strictSame(whole.fleet.known.running, ['1.0.2', '1.0.2', '1.0.2'])
  whole.fleet.back()
  whole.pass(21)
  // A machine that has skipped a release refuses to go back to it.
  const ran = name =>
    whole.fleet.boots.filter(({ machine }) => machine === name).map(({ version }) => version)
  t.strictSame(whole.fleet.machines.map(({ name }) => ran(name).join()).sort(), [
    '1.0.1,1.0.2,1.0.1',
    '1.0.1,1.0.2,1.0.1',
    '1.0.2',
  ])

  const halted = begin({ isBad: version => version === '1.0.2' })
  halted.pass(21)
  t.equal(halted.fleet.known.rollout?.state, 'halted')
  t.strictSame(halted.fleet.known.running, ['1.0.1', '1.0.1', '1.0.1'], 'the failure of 1.0.2 is not its own')
  t.end()
})
