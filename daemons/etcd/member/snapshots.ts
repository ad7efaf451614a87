import type { Frozen } from '../mvcc/hosted.ts'
import type { Message } from '../raft/message.ts'
import type { Raft } from '../raft/raft.ts'
import type { MemberId, SnapshotMeta } from '../raft/types.ts'
import { type Contents, ContentsReader, chunksOfV3 } from './contents.ts'
import type { Effects, Incoming, Moment, Taking } from './effects.ts'
import type { StateMachine } from './machine.ts'
import type { SnapshotSink } from './network.ts'
import type { FullOptions } from './options.ts'
import { predatesV3 } from './versions.ts'

/** Longest snapshot that is taken from another member, without its segments; it is held in memory until it is on disk. */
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
/**
 * A snapshot does not copy the v3 store, so it is cheap, and the log may grow to only this part of `snapshotBytes`. A
 * large store is dear to send to a follower that has missed the log, so the log grows with it, by `KEPT_PART`.
 */
const V3_GROWTH_PART = 1 / 4
/**
 * Segments may take minutes to send. The log is kept for their receiver while it needs no more memory than so many
 * times `snapshotCatchUpBytes`, or this part of the store.
 */
const RECEIVER_TIMES = 8
const RECEIVER_PART = 1 / 8
/** The objects of an entry in memory need about this much beyond `entryBytes`. */
const ENTRY_OBJECT_BYTES = 160

const NOTHING = new Uint8Array(0)

export interface SnapshotNeeds {
  moment: Pick<Moment, 'nowMs'> & Partial<Pick<Moment, 'peers'>>
  raft: Raft
  machine: StateMachine
  options: FullOptions
  effects: Pick<Effects, 'takings' | 'deliveries' | 'lines'>
}

/** An `IncomingSink` also takes the v3 store that the host has imported from the segments. */
export interface IncomingSink extends SnapshotSink {
  done(answer: (accepted: boolean) => void, imported?: Frozen): void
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
  /** The callers of `replaceAll` that wait for the next snapshot, and for the one in progress. */
  readonly #replacing: Record<'next' | 'now', ((isSaved: boolean) => void)[]> = { next: [], now: [] }
  /** Members that wait for a snapshot made after they were added. */
  readonly #unsent = new Set<MemberId>()
  /** The index of the last snapshot that was sent to each member, until it has caught up. */
  readonly #sent = new Map<MemberId, number>()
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

