import { recordBytes, writeRecord } from './files/record.ts'
import { NONE, SEGMENT_HEADER, SEGMENT_RECORDS_MAX, type Segment, type Slot } from './files/segment.ts'
import type { Tail } from './files/tail.ts'
import { KeyIndex } from './key-index.ts'
import { endOf, lowerBound } from './keys.ts'
import type { Limits } from './limits.ts'
import { Records } from './records.ts'
import type { Alarm, Key, KeyRange, KeyValue, LeaseId } from './types.ts'

export interface HeldLease {
  readonly id: LeaseId
  readonly ttlSeconds: number
  remainingSeconds: number
  readonly keys: Set<Key>
}

/** A `Cursor` returns living records in the order of their revisions, and then `NONE`. */
export type Cursor = () => Slot

/** A `Burial` is a pending delete: it has taken the current revision, but not all its tombstones are appended yet. */
export interface Burial {
  /** `covers` tells whether it deletes the key of a put that was current before it. */
  covers(slot: Slot): boolean
}

/**
 * `State` holds the data of the store. Each record can be found by its key, through `index`, and by its revision,
 * through `segments`. Installing a snapshot replaces the whole object.
 */
export class State {
  revision = 1
  compactRevision = -1
  /** The last compaction that has freed all its records. */
  sweptRevision = -1
  alarms: readonly Alarm[] = []
  readonly leases = new Map<LeaseId, HeldLease>()
  readonly records = new Records()
  readonly index: KeyIndex
  /** Oldest first. None is empty, and only the last one may be unsealed. `replace` makes a new list. */
  segments: Segment[] = []
  /** The length of all segments. */
  bytes = 0
  /** Reads by key see it as done. Reads by revision, and further changes, must wait for its end. */
  burial: Burial | undefined
  readonly #tail: Tail
  readonly #limits: Limits

  constructor(tail: Tail, limits: Limits) {
    this.#tail = tail
    this.#limits = limits
    this.index = new KeyIndex(this.records, limits.leafKeys)
  }

  /** `append` stores a change, whose revision becomes the current one. */
  append(kv: KeyValue): void {
    const segment = this.#writable()
    const size = recordBytes(kv)
    const { bytes, offset } = segment.chunkFor(size, this.#limits.chunkBytes)
    const at = segment.length - offset
    writeRecord(bytes, at, kv)
    this.admit(kv.key, segment, bytes, at)
    this.revision = kv.modRevision
    this.bytes += size
    this.#tail.appended(size, kv.version === 0)
    if (segment.length >= this.#limits.segmentBytes || segment.slots.length >= SEGMENT_RECORDS_MAX)
      segment.isSealed = true
  }

  /** `admit` makes the record whose head is at `at` the newest of its key, and moves the key to its lease. */
  admit(key: Key, segment: Segment, bytes: Buffer, at: number): void {
    const { records, index } = this
    const previous = index.head(key)
    // The records of a key share one string.
    const shared = previous === NONE ? key : records.key(previous)
    const slot = records.add(shared, previous, segment, bytes, at)
    index.set(key, slot)
    const before = previous === NONE ? 0n : records.lease(previous)
    const lease = records.lease(slot)
    if (lease === before) return
    // While a snapshot loads, old records may name leases that are gone.
    this.leases.get(before)?.keys.delete(shared)
    this.leases.get(lease)?.keys.add(shared)
  }

  /** `current` returns the put that a key has now, or `NONE`. */
  current(key: Key): Slot {
    return this.visible(this.index.head(key), this.revision)
  }

  /** `visible` returns the put that a read at `revision` sees of the key whose newest record is `head`, or `NONE`. */
  visible(head: Slot, revision: number): Slot {
    const { records } = this
    let slot = head
    while (slot !== NONE && records.mod(slot) > revision) slot = records.previous(slot)
    if (!records.isPut(slot)) return NONE
    return this.isIndexed(revision) || !this.burial!.covers(slot) ? slot : NONE
  }

  /** `isIndexed` tells whether the index has all records up to a revision. */
  isIndexed(revision: number): boolean {
    return this.burial === undefined || revision < this.revision
  }

  /** `currentIn` returns the puts that the keys of a range have now. */
  currentIn(range: KeyRange): Slot[] {
    if (range.rangeEnd === '') {
      const slot = this.current(range.key)
      return slot === NONE ? [] : [slot]
    }
    const slots: Slot[] = []
    const end = endOf(range)
    for (let from: Key | undefined = range.key; from !== undefined;) {
      const { leaf, start, stop, next } = this.index.span(from, end)
      for (let at = start; at < stop; at++)
        if (this.visible(leaf.heads[at]!, this.revision) !== NONE) slots.push(leaf.heads[at]!)
      from = next
    }
    return slots
  }

  /** `keysOf` lists the keys on a lease, in byte order. */
  keysOf(id: LeaseId): Key[] {
    const keys = [...(this.leases.get(id)?.keys ?? [])].sort()
    return this.burial === undefined ? keys : keys.filter(key => this.current(key) !== NONE)
  }

  /** `since` returns a cursor that begins at `revision`. It is valid while `segments` is the same list. */
  since(revision: number): Cursor {
    const { segments } = this
    let at = segments.length
    while (at > 0 && segments[at - 1]!.revisions.at(-1)! >= revision) at -= 1
    let position = at < segments.length ? lowerBound(segments[at]!.revisions, revision) : 0
    return () => {
      for (; at < segments.length; at++, position = 0) {
        const { slots } = segments[at]!
        while (position < slots.length) if (slots[position++] !== NONE) return slots[position - 1]!
      }
      return NONE
    }
  }

  /** `hashUpTo` sums the checksums of the living records up to a revision. It visits those of one segment at most. */
  hashUpTo(revision: number): number {
    let hash = 0
    for (const { revisions, slots, liveHash } of this.segments) {
      if (revisions.at(-1)! <= revision) {
        hash = (hash + liveHash) | 0
        continue
      }
      for (let at = 0; revisions[at]! <= revision; at++)
        if (slots[at] !== NONE) hash = (hash + this.records.checksum(slots[at]!)) | 0
      break
    }
    return hash >>> 0
  }

  /** `replace` retires neighbouring segments, in favour of one that has their living records. */
  replace(retired: readonly Segment[], successors: readonly Segment[]): void {
    this.segments = this.segments.toSpliced(this.segments.indexOf(retired[0]!), retired.length, ...successors)
    for (const segment of retired) {
      segment.isSealed = true
      segment.isRetired = true
      this.bytes -= segment.length
    }
    for (const segment of successors) this.bytes += segment.length
  }

  #writable(): Segment {
    const last = this.segments[this.segments.length - 1]
    if (last !== undefined && !last.isSealed) return last
    const segment = this.#tail.begin()
    this.segments.push(segment)
    this.bytes += SEGMENT_HEADER.length
    return segment
  }
}
