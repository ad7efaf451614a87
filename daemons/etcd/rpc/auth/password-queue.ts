import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Call } from '#lib/grpc/call.ts'
import type { Status } from '#lib/grpc/status.ts'
import type { Passwords } from '../../auth/passwords.ts'

/** The most calls that wait for their turn: about a minute of hashing at the default cost. */
export const QUEUED_MAX = 1024

type Caller = Pick<Call, 'isOver'>

interface Job {
  call: Caller
  run(finished: () => void): void
}

/**
 * `PasswordQueue` computes one hash at a time. Each takes a slice of every turn of the event loop, so many at once would
 * delay all other calls, and none would finish sooner. A call that is over before its turn gets no answer.
 */
export class PasswordQueue {
  readonly #passwords: Passwords
  #jobs: Job[] = []
  #isBusy = false
  #isStarting = false

  constructor(passwords: Passwords) {
    this.#passwords = passwords
  }

  hash(password: string, call: Caller, done: (hash: string | Status) => void): void {
    const isQueued = this.#add(call, finished =>
      this.#passwords.hash(password, hash => {
        finished()
        done(hash ?? ERRORS.tooManyRequests)
      }),
    )
    if (!isQueued) done(ERRORS.tooManyRequests)
  }

  /** A password that is known to be right skips the queue, so that a flood of wrong ones does not lock its user out. */
  check(password: string, hash: string, call: Caller, done: (isRight: boolean | Status) => void): void {
    if (this.#passwords.isFree(password, hash)) {
      this.#passwords.check(password, hash, done)
      return
    }
    const isQueued = this.#add(call, finished =>
      this.#passwords.check(password, hash, isRight => {
        finished()
        done(isRight)
      }),
    )
    if (!isQueued) done(ERRORS.tooManyRequests)
  }

  #add(call: Caller, run: Job['run']): boolean {
    if (this.#jobs.length >= QUEUED_MAX) this.#jobs = this.#jobs.filter(job => !job.call.isOver)
    if (this.#jobs.length >= QUEUED_MAX) return false
    this.#jobs.push({ call, run })
    this.#start()
    return true
  }

  /** Jobs that finish at once are run by the loop and not by recursion, because there may be many in a row. */
  #start(): void {
    if (this.#isStarting) return
    this.#isStarting = true
    try {
      while (!this.#isBusy && this.#jobs.length > 0) {
        const job = this.#jobs.shift()!
        if (job.call.isOver) continue
        this.#isBusy = true
        job.run(this.#finished)
      }
    } finally {
      this.#isStarting = false
    }
  }

  readonly #finished = (): void => {
    this.#isBusy = false
    this.#start()
  }
}
