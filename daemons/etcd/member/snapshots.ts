import type { Message } from '../raft/message.ts'
import type { Raft } from '../raft/raft.ts'
import type { MemberId, SnapshotMeta } from '../raft/types.ts'
import { type Contents, ContentsReader } from './contents.ts'
import type { Effects, Incoming, Moment, Taking } from './effects.ts'
import type { StateMachine } from './machine.ts'
import type { SnapshotSink } from './network.ts'
import type { FullOptions } from './options.ts'

/** Longest snapshot that is taken from another member; it is held in memory until it is on disk. */
const SNAPSHOT_BYTES_MAX = 2 * 1024 * 1024 * 1024
/** The delay before retrying a snapshot that found no disk space. */
const RETRY_MS = 5000

/**
 * These fractions of the last snapshot's size set how much the log may grow before the next snapshot, and how much is
 * kept for slow followers. The log then needs only a fraction of the state's memory, and the disk writes only a few
 * times the incoming data.
 */
const GROWTH_PART = 1 / 4
const KEPT_PART = 1 / 16

const NOTHING = new Uint8Array(0)

export interface SnapshotNeeds {
  moment: Pick<Moment, 'nowMs'>
  raft: Raft
  machine: StateMachine
  options: FullOptions
  effects: Pick<Effects, 'takings' | 'deliveries' | 'lines'>
}

/** `Snapshots` decides when to take one, to whom to send it, and which to accept (duties 8 to 10 of `raft.ts`). */
export class Snapshots {
  readonly #needs: SnapshotNeeds
  /** The index of the newest local snapshot. */
  #index: number
  /** The size of the entries applied since that snapshot. */
  #bytesSince = 0
  /** The size of the newest snapshot; 0 while it is unknown. */
  #snapshotBytes = 0
  #isTaking = false
  #notBeforeMs = 0
  /** Members that wait for a snapshot made after they were added. */
  readonly #unsent = new Set<MemberId>()
  /** Another member's snapshot is arriving, or has arrived and is not installed yet. */
  #isReceiving = false
  #incoming: Incoming | undefined

  /** @param index of the snapshot that the member started from */
  constructor(needs: SnapshotNeeds, index: number) {
    this.#needs = needs
    this.#index = index
  }

  /** Entries of so many bytes were applied. */
  applied(bytes: number): void {
    this.#bytesSince += bytes
  }

