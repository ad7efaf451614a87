/** `Turns` runs tasks one after another. */
export class Turns {
  #last: Promise<unknown> = Promise.resolve()

  /** Runs the task when all earlier ones have ended, in whatever way. */
  take<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#last.then(task)
    this.#last = result.catch(() => undefined)
    return result
  }
}

/** `KeyedTurns` runs the tasks of one key one after another, and those of different keys in parallel. */
export class KeyedTurns {
  readonly #last = new Map<string, Promise<unknown>>()

  /** Runs the task when all earlier ones of its key have ended, in whatever way. */
  take<T>(key: string, task: () => Promise<T>): Promise<T> {
    const result = (this.#last.get(key) ?? Promise.resolve()).then(task, task)
    this.#last.set(key, result)
    const forget = (): void => {
      if (this.#last.get(key) === result) this.#last.delete(key)
    }
    result.then(forget, forget)
    return result
  }

  /** Tells whether a task of this key is running or waiting. */
  isBusy(key: string): boolean {
    return this.#last.has(key)
  }
}
