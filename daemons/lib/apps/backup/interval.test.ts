import t from 'tap'
import { dueOffsite, isIntervalOver } from './interval.ts'
import type { Stored } from './points.ts'
import { missing, surplusOf } from './retention.ts'

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]
const START = Date.UTC(2027, 0, 20)
const KEEP = { hours: 24, days: 7, weeks: 4, months: 6 }

function point(number: number, at: number, cause: Stored['cause'] = 'timer'): Stored {
  const stored = { id: `${number}`, bytes: 0, isWhole: true, isRepaired: false }
  return { number, generation: 0, revision: 1, at, cause, ...stored }
}

/** Both places prune daily. It returns what was sent, and the most by which off-site was behind. */
function play(everyMs: number, pointMs: number, days: number) {
  let [own, offsite, lagMs, prunedAt] = [[] as Stored[], [] as Stored[], 0, START]
  const late: number[] = []
  let count = 0
  for (let now = START, number = 1; now < START + days * DAY; now += pointMs, number++) {
    own.unshift(point(number, now))
    const due = missing(dueOffsite(own, offsite, { everyMs, now }), offsite, KEEP, { now })
    late.push(...due.flatMap(one => (one.number < number - 1 ? one.number : [])))
    count += due.length
    offsite = [...due, ...offsite]
    lagMs = Math.max(lagMs, now - offsite[0]!.at)
    if (now - prunedAt < DAY) continue
    const pruned = (points: Stored[]): Stored[] => {
      const surplus = surplusOf(points, { keep: KEEP, now })
      return points.filter(one => !surplus.includes(one))
    }
    ;[own, offsite, prunedAt] = [pruned(own), pruned(offsite), now]
  }
  return { count, late, lagMs, own, offsite }
}

t.test(
  'any interval sends one backup in each, none late, and serves each period that is as long',
  async t => {
    for (const [minutes, pointMs, days] of [
      [20, 15 * MINUTE + 4_000, 3],
      [45, 15 * MINUTE + 4_000, 3],
      [7 * 60, HOUR + 4_000, 20],
      [24 * 60, HOUR + 4_000, 20],
      [100 * 60, 5 * HOUR, 150],
      [168 * 60, 5 * HOUR, 150],
    ] as const) {
      const everyMs = minutes * MINUTE
      const { count, late, lagMs, own, offsite } = play(everyMs, pointMs, days)
      t.strictSame(late, [], `${minutes} minutes`)
      t.ok(Math.abs(count - (days * DAY) / everyMs) <= 2, `${count} copies`)
      t.ok(lagMs <= everyMs + pointMs)
      const isServed = (kept: Stored): boolean =>
        offsite.some(({ at }) => Math.abs(at - kept.at) <= everyMs + pointMs)
      t.strictSame(
        own.filter(kept => !isServed(kept)),
        [],
      )
    }
  },
)

t.test('backups that are not timed, and those that a message names, go in any case', async t => {
  const causes = ['timer', 'timer', 'deploy', 'timer', 'restore', 'user', 'timer'] as const
  const own = causes.map((cause, at) => point(at + 1, START + at * MINUTE, cause)).reverse()
  const scene = { everyMs: HOUR, now: START + 10 * MINUTE, pinned: ['2g0'] }
  t.strictSame(
    dueOffsite(own, own.slice(-1), scene).map(({ number }) => number),
    [6, 5, 3, 2],
  )
  t.strictSame(dueOffsite(own, [], { ...scene, everyMs: 0 }), own)
})

t.test('an interval waits for a backup that was begun in it, but not for ever', async t => {
  const isOver = (minutes: number, begun?: number): boolean =>
    isIntervalOver(point(1, START + 44 * MINUTE), {
      everyMs: HOUR,
      now: START + minutes * MINUTE,
      begunAt: begun && START + begun * MINUTE,
    })
  t.strictSame(
    [isOver(59), isOver(60), isOver(62, 59), isOver(62, 61), isOver(120, 59)],
    [false, true, false, true, true],
  )
})

t.test('the first backup after a pause does not wait for the end of its interval', async t => {
  const [old, fresh] = [point(1, START), point(2, START + 3 * DAY + HOUR)]
  t.strictSame(dueOffsite([fresh, old], [old], { everyMs: DAY, now: fresh.at }).includes(fresh), true)
})
