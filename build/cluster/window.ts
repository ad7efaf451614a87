// How a roll-out fits into the reboot window. docs/reboots.md, "How long a window must be", has these times too.

import type { Stage } from '../../update-engine/server/api.ts'
import { windowOf } from './settings.ts'

/** The first restart takes 5 and its report 1, the others learn of their turn in 3 and install in 3, and the last drains for 2. */
const FIXED_MINUTES = 14
/** A restart, and half of the minute after which the next machine asks for the lock again. */
const TURN_MINUTES = 5.5
const SOAK_MINUTES_MIN = 5
/** Each cluster had this soak before it followed the window. */
export const SOAK_MINUTES_MAX = 30
const DAY_MINUTES = 24 * 60

/** The last machine only has to begin its restart within the window. */
function restartMinutes(machines: number): number {
  return FIXED_MINUTES + Math.ceil(TURN_MINUTES * Math.max(machines - 2, 0))
}

/** `soakOf` returns the minutes for which the first machine runs a release alone: what the restarts leave of the window. */
export function soakOf(window: string, machines: number): number {
  const spare = (windowOf(window)?.minutes ?? Infinity) - restartMinutes(machines)
  return Math.min(Math.max(spare, SOAK_MINUTES_MIN), SOAK_MINUTES_MAX)
}

/** One machine takes a release first, and the others when it has been healthy for the soak. */
export function stagesOf(soakMinutes: number): Stage[] {
  return [
    { permyriad: 1, soakMinutes },
    { permyriad: 10_000, soakMinutes: 0 },
  ]
}

/** `shortWindowLine` says that a window cannot hold a roll-out, and which one would. It returns undefined if it can. */
export function shortWindowLine(window: string, machines: number): string | undefined {
  const times = windowOf(window)
  const needed = restartMinutes(machines) + SOAK_MINUTES_MIN
  if (times === undefined || machines < 2 || times.minutes >= needed) return undefined
  const [hour, minute] = times.start.slice(-5).split(':').map(Number)
  const end = (hour! * 60 + minute! + Math.ceil(needed / 15) * 15) % DAY_MINUTES
  const endText = [Math.floor(end / 60), end % 60].map(part => String(part).padStart(2, '0')).join(':')
  const wait = times.start.length > 5 ? 'a week' : 'a day'
  return `The reboot window ${window} is too short: ${machines} machines need about ${needed} minutes for an update, so some get a fix ${wait} or more after the others. Set "window: ${times.start}-${endText}" in cluster.yml.`
}
