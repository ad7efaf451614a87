import { type History, inPairs, isRenewed, judge } from './compare.ts'
import { CopyError, type Entry, inBatches, isDirectory, type Life, shown } from './entry.ts'
import { fateOf, Inspector, type Plan } from './plan.ts'
import type { Destination, Source } from './sides.ts'
import { inWriteOrder } from './tokens.ts'

export type Step = 'checked' | 'written' | 'compared' | 'removed'

export interface Surroundings {
  source: Source
  destination: Destination
  now(): number
  signal: AbortSignal
  /** Gets the number of keys of a step so far, often. */
  progress(step: Step, keys: number): void
}

export interface Outcome {
  /** The source's revision or index at the start. */
  revision: number
  /** The keys and directories that both sides have, and the bytes of their names and values. */
  keys: number
  bytes: number
  leases: number
  /** fleet's keys with a TTL. */
  leftOut: number
  expired: number
  /** The keys that were renewed at the source after they were read, so that their copies expire sooner. */
  renewed?: number
}

/** The objections that one line names. */
const NAMED_MAX = 5
const UNDO_ATTEMPTS_MAX = 2

/** A `Copy` reads the source three times: to check it, to write it, and to compare it. It keeps no list of keys. */
export class Copy {
  readonly #plan: Plan
  readonly #around: Surroundings
  readonly #ends = new Map<Life['id'], number>()
  readonly #outcome = { revision: 0, keys: 0, bytes: 0, leases: 0, leftOut: 0, expired: 0, renewed: 0 }

  constructor(plan: Plan, around: Surroundings) {
    this.#plan = plan
    this.#around = around
  }

  /** `run` copies and compares. After a failure the caller must `undo`. @throws CopyError */
  async run(): Promise<Outcome> {
    const { source, destination } = this.#around
    await destination.open()
    const revision = await source.open()
    await this.#demandEmpty()
    await this.#check(revision)
    // Only now are the hidden names known that v2 must be asked for.
    if (this.#plan.to === 2) await this.#demandEmpty()
    await this.#write(inWriteOrder(this.#plan, this.#travelling('written', revision)))
    await this.#write(this.#compare(revision))
    return { ...this.#outcome, revision, leases: await destination.finish() }
  }

  /** `undo` removes what `run` has written. @throws CopyError */
  async undo(): Promise<void> {
    const { destination, progress } = this.#around
    let removed = 0
    const count = (keys: number): void => {
      removed += keys
      progress('removed', removed)
    }
    for (let attempt = 1; ; attempt++) {
      try {
        return await destination.undo(count)
      } catch (error) {
        if (attempt === UNDO_ATTEMPTS_MAX) throw error
      }
    }
  }

  async #demandEmpty(): Promise<void> {
    const { to, prefix } = this.#plan
    for await (const entry of this.#around.destination.read()) {
      if (to === 2 && entry.name === prefix && entry.life === undefined) continue
      const advice = 'delete them, or choose another --prefix'
      throw new CopyError(`the destination has keys already, such as ${shown(entry.name)}; ${advice}`)
    }
  }

  async #check(revision: number): Promise<void> {
    const inspector = new Inspector(this.#plan)
    const named: string[] = []
    let refused = 0
    for await (const batch of inBatches(this.#travelling('checked', revision))) {
      for (const objection of batch.flatMap(entry => inspector.objection(entry) ?? []))
        if (refused++ < NAMED_MAX) named.push(objection)
      if (refused === 0) await this.#around.destination.expect(batch)
    }
    if (refused === 0) return
    const list = named.join(', ') + (refused > NAMED_MAX ? `, and ${refused - NAMED_MAX} more` : '')
    const advice = 'change such keys, or choose a --prefix without them'
    throw new CopyError(`v${this.#plan.to} cannot hold every key: ${list}; ${advice}`)
  }

  async #write(entries: AsyncIterable<Entry>): Promise<void> {
    for await (const batch of inBatches(entries)) {
      this.#around.signal.throwIfAborted()
      for (const { life } of batch) if (life && !this.#ends.has(life.id)) this.#ends.set(life.id, life.endMs)
      await this.#around.destination.write(batch)
    }
  }

  /** `#compare` yields the entries that the destination lacks although nobody has changed them. */
  async *#compare(start: number): AsyncGenerator<Entry> {
    const { destination, now } = this.#around
    const history: History = { start, ends: this.#ends, isOwn: entry => destination.isOwn(entry) }
    for await (const pair of inPairs(this.#travelling('compared'), destination.read())) {
      const entry = (pair.source ?? pair.copy)!
      const finding = judge(this.#plan, pair, history, now())
      if (finding === 'sourceChanged' || finding === 'destinationChanged') {
        const side = finding === 'sourceChanged' ? 'source' : 'destination'
        throw new CopyError(
          `the ${side} changed during the copy, at ${shown(entry.name)}; stop its writers, and copy again`,
        )
      }
      if (finding === 'expired' && !isDirectory(entry)) this.#outcome.expired++
      if (isRenewed(pair)) this.#outcome.renewed++
      if (pair.source === undefined) continue
      this.#outcome.keys++
      this.#outcome.bytes += entry.name.length + entry.value.length
      if (finding === 'lacking') yield entry
    }
  }

  async *#travelling(step: Step, revision?: number): AsyncGenerator<Entry> {
    const { source, signal, progress } = this.#around
    let keys = 0
    for await (const entry of source.read(revision)) {
      signal.throwIfAborted()
      const fate = fateOf(this.#plan, entry)
      if (fate === 'fleet' && step === 'checked') this.#outcome.leftOut++
      if (fate !== 'copied') continue
      progress(step, keys++)
      yield entry
    }
  }
}
