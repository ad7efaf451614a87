import type { Failure } from './service.ts'

/** The most barriers that may wait. Further ones are refused. */
export const BARRIERS_MAX = 65_536

/** A reader that waits until this member's applied state is recent enough. */
interface Waiting {
  done: (failure: Failure | undefined) => void
  startedMs: number
}

/** A `Round` groups the readers that share one read index request. */
interface Round {
  number: number
  /** The read index; undefined until the answer arrives. */
  index: number | undefined
  waiting: Waiting[]
}

/**
 * `Barriers` makes reads linearizable (thesis, 6.4). Reads that arrive together share one read index request.
 *
 *   fresh ──ask──► rounds ──answer──► ready when the index is applied ──► done
 */
export class Barriers {
  #fresh: Waiting[] = []
  #rounds: Round[] = []
  #number = 0
  #count = 0

  get isFull(): boolean {
    return this.#count >= BARRIERS_MAX
  }

  get hasFresh(): boolean {
    return this.#fresh.length > 0
  }

  add(done: Waiting['done'], startedMs: number): void {
    this.#fresh.push({ done, startedMs })
    this.#count += 1
  }

  /** `ask` makes one numbered request for all new readers. If `take` refuses it, they keep waiting. */
  ask(take: (number: number) => boolean): void {
    if (this.#fresh.length === 0) return
    this.#number += 1
    if (!take(this.#number)) return
    this.#rounds.push({ number: this.#number, index: undefined, waiting: this.#fresh })
    this.#fresh = []
  }

  /** `answer` records the index that a round must wait for. Undefined means that the request must be repeated. */
  answer(number: number, index: number | undefined): void {
    const at = this.#rounds.findIndex(round => round.number === number)
    const round = this.#rounds[at]
    if (round === undefined) return
    if (index !== undefined) {
      round.index = index
      return
    }
    this.#rounds.splice(at, 1)
    // These readers go first, because they have waited longer.
    this.#fresh = round.waiting.concat(this.#fresh)
  }

  /** `applied` answers the readers whose index has been applied. */
  applied(index: number): void {
    if (this.#rounds.length === 0) return
    const ripe = this.#rounds.filter(round => round.index !== undefined && round.index <= index)
    if (ripe.length === 0) return
    this.#rounds = this.#rounds.filter(round => !ripe.includes(round))
    for (const round of ripe) this.#finish(round.waiting, undefined)
  }

  /** `expire` fails the readers that started before `startedBeforeMs`. */
  expire(startedBeforeMs: number, failure: () => Failure): void {
    for (const round of this.#rounds) round.waiting = this.#keep(round.waiting, startedBeforeMs, failure)
    this.#fresh = this.#keep(this.#fresh, startedBeforeMs, failure)
    this.#rounds = this.#rounds.filter(round => round.waiting.length > 0)
  }

  #keep(waiting: Waiting[], startedBeforeMs: number, failure: () => Failure): Waiting[] {
    if (waiting.length === 0 || waiting[0]!.startedMs >= startedBeforeMs) return waiting
    const late = waiting.filter(({ startedMs }) => startedMs < startedBeforeMs)
    this.#finish(late, failure())
    return waiting.filter(({ startedMs }) => startedMs >= startedBeforeMs)
  }

  #finish(waiting: readonly Waiting[], failure: Failure | undefined): void {
    this.#count -= waiting.length
    for (const { done } of waiting) done(failure)
  }
}