  /** `consider` takes a snapshot if enough was applied since the last one, or if that one pins freed segments. */
  consider(): void {
    const { raft, options } = this.#needs
    const count = raft.appliedIndex - this.#index
    if (count >= options.snapshotCount || this.#isLogLarge(count) || this.#mustReplace) this.take()
  }

  #isLogLarge(count: number): boolean {
    const { options, machine } = this.#needs
    const { snapshotBytes } = options
    if (this.#bytesSince < this.#snapshotBytes * GROWTH_PART) return false
    if (this.#bytesSince >= snapshotBytes) return true
    if (!machine.v3.isUsed) return false
    const memoryBytes = this.#bytesSince + count * ENTRY_OBJECT_BYTES
    return (
      memoryBytes >= snapshotBytes * V3_GROWTH_PART &&
      memoryBytes >= Math.min(snapshotBytes, machine.v3.store.sizeBytes * KEPT_PART)
    )
  }

  /** `replaceAll` takes a snapshot even without new entries, and removes all older ones. */
  replaceAll(done: (isSaved: boolean) => void): void {
    this.#replacing.next.push(done)
  }

  /** `end` fails the callers of `replaceAll`. */
  end(): void {
    const { next, now } = this.#replacing
    for (const done of [...now.splice(0), ...next.splice(0)]) done(false)
  }

  get #mustReplace(): boolean {
    return this.#replacing.next.length > 0 || this.#needs.machine.v3.store.wantsSnapshot
  }

  /** `take` starts a snapshot of the applied state, and returns whether one is in progress. */
  take(): boolean {
    if (this.#isTaking) return true
    const { moment, raft, machine, effects } = this.#needs
    const index = raft.appliedIndex
    const replacesOlder = this.#mustReplace
    // Raft counts a leader's snapshot as applied before the state has been replaced.
    if (this.#incoming !== undefined || moment.nowMs < this.#notBeforeMs) return false
    if (machine.isSaving || (index <= this.#index && !replacesOlder)) return false
    this.#replacing.now = this.#replacing.next.splice(0)
    this.#isTaking = true
    const { voters, learners } = raft.configuration
    const meta: SnapshotMeta = {
      term: raft.termOf(index),
      index,
      configuration: { voters: [...voters], learners: [...learners] },
    }
    const capture = machine.v3.capture()
    const writer = machine.save(capture?.part)
    effects.takings.push({
      meta,
      writer,
      bytesBefore: this.#bytesSince,
      frozen: capture?.frozen,
      replacesOlder,
    })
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
    for (const done of this.#replacing.now.splice(0)) done(saved || meta.index < this.#index)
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
    const upTo = this.#spareReceivers(Math.max(meta.index - options.snapshotCatchUp, surplus))
    if (upTo < raft.firstIndex) return
    raft.compact(upTo)
    options.probe?.compacted(upTo)
  }

  /**
   * `#spareReceivers` lowers the index up to which the log is forgotten, for the members that are getting a snapshot or
   * the entries after it. They would otherwise need the next snapshot, and so on for as long as clients write.
   */
  #spareReceivers(upTo: number): number {
    const { raft, machine, options } = this.#needs
    const members = machine.v3.isUsed ? raft.members() : []
    const { sizeBytes } = machine.v3.store
    const bytesMax = Math.max(RECEIVER_TIMES * options.snapshotCatchUpBytes, RECEIVER_PART * sizeBytes)
    let lowest = upTo
    for (const [id, sent] of this.#sent) {
      const progress = members.find(member => member.id === id)
      const needed = Math.max(sent, progress?.match ?? 0)
      const dataBytesMax = bytesMax - (raft.lastIndex - needed) * ENTRY_OBJECT_BYTES
      const hasCaughtUp = (progress?.match ?? upTo) >= upTo && progress?.state !== 'snapshot'
      if (hasCaughtUp || needed < raft.endOfSurplus(dataBytesMax)) this.#sent.delete(id)
      else lowest = Math.min(lowest, needed)
    }
    return lowest
  }

  /** `send` delivers the stored snapshot, unless the recipient was added after it was taken, or cannot read it. */
  send(message: Message): void {
    const { raft, effects, machine, moment } = this.#needs
    const { to } = message
    const { meta } = message.snapshot!
    if (machine.v3.isUsed && predatesV3(moment.peers?.find(({ id }) => id === to)))
      raft.snapshotSent(to, false)
    else if (isFor(to, meta)) {
      this.#sent.set(to, meta.index)
      effects.deliveries.push(message)
    } else if (this.take()) this.#unsent.add(to)
    else raft.snapshotSent(to, false)
  }

  /** Takes the chunks of a snapshot that another member sends. The bytes of its segments go to `onSegments`. */
  offered(
    message: Message,
    meta: SnapshotMeta,
    onSegments?: (piece: Uint8Array) => void,
  ): IncomingSink | undefined {
    const { raft } = this.#needs
    if (meta.index <= raft.committedIndex) {
      // The snapshot is not needed. The core answers the leader with its commit index.
      raft.step({ ...message, snapshot: { meta, data: NOTHING } })
      return undefined
    }
    if (this.#isReceiving) return undefined
    this.#isReceiving = true
    const reader = new ContentsReader(onSegments)
    const chunks: Uint8Array[] = []
    let bytes = 0
    let isBad = false
    return {
      chunk: data => {
        if (reader.isAtSegments) return reader.push(data)
        bytes += data.length
        if (bytes > SNAPSHOT_BYTES_MAX) isBad = true
        if (isBad) return
        const chunk = data.slice()
        chunks.push(chunk)
        isBad = !attempt(() => reader.push(chunk))
      },
      done: (answer, imported) => {
        const contents = isBad ? undefined : finish(reader, imported)
        if (contents !== undefined) {
          const { v3 } = contents
          const own = v3 === undefined ? chunks : [...firstBytes(chunks, reader.v2Bytes), ...chunksOfV3(v3)]
          this.#received(message, { meta, chunks: own, contents, answer })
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

/** `finish` returns undefined for a snapshot that is not whole. Imported segments have other names than the sender's. */
function finish(reader: ContentsReader, imported: Frozen | undefined): Contents | undefined {
  let contents: Contents | undefined
  attempt(() => (contents = reader.finish()))
  if (contents === undefined || (contents.v3?.manifest === undefined) !== (imported === undefined))
    return undefined
  return imported === undefined
    ? contents
    : { ...contents, v3: { ...contents.v3!, manifest: imported.manifest }, imported }
}

function firstBytes(chunks: readonly Uint8Array[], length: number): Uint8Array[] {
  let left = length
  return chunks.map(chunk => {
    const kept = chunk.subarray(0, left)
    left -= kept.length
    return kept
  })
}

function attempt(act: () => void): boolean {
  try {
    act()
    return true
  } catch {
    return false
  }
}
