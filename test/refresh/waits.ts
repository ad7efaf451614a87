// How long Debian's fixes of 2026 wait for the last machine. `node test/refresh/waits.ts` prints the table.
// In windows that are long enough, the last machine runs each fix within 1.2 days of the start of its upload day, or 7.2
// with a weekly window.

import { targetOf } from '../../build/cluster/nightly/decide.ts'
import { startOf } from '../../build/cluster/order.ts'
import { DAY_MS } from '../../build/release/time.ts'
import { type FleetOptions, SimulatedFleet } from './fleet.ts'
import { UPLOADS } from './uploads.ts'

const BUILD_MS = 30 * 60_000
/** After the last upload, the cluster gets this long to catch up. */
const AFTER_MS = 35 * DAY_MS

/**
 * `playUploads` makes a release `1.0.N` in the night after each upload, and returns the days from each upload until all
 * machines have it. A fix that never arrives counts until the end.
 */
export function playUploads(
  options: Omit<FleetOptions, 'now' | 'version'>,
  uploads = UPLOADS,
): { fleet: SimulatedFleet; days: number[] } {
  const fleet = new SimulatedFleet({ ...options, now: uploads[0]!.at, version: '1.0.0' })
  const nightMs = Date.parse(`1970-01-02T${startOf(options.window)}Z`) + BUILD_MS
  const versions = uploads.map((_, at) => `1.0.${at + 1}`)
  for (const [at, upload] of uploads.entries()) {
    fleet.runUntil(upload.at + nightMs)
    const version = targetOf({ pending: versions[at]! }, versions.slice(0, at + 1), fleet.known)
    if (version !== undefined) fleet.target(version)
  }
  fleet.runUntil(fleet.now + AFTER_MS)
  const days = uploads.map(
    ({ at }, index) => ((fleet.reachedAt(versions[index]!) ?? fleet.now) - at) / DAY_MS,
  )
  return { fleet, days }
}

if (import.meta.main) {
  const rows = [
    ['03:00-06:00', 3],
    ['03:00-03:30', 3],
    ['Sun 03:00-05:00', 3],
    ['Sun 03:00-04:00', 3],
    ['Sun 03:00-03:30', 3],
    ['Sun 03:00-03:15', 3],
    ['Sun 03:00-05:00', 20],
    ['Sun 03:00-04:00', 20],
  ] as const
  console.log('the longest wait of a fix, in days from its upload, for five seeds')
  for (const [window, machines] of rows) {
    const longest = (seed: number) => Math.max(...playUploads({ window, machines, seed }).days).toFixed(1)
    console.log(`${window}, ${machines} machines:`, ...[1, 2, 3, 4, 5].map(longest))
  }
}
