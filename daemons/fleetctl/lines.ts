import type { Io } from './io.ts'

export type Voice = Pick<Io, 'out' | 'err'>

/** `Lines` buffers the output of concurrent tasks and prints it in the order of the tasks. */
export class Lines {
  readonly #voice: Voice
  readonly #said: (() => void)[][] = []
  readonly #isDone: boolean[] = []
  #told = 0

  constructor(voice: Voice) {
    this.#voice = voice
  }

  /** Returns the output of task `number`. It is printed once that task and all before it are done. */
  of(number: number): Voice {
    this.#said[number] ??= []
    const said = this.#said[number]
    return {
      out: text => void said.push(() => this.#voice.out(text)),
      err: text => void said.push(() => this.#voice.err(text)),
    }
  }

  /** Marks a task as done. */
  done(number: number): void {
    this.#isDone[number] = true
    while (this.#isDone[this.#told] === true) this.#tell(this.#told++)
  }

  /** Prints the output of finished tasks that follow an unfinished one. */
  end(): void {
    for (; this.#told < this.#isDone.length; this.#told++)
      if (this.#isDone[this.#told]) this.#tell(this.#told)
  }

  #tell(number: number): void {
    for (const say of this.#said[number] ?? []) say()
  }
}
