import { NONE, type Slot } from '../files/segment.ts'
import type { Parts } from '../parts.ts'
import type { WatchEvent } from '../types.ts'
import type { WatchSink, WatchStream } from '../view.ts'
import { catchUp } from './catch-up.ts'
import { BATCH_REVISIONS_MAX, eventOf, eventsFrom, type Style } from './events.ts'
import { type Group, Groups } from './groups.ts'
import { type Shared, Stream, type Watcher } from './stream.ts'

/**
 * `Hub` sends events. Applying a change does nothing for watches: each turn reads the new records, which are still in
 * memory, for the watchers in step, and one slice of older records for those that are behind.
 */
export class Hub implements Shared {
  readonly parts: Parts
  readonly groups = new Groups<Watcher>()
  readonly streams = new Set<Stream>()
  readonly catchingUp = new Set<Watcher>()
  readonly unsettled = new Set<Stream>()
  /** The watchers in step have all events up to this revision. */
  #delivered: number

  constructor(parts: Parts) {
    this.parts = parts
    this.#delivered = parts.state.revision
  }

  get isBusy(): boolean {
    return this.catchingUp.size > 0
  }

  open(sink: WatchSink): WatchStream {
    return new Stream(this, sink)
  }

  /** `restart` follows a new state, in which each watcher must read what it has missed. */
  restart(): void {
    for (const stream of this.streams)
      for (const watcher of stream.watchers.values()) stream.fallBehind(watcher, this.#delivered + 1)
    this.#delivered = this.parts.state.revision
  }

  /** `turn` must run before the compactor's, which may free the records that have just been applied. */
  turn(): void {
    const { state, statistics } = this.parts
    if (statistics.watchers === 0) this.#delivered = state.revision
    while (this.#delivered < state.revision) this.#deliver()
    if (this.catchingUp.size > 0) catchUp(this)
    if (this.unsettled.size > 0) for (const stream of [...this.unsettled]) stream.settle(this.#delivered)
  }

  /** `#deliver` sends one batch of new revisions. */
  #deliver(): void {
    const { state, folder } = this.parts
    const { records } = state
    const first = this.#delivered + 1
    const cursor = state.since(first)
    const changes = new Map<Group<Watcher>, Slot[]>()
    let revision = first
    let bytes = 0
    let slot = cursor()
    for (; slot !== NONE; slot = cursor()) {
      const mod = records.mod(slot)
      if (mod > revision && (bytes >= folder.limits.sliceBytes || mod - first >= BATCH_REVISIONS_MAX)) break
      revision = mod
      const groups = this.groups.matching(records.key(slot))
      if (groups.length === 0) continue
      const previous = records.previous(slot)
      bytes += records.size(slot) + (previous === NONE ? 0 : records.size(previous))
      for (const group of groups) if (changes.get(group)?.push(slot) === undefined) changes.set(group, [slot])
    }
    this.#delivered = slot === NONE ? state.revision : records.mod(slot) - 1
    for (const [group, slots] of changes) this.#tell(group, slots, first)
  }

  #tell(group: Group<Watcher>, slots: readonly Slot[], first: number): void {
    const byStyle: WatchEvent[][] = []
    for (const watcher of group.members) {
      if (watcher.isBehind || watcher.next > this.#delivered) continue
      const { stream, style } = watcher
      byStyle[style] ??= this.#eventsOf(slots, style)
      const events = eventsFrom(byStyle[style], watcher.next)
      if (events.length === 0) continue
      if (stream.isFull) stream.fallBehind(watcher, first)
      else stream.sendEvents(watcher, events, events[events.length - 1]!.kv.modRevision)
    }
  }

  #eventsOf(slots: readonly Slot[], style: Style): WatchEvent[] {
    const { records, sweptRevision } = this.parts.state
    const events: WatchEvent[] = []
    for (const slot of slots) {
      const event = eventOf(records, slot, style, sweptRevision)
      if (event !== undefined) events.push(event)
    }
    return events
  }
}
