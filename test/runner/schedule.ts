import type { Outcome } from './outcome.ts'

/** A piece of the test run that gives one outcome, or none when it was not started. */
export type Job = () => Promise<Outcome | undefined>

/**
 * Runs jobs in their order, at most `width` at a time, and gives their outcomes in the order in which they ended.
 *
 * @param onEnd is told of each outcome as it comes
 * @param isReady is false for a job that would only wait for another, and lets those behind it go first
 */
export async function runJobs(
  jobs: readonly Job[],
  width: number,
  onEnd: (outcome: Outcome) => void,
  isReady: (job: Job) => boolean = () => true,
): Promise<Outcome[]> {
  const outcomes: Outcome[] = []
  const left = [...jobs]
  const worker = async () => {
    while (left.length > 0) {
      const [job] = left.splice(Math.max(0, left.findIndex(isReady)), 1)
      const outcome = await job!()
      if (outcome === undefined) continue
      outcomes.push(outcome)
      onEnd(outcome)
    }
  }
  await Promise.all(Array.from({ length: Math.min(width, jobs.length) }, worker))
  return outcomes
}
