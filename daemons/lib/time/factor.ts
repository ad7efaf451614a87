// Default timeouts assume a real processor. An emulated machine says by how much to stretch them.

/** `orlop up` writes this file on an emulated machine. Unlike a variable, it reaches units, sudo and the console too. */
export const TIME_FACTOR_FILE = '/run/time-factor'
const FACTOR_MAX = 100

/** `timeFactorOf` reads `ORLOP_TIME_FACTOR`. It is 1 unless that holds a whole number up to `FACTOR_MAX`. */
export function timeFactorOf(env: Readonly<Record<string, string | undefined>>): number {
  const factor = Number(env.ORLOP_TIME_FACTOR)
  return Number.isInteger(factor) && factor >= 1 && factor <= FACTOR_MAX ? factor : 1
}
