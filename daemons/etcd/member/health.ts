import type { Failure } from './service.ts'

/** `HealthNeeds` lists the parts of the member that `checkHealth` uses. */
export interface HealthNeeds {
  leader: string
  readBarrier: (done: (failure: Failure | undefined) => void) => void
  later: (delayMs: number, callback: () => void) => void
}

/** Answers whether the cluster agrees on a read within so many milliseconds. */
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
  if (member.leader === '') {
    member.later(0, () => answer(false))
    return
  }
  member.later(timeoutMs, () => answer(false))
  member.readBarrier(failure => answer(failure === undefined))
}
