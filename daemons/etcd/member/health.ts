import type { Failure } from './service.ts'

export interface HealthNeeds {
  leader: string
  readBarrier: (done: (failure: Failure | undefined) => void) => void
  later: (delayMs: number, callback: () => void) => void
  /** `isStalled` tells whether a write has waited too long. Reads need no disk, so they do not show that. */
  isStalled?: () => boolean
}

/** Answers whether the cluster agrees on a read within so many milliseconds, and no write is stalled. */
export function checkHealth(
  member: HealthNeeds,
  timeoutMs: number,
  done: (isHealthy: boolean) => void,
): void {
  let isAnswered = false
  const answer = (isHealthy: boolean): void => {
    if (!isAnswered) done(isHealthy)
    isAnswered = true
  }
  if (member.leader === '' || member.isStalled?.() === true) {
    member.later(0, () => answer(false))
    return
  }
  member.later(timeoutMs, () => answer(false))
  member.readBarrier(failure => answer(failure === undefined && member.isStalled?.() !== true))
}
