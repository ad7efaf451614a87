import { setTimeout as pause } from 'node:timers/promises'
import { describeFailure } from '#lib/errors.ts'
import type { Effect } from '../core/effects.ts'
import type { View } from '../core/types.ts'

/** Beyond this many waiting effects, the daemon takes no new work. */
const EFFECTS_MAX = 10_000
/** The pause after a failed save or apply doubles from the first to the last. */
const RETRY_MS = 250
const RETRY_MS_MAX = 8_000

/** An effect that tells the outside about the state, and so has to wait until that is saved and applied. */
export type Outward = Exclude<Effect, { kind: 'save' | 'apply' | 'log' }>

export interface Executors {
  save(text: string): Promise<void>
  apply(view: View, reset: readonly string[]): Promise<void>
  /** Checks the kernel, and restores what is missing. */
  mend(): Promise<void>
  begin(effect: Outward): void
  /** Called after each failure that holds effects back. */
  onStall(reason: string): void
  log(line: string): void
}

/**
 * The `Loop` runs effects as the core's contract demands (core/effects.ts). It takes all that wait as one batch: the last
 * save, the last apply, and then the others in their order. So a burst of changes costs one write and one apply.
 *
 * A failed save or apply is tried again for as long as it takes, and nothing else runs meanwhile. An exit would be no
 * better: the next start would meet the same full disk, and would have forgotten a removal.
 */
export class Loop {
  readonly #executors: Executors
  readonly #signal: AbortSignal
  #text: string | undefined
  #view: View | undefined
  #needsApply = false
  #needsMend = false
  #reset = new Set<string>()
  #outward: Outward[] = []
  #stall: string | undefined
  #running: Promise<void> | undefined

  constructor(executors: Executors, signal: AbortSignal) {
    this.#executors = executors
    this.#signal = signal
  }

  /** Why the daemon can take no new work now, or undefined. */
  get obstacle(): string | undefined {
    return this.#stall ?? (this.#outward.length > EFFECTS_MAX ? 'meshd is overloaded' : undefined)
  }

  push(effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'log') this.#executors.log(effect.line)
      else if (effect.kind === 'save') this.#text = effect.text
      else if (effect.kind === 'apply') {
        this.#view = effect.view
        this.#needsApply = true
        for (const key of effect.reset) this.#reset.add(key)
      } else this.#outward.push(effect)
    }
    this.#wake()
  }

  /** Applies the last view again, for a change that the core knows nothing of. */
  reapply(): void {
    this.#needsApply = this.#view !== undefined
    this.#wake()
  }

  mend(): void {
    this.#needsMend = true
    this.#wake()
  }

  /** Resolves when no program runs and no file is being written. */
  async settled(): Promise<void> {
    await this.#running
  }

  get #hasWork(): boolean {
    const isDue = this.#text !== undefined || this.#needsApply || this.#needsMend || this.#outward.length > 0
    return isDue && !this.#signal.aborted
  }

  #wake(): void {
    if (this.#hasWork) this.#running ??= this.#run()
  }

  async #run(): Promise<void> {
    await undefined // The rest of this turn's inputs join the batch.
    for (let retryMs = RETRY_MS; this.#hasWork;) {
      const count = this.#outward.length
      // A full disk must not keep a removed machine in, so the apply does not depend on the save.
      const failures = (await this.#commit()).filter(failure => failure !== undefined)
      this.#note(failures[0])
      if (failures.length === 0) {
        retryMs = RETRY_MS
        for (const effect of this.#outward.splice(0, count)) this.#executors.begin(effect)
      }
      await this.#mendIfDue()
      if (failures.length === 0) continue
      await pause(retryMs, undefined, { signal: this.#signal }).catch(() => {})
      retryMs = Math.min(2 * retryMs, RETRY_MS_MAX)
    }
    this.#running = undefined
  }

  /** Returns the failures of the save and of the apply. What has failed is due again. */
  async #commit(): Promise<(string | undefined)[]> {
    const [text, view, reset] = [this.#text, this.#needsApply ? this.#view : undefined, [...this.#reset]]
    this.#text = undefined
    this.#needsApply = false
    this.#reset.clear()
    const unsaved =
      text === undefined ? undefined : await failureOf('save the roster', this.#executors.save(text))
    if (unsaved !== undefined) this.#text ??= text
    const unapplied = view && (await failureOf('configure the kernel', this.#executors.apply(view, reset)))
    if (unapplied !== undefined) {
      this.#needsApply = true
      for (const key of reset) this.#reset.add(key)
    }
    return [unsaved, unapplied]
  }

  async #mendIfDue(): Promise<void> {
    if (!this.#needsMend) return
    this.#needsMend = false
    const failure = await failureOf('check the kernel', this.#executors.mend())
    if (failure !== undefined) this.#executors.log(failure)
  }

  #note(failure: string | undefined): void {
    const { log, onStall } = this.#executors
    if (failure === undefined && this.#stall !== undefined) log('the roster is saved and applied again')
    // The name of the temporary file differs each time, so texts are not compared.
    if (failure !== undefined && this.#stall === undefined) log(`${failure}; trying again`)
    this.#stall = failure
    if (failure !== undefined) onStall(failure)
  }
}

/** `failureOf` returns the line for an expected failure. A bug is thrown on, and ends the process. */
async function failureOf(purpose: string, work: Promise<void>): Promise<string | undefined> {
  try {
    await work
    return undefined
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    return `cannot ${purpose}: ${line}`
  }
}
