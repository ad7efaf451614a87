import { failpoint } from '#lib/failpoint.ts'
import type { Frozen, StoreExport } from '../mvcc/hosted.ts'
import { filesOf } from '../mvcc/manifest.ts'
import type { Message } from '../raft/message.ts'
import type { SnapshotMeta } from '../raft/types.ts'
import type { SnapshotStore } from '../snap/store.ts'
import { SEGMENTS_FOLLOW } from './contents.ts'
import type { MemberCore } from './core.ts'
import type { Save, Taking } from './effects.ts'
import type { Env } from './env.ts'
import { isTransient, type Journal } from './journal.ts'
import type { Network, SnapshotSink, SnapshotSource } from './network.ts'
import { Arrival } from './v3/arrival.ts'

/** After segments could not be stored, offers are declined for this long, as each one may be gigabytes. */
const DECLINE_MS = 5000

export interface SnapshotIoNeeds {
  /** `enter` returns the core for one input. */
  enter: () => MemberCore
  network: () => Network
  env: Pick<Env, 'now'>
  journal: Journal
  stored: SnapshotStore
}

/** `Kept` pins the segments of the newest snapshot on disk. */
interface Kept {
  index: number
  frozen: Frozen | undefined
}

/**
 * `SnapshotIo` writes, sends and receives snapshots for `RunningMember`. A snapshot only names the segments of the v3
 * store, so they are synced before it and stay pinned until a newer snapshot has replaced it.
 */
export class SnapshotIo {
  readonly #needs: SnapshotIoNeeds
  #kept: Kept
  #declinesUntilMs = Number.NEGATIVE_INFINITY

  constructor(needs: SnapshotIoNeeds, kept: Kept) {
    this.#needs = needs
    this.#kept = kept
  }

  /** `take` stores a snapshot of this member's own. */
  take(taking: Taking): void {
    const { enter, env, journal } = this.#needs
    const { meta, writer, frozen } = taking
    const startedMs = env.now()
    const finish = (saved: boolean): void => {
      writer.abandon()
      const core = enter()
      if (saved) {
        core.counters.onSnapshotSave?.(env.now() - startedMs)
        this.#keep({ index: meta.index, frozen })
      } else {
        frozen?.release()
        if (meta.index >= this.#kept.index) core.machine.v3.store.needRoom()
      }
      core.snapshots.taken(taking, saved)
    }
    if (frozen === undefined) {
      journal.take(meta, writer, finish, taking.replacesOlder)
      return
    }
    const replacesOlder = taking.replacesOlder === true || dropsFiles(this.#kept.frozen, frozen)
    failpoint('snap.beforeSegmentSync')
    frozen.sync(error => {
      failpoint('snap.afterSegmentSync')
      if (error === undefined) journal.take(meta, writer, finish, replacesOlder)
      else if (isTransient(error)) finish(false)
      else enter().exit('disk', error.message)
    })
  }

  /** `install` stores a leader's snapshot, and the rest of the save with it. */
  install({ snapshot, hardState, entries }: Save, done: () => void): void {
    const { meta, chunks, contents, answer } = snapshot!
    const frozen = contents.imported
    const installed = (): void => {
      if (meta.index > this.#kept.index) this.#keep({ index: meta.index, frozen })
      else frozen?.release()
      answer(true)
      done()
    }
    this.#needs.journal.install(meta, chunks, hardState, entries, installed, frozen !== undefined)
  }

  /** `deliver` sends the snapshot that a message names, and reports the result to the core. */
  deliver(message: Message): void {
    const { enter, network } = this.#needs
    const { meta } = message.snapshot!
    const finish = (delivered: boolean): void => enter().raft.snapshotSent(message.to, delivered)
    this.#read(meta, chunks => {
      const { index, frozen } = this.#kept
      if (chunks === undefined || (frozen !== undefined && index !== meta.index)) finish(false)
      else if (frozen === undefined) network().sendSnapshot(message, chunks.values(), finish)
      else stream(network(), message, sourceOf([...chunks, SEGMENTS_FOLLOW], frozen.export()), finish)
    })
  }

  /** `offered` takes a snapshot that another member sends. */
  offered(message: Message, meta: SnapshotMeta): SnapshotSink | undefined {
    const { enter, env } = this.#needs
    const core = enter()
    if (core.isOver || env.now() < this.#declinesUntilMs) return undefined
    const arrival = new Arrival(core.machine.v3.store)
    const sink = core.snapshots.offered(message, meta, piece => arrival.push(piece))
    if (sink === undefined) return undefined
    const failed = (error = arrival.error): void => {
      sink.failed()
      if (error === undefined) return
      this.#declinesUntilMs = env.now() + DECLINE_MS
      enter().effects.lines.push(`cannot store the snapshot from member ${message.from}: ${error.message}`)
    }
    return {
      chunk: sink.chunk,
      mustWait: () => arrival.isFull || arrival.error !== undefined,
      whenDrained: done => arrival.whenDrained(() => done(arrival.error === undefined)),
      done: answer =>
        arrival.finish((error, imported) => {
          const reply = enter().effects.answering((accepted: boolean) => {
            if (!accepted && error === undefined) imported?.release()
            answer(accepted)
          })
          if (imported !== undefined) failpoint('snap.afterSegmentsReceived')
          if (error === undefined) return sink.done(reply, imported)
          failed(error)
          reply(false)
        }),
      failed: () => {
        arrival.abort()
        failed()
      },
    }
  }

  #keep(kept: Kept): void {
    if (this.#kept.frozen !== undefined) failpoint('snap.beforeSegmentRelease')
    this.#kept.frozen?.release()
    this.#kept = kept
  }

  /** `#read` answers with the chunks of a stored snapshot, or undefined if it is gone or damaged. */
  #read(meta: SnapshotMeta, done: (chunks: Uint8Array[] | undefined) => void): void {
    this.#needs.stored.newest(meta.index + 1, (error, found) => {
      if (error !== undefined || found?.meta.index !== meta.index || found.meta.term !== meta.term) {
        done(undefined)
        return
      }
      const chunks: Uint8Array[] = []
      found.read(
        chunk => void chunks.push(chunk.slice()),
        error => done(error === undefined ? chunks : undefined),
      )
    })
  }
}

/** `dropsFiles` tells whether the state `before` has a segment that is removed once `after` has replaced it. */
function dropsFiles(before: Frozen | undefined, after: Frozen): boolean {
  const names = new Set(filesOf(after.manifest).map(({ name }) => name))
  return before !== undefined && filesOf(before.manifest).some(({ name }) => !names.has(name))
}

function sourceOf(chunks: Uint8Array[], segments: StoreExport): SnapshotSource {
  return { head: chunks, next: done => segments.next(done), close: () => segments.close() }
}

/** A network without `streamSnapshot` gets the whole snapshot from memory. */
function stream(
  network: Network,
  message: Message,
  source: SnapshotSource,
  done: (delivered: boolean) => void,
): void {
  if (network.streamSnapshot !== undefined) {
    network.streamSnapshot(message, source, done)
    return
  }
  const chunks = [...source.head]
  const collect = (): void =>
    source.next((error, chunk) => {
      if (error === undefined && chunk !== undefined) {
        chunks.push(chunk)
        return collect()
      }
      source.close()
      if (error === undefined) network.sendSnapshot(message, chunks.values(), done)
      else done(false)
    })
  collect()
}
