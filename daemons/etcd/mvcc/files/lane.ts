import type { Answer, DiskError, Env } from '../../env.ts'
import { StoreFailure } from './failure.ts'

type DiskCall = (answer: Answer<unknown>) => void

/**
 * A `Task` is a procedure that waits for the disk. It is a generator rather than an async function, so that it resumes
 * within the disk's callback, in an order that the simulator controls.
 */
export type Task<T = void> = Generator<DiskCall, T, unknown>

const CANCELLED: DiskError = { code: 'ECANCELED', message: 'the task was cancelled' }

/** `call` makes one call to the disk, and throws its error as a `StoreFailure`. */
export function* call<T = void>(start: (answer: Answer<T>) => void): Task<T> {
  return (yield start) as T
}

/** `attempt` runs a task, and returns its failure instead of throwing it. */
export function* attempt(task: Task<unknown>): Task<StoreFailure | undefined> {
  try {
    yield* task
    return undefined
  } catch (error) {
    if (error instanceof StoreFailure) return error
    throw error
  }
}

/** A `Job` is a running task. Once `isCancelled` is set, its next call fails with ECANCELED. */
export interface Job {
  isCancelled: boolean
}

/** `Lane` runs tasks side by side but makes one call at a time, so that the log never waits behind the store. */
export class Lane {
  readonly #env: Pick<Env, 'setTimer'>
  /** Each task has at most one call here. The first one is under way. */
  readonly #calls: (() => void)[] = []
  #closed: (() => void) | undefined

  constructor(env: Pick<Env, 'setTimer'>) {
    this.#env = env
  }

  /** `run` never calls `done` before it has returned. */
  run<T>(task: Task<T>, done: Answer<T>): Job {
    const job = { isCancelled: false }
    let hasReturned = false
    const finish: Answer<T> = (error, value) => {
      if (this.#closed !== undefined) return
      if (hasReturned) done(error, value)
      else this.#env.setTimer(0, () => finish(error, value))
    }
    const resume: Answer<unknown> = (error, value) => {
      let step: IteratorResult<DiskCall, T>
      try {
        step = error === undefined ? task.next(value) : task.throw(new StoreFailure(error))
      } catch (thrown) {
        if (!(thrown instanceof StoreFailure)) throw thrown
        finish({ code: thrown.code, message: thrown.message }, undefined as never)
        return
      }
      if (step.done === true) finish(undefined, step.value)
      else if (job.isCancelled) resume(CANCELLED, undefined)
      else this.#call(step.value, resume)
    }
    resume(undefined, undefined)
    hasReturned = true
    return job
  }

  /** `close` abandons all tasks, and calls back when the call under way has answered. */
  close(done: () => void): void {
    this.#closed = done
    this.#calls.splice(1)
    if (this.#calls.length === 0) done()
  }

  #call(start: DiskCall, resume: Answer<unknown>): void {
    if (this.#closed !== undefined) return
    const begin = (): void =>
      start((error, value) => {
        const closed = this.#closed
        this.#calls.shift()
        this.#calls[0]?.()
        resume(error, value)
        closed?.()
      })
    if (this.#calls.push(begin) === 1) begin()
  }
}