  /** `consider` takes a snapshot if enough was applied since the last one. */
  consider(): void {
    const { raft, options } = this.#needs
    const bytesMax = Math.max(options.snapshotBytes, this.#snapshotBytes * GROWTH_PART)
    if (raft.appliedIndex - this.#index >= options.snapshotCount || this.#bytesSince >= bytesMax) this.take()
  }

  /** `take` starts a snapshot of the applied state, and returns whether one is in progress. */
  take(): boolean {
    if (this.#isTaking) return true
    const { moment, raft, machine, effects } = this.#needs
    const index = raft.appliedIndex
    if (index <= this.#index || moment.nowMs < this.#notBeforeMs) return false
    this.#isTaking = true
    const { voters, learners } = raft.configuration
    const meta: SnapshotMeta = {
      term: raft.termOf(index),
      index,
      configuration: { voters: [...voters], learners: [...learners] },
    }
    effects.takings.push({ meta, writer: machine.save(), bytesBefore: this.#bytesSince })
    return true
  }

  /** The snapshot is on disk, or there was no room, or a leader's has overtaken it. */
  taken({ meta, writer, bytesBefore }: Taking, saved: boolean): void {
    const { moment, raft } = this.#needs
    this.#isTaking = false
    if (saved) {
      this.#snapshotBytes = writer.bytes
      this.#bytesSince -= bytesBefore
      if (meta.index > this.#index) this.#forget(meta)
    } else {
      this.#notBeforeMs = moment.nowMs + RETRY_MS
    }
    for (const id of this.#unsent) raft.snapshotSent(id, false)
    this.#unsent.clear()
  }

  /** `#forget` compacts the log, which no longer needs all entries that the snapshot covers. */
  #forget(meta: SnapshotMeta): void {
    const { raft, options } = this.#needs
    this.#index = meta.index
    raft.snapshotTaken({ meta, data: NOTHING })
    const keptBytes = Math.max(options.snapshotCatchUpBytes, this.#snapshotBytes * KEPT_PART)
    const surplus = Math.min(meta.index, raft.endOfSurplus(keptBytes))
    const upTo = Math.max(meta.index - options.snapshotCatchUp, surplus)
    if (upTo < raft.firstIndex) return
    raft.compact(upTo)
    options.probe?.compacted(upTo)
  }

  /** `send` delivers the stored snapshot, unless the recipient was added after it was taken. */
  send(message: Message): void {
    const { raft, effects } = this.#needs
    const { to } = message
    if (isFor(to, message.snapshot!.meta)) effects.deliveries.push(message)
    else if (this.take()) this.#unsent.add(to)
    else raft.snapshotSent(to, false)
  }

  /** Takes the chunks of a snapshot that another member sends. */
  offered(message: Message, meta: SnapshotMeta): SnapshotSink | undefined {
    const { raft } = this.#needs
    if (meta.index <= raft.committedIndex) {
      // The snapshot is not needed. The core answers the leader with its commit index.
      raft.step({ ...message, snapshot: { meta, data: NOTHING } })
      return undefined
    }
    if (this.#isReceiving) return undefined
    this.#isReceiving = true
    const reader = new ContentsReader()
    const chunks: Uint8Array[] = []
    let bytes = 0
    let isBad = false
    return {
      chunk: data => {
        bytes += data.length
        if (bytes > SNAPSHOT_BYTES_MAX) isBad = true
        if (isBad) return
        const chunk = data.slice()
        chunks.push(chunk)
        isBad = !attempt(() => reader.push(chunk))
      },
      done: answer => {
        let contents: Contents | undefined
        if (!isBad) attempt(() => (contents = reader.finish()))
        if (contents !== undefined) {
          this.#received(message, { meta, chunks, contents, answer })
          return
        }
        this.#isReceiving = false
        this.#needs.effects.lines.push(`a snapshot of ${meta.index} from ${message.from} cannot be read`)
        answer(false)
      },
      failed: () => {
        this.#isReceiving = false
      },
    }
  }

  /** `#received` lets the core decide whether to install the snapshot. If so, the next `Ready` has it. */
  #received(message: Message, incoming: Incoming): void {
    const { raft } = this.#needs
    const { meta } = incoming
    const isOld = raft.committedIndex >= meta.index
    const before = raft.firstIndex
    raft.step({ ...message, snapshot: { meta, data: NOTHING } })
    const isInstalled = !isOld && raft.firstIndex === meta.index + 1 && before !== raft.firstIndex
    if (isInstalled) {
      this.#incoming = incoming
      return
    }
    this.#isReceiving = false
    incoming.answer(false)
  }

  /** The snapshot that the core gives out to be installed. */
  claim(meta: SnapshotMeta): Incoming {
    const incoming = this.#incoming
    if (incoming === undefined || incoming.meta.index !== meta.index)
      throw new Error(`the core installs a snapshot of ${meta.index} that never arrived`)
    this.#incoming = undefined
    this.#isReceiving = false
    this.#index = meta.index
    this.#bytesSince = 0
    this.#snapshotBytes = incoming.chunks.reduce((bytes, chunk) => bytes + chunk.length, 0)
    return incoming
  }
}

function isFor(id: MemberId, { configuration }: SnapshotMeta): boolean {
  return configuration.voters.includes(id) || configuration.learners.includes(id)
}

function attempt(act: () => void): boolean {
  try {
    act()
    return true
  } catch {
    return false
  }
}
