/**
 * How many times as long as on an idle host with two cores things take here and now. The runner measures it before each
 * file; a file that is run by itself measures it when it is loaded.
 */
const PACE = Number(process.env.ORLOP_TEST_PACE ?? Number.NaN)
/** `YARDSTICK_MS` is the time of the yardstick on such a host. */
const YARDSTICK_MS = 250
const YARDSTICK_ROUNDS = 120_000_000
const PACE_MAX = 12

/** Measures the pace of this host, other work included: 1 on an idle one, 3 where there is a third of a core for each. */
export function measurePace(): number {
  const began = performance.now()
  let value = 1
  for (let round = 0; round < YARDSTICK_ROUNDS; round++)
    value = (Math.imul(value, 1_103_515_245) + 12_345) | 0
  const ms = performance.now() - began + (value === 0 ? 1 : 0)
  return Math.min(PACE_MAX, Math.max(1, ms / YARDSTICK_MS))
}

const pace = Number.isNaN(PACE) ? measurePace() : PACE

/** The bound of a wait that would have been so long on an idle host. */
export function patience(ms: number): number {
  return Math.ceil(ms * pace)
}
