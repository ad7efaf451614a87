import { cpus } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'

/** The host is watched for `LOOK_MS`, and has a gap when `IDLE_CORES_MIN` of its cores were idle meanwhile. */
const LOOK_MS = 2000
const IDLE_CORES_MIN = 0.4

/**
 * `fillGaps` runs jobs one at a time while `main` goes on, each when the host has a core to spare. A low priority would
 * do the same on an idle host, and starve them on a busy one.
 *
 * @returns the jobs that found no gap
 */
export async function fillGaps<Job>(
  jobs: readonly Job[],
  main: Promise<unknown>,
  run: (job: Job) => Promise<void>,
  hasGap: () => Promise<boolean> = hasIdleCore,
): Promise<Job[]> {
  const left = [...jobs]
  let isOver = false
  const end = () => {
    isOver = true
  }
  main.then(end, end)
  while (left.length > 0 && !isOver) if ((await hasGap()) && !isOver) await run(left.shift()!)
  return left
}

async function hasIdleCore(): Promise<boolean> {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0)
  const before = idleMs()
  await pause(LOOK_MS)
  return idleMs() - before >= IDLE_CORES_MIN * LOOK_MS
}
