import { readFile } from 'node:fs/promises'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Standstill } from '#lib/time/standstill.ts'

/** restic gives a request up after five minutes, and waits ten for a lock. So an hour without work means that it hangs. */
export const STALL_MS_MAX = 3_600_000
/** Its lines of progress and the renewals of its lock have far less in that time. */
const WORK_BYTES_MIN = 1 << 20

/** `watchWork` notices a process that reads and writes next to nothing. One that works may take days. */
export function watchWork(pid: number | undefined): Standstill {
  return new Standstill(clock, STALL_MS_MAX, async () => {
    const counters = await readFile(`/proc/${pid}/io`, 'utf8').catch(() => undefined)
    // Without the kernel's counters, nothing speaks against the process.
    if (counters === undefined) return clock.now()
    const bytes = counters.matchAll(/^[rw]char: (\d+)$/gm).reduce((sum, [, count]) => sum + Number(count), 0)
    return Math.floor(bytes / WORK_BYTES_MIN)
  })
}
