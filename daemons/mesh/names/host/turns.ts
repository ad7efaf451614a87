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
