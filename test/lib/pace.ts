import { timeYardstick } from './yardstick.ts'

/**
 * `PACE` says how many times as long things take here and now as on the idle host that the table of tests describes. The
 * runner measures it as it goes; a file that is run by itself measures it when it is loaded.
 */
const PACE = Number(process.env.ORLOP_TEST_PACE ?? Number.NaN)
/**
 * `YARDSTICK_MS` is the yardstick's time at pace 1. It is derived from a Xeon at 2 GHz, which takes 360 ms for it and
 * 1.5 times as long as that host for a first start.
 */
const YARDSTICK_MS = 240
const PACE_MAX = 12
/** A measurement takes both cores for a moment, so the runner uses it for this long. */
const FRESH_MS = 20_000

/** `measurePace` measures this host with its other work: 1 on an idle one, 3 where a test gets a third of each core. */
function measurePace(): number {
  return Math.min(PACE_MAX, Math.max(1, timeYardstick() / YARDSTICK_MS))
}

let pace = Number.isNaN(PACE) ? measurePace() : PACE
let measuredMs = performance.now()

/** `currentPace` returns a recent measurement, or the pace that the environment gives. */
export function currentPace(): number {
  if (Number.isNaN(PACE) && performance.now() - measuredMs > FRESH_MS) {
    pace = measurePace()
    measuredMs = performance.now()
  }
  return pace
}

/** `patience` returns the bound of a wait that has `ms` on an idle host. */
export function patience(ms: number): number {
  return Math.ceil(ms * pace)
}
