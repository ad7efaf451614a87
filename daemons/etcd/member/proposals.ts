import type { MembershipChange } from '../raft/membership.ts'
import type { StoreError } from '../store/errors.ts'
import type { Event } from '../store/event.ts'
import type { Failure } from './service.ts'
import { WINDOW_COMMANDS } from './sessions.ts'

/** The most proposals that may wait to be applied. Further ones are refused. */
export const PROPOSALS_MAX = 16_384
/** The limit on their total size. */
export const PROPOSALS_BYTES_MAX = 64 * 1024 * 1024

/** `WriteResult` is the outcome of a proposal. */
export type WriteResult = Event | StoreError | undefined | Failure

/** A proposal that waits to be applied. */
export interface Proposal {
  sequence: number
  /** The entry; empty for a change of members. */
  data: Uint8Array
  change: MembershipChange | undefined
  /** `refusal` says why a membership change was refused. */
  done: (result: WriteResult, refusal?: string) => void
  startedMs: number
  /** Term in which it was handed to the core last; 0: not yet. */
  term: number
  /** `retryAtMs` is the time at which the proposal is resubmitted within the same term. */
  retryAtMs: number
  /** The last retry delay; 0 before the first retry. */
  waitedMs: number
  /** It was appended or forwarded at least once, so it may take effect. */
  wasTaken?: boolean
}

const SLOTS_FIRST = 16

/**
 * `Proposals` holds the proposals of this process in a ring, by the number of their command. A `Map` would be simpler,
 * but one that is filled and emptied all the time leaves a chain of old tables to V8's young collector. These keep
 * every answered call alive, and copying them took a seventh of a busy member's time.
 */
export class Proposals {
  /** Its length is a power of two, and at least the distance from `#oldest` to `#sequence`. */
  #slots = new Array<Proposal | undefined>(SLOTS_FIRST).fill(undefined)
  /** The number of the oldest proposal; of the next one if none waits. */
  #oldest = 1
  #count = 0
  #bytes = 0
  #sequence = 0

  get count(): number {
    return this.#count
  }

  /** The sequence number of the next proposal. */
  get nextSequence(): number {
    return this.#sequence + 1
  }

  /** `isFull` says whether further proposals are refused. */
  get isFull(): boolean {
    if (this.#count >= PROPOSALS_MAX || this.#bytes >= PROPOSALS_BYTES_MAX) return true
    // A command that fell out of the session's window would count as applied.
    return this.#sequence - this.#oldest >= WINDOW_COMMANDS - 1
  }

  add(
    data: Uint8Array,
    change: MembershipChange | undefined,
    done: Proposal['done'],
    startedMs: number,
  ): Proposal {
    if (this.nextSequence - this.#oldest === this.#slots.length) this.#grow()
    this.#sequence += 1
    const sequence = this.#sequence
    const proposal: Proposal = {
      sequence,
      data,
      change,
      done,
      startedMs,
      term: 0,
      retryAtMs: 0,
      waitedMs: 0,
      wasTaken: false,
    }
    this.#slots[sequence % this.#slots.length] = proposal
    this.#count += 1
    this.#bytes += data.length
    return proposal
  }

  /** Takes out the one that was applied; undefined when nobody waits for it any more. */
  take(sequence: number): Proposal | undefined {
    const proposal = this.#find(sequence)
    if (proposal === undefined) return undefined
    this.#slots[sequence % this.#slots.length] = undefined
    this.#count -= 1
    while (this.#oldest <= this.#sequence && this.#find(this.#oldest) === undefined) this.#oldest += 1
    this.#bytes -= proposal.data.length
    return proposal
  }

  /** `takeOlder` removes the oldest proposal if it started before `startedBeforeMs`. */
  takeOlder(startedBeforeMs: number): Proposal | undefined {
    const oldest = this.#find(this.#oldest)
    return oldest !== undefined && oldest.startedMs < startedBeforeMs ? this.take(oldest.sequence) : undefined
  }

  /** `all` iterates oldest first. Proposals may be removed during the iteration. */
  *all(): Iterable<Proposal> {
    for (let sequence = this.#oldest; sequence <= this.#sequence; sequence++) {
      const proposal = this.#find(sequence)
      if (proposal !== undefined) yield proposal
    }
  }

  #find(sequence: number): Proposal | undefined {
    const proposal = this.#slots[sequence % this.#slots.length]
    return proposal?.sequence === sequence ? proposal : undefined
  }

  #grow(): void {
    const slots = new Array<Proposal | undefined>(2 * this.#slots.length).fill(undefined)
    for (const proposal of this.all()) slots[proposal.sequence % slots.length] = proposal
    this.#slots = slots
  }
}
