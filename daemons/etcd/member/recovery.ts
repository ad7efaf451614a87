import type { UserError } from '#lib/errors.ts'
import type { Frozen, HostedStore } from '../mvcc/hosted.ts'
import {
  decodeChange,
  encodeChange,
  foundingLog,
  type MembershipChange,
  nextConfiguration,
} from '../raft/membership.ts'
import type { Configuration, Entry, HardState, MemberId, SnapshotMeta } from '../raft/types.ts'
import { SnapshotStore, type StoredSnapshot } from '../snap/store.ts'
import type { Log } from '../wal/log.ts'
import type { LogOptions } from '../wal/log-options.ts'
import { createLog, hasLog, NO_MARK, openLog, type Repair } from '../wal/open.ts'
import { problem } from '../wal/problem.ts'
import { encodeContext } from './change.ts'
import { type Contents, ContentsReader } from './contents.ts'
import type { Answer, Disk, DiskError } from './env.ts'

export interface Recovered {
  id: MemberId
  clusterId: string
  log: Log
  snapshots: SnapshotStore
  hardState: HardState
  meta: SnapshotMeta | undefined
  /** The state in the snapshot that `meta` describes. */
  contents: Contents | undefined
  entries: readonly Entry[]
  /** The member had no earlier data. */
  isNew: boolean
  /** The v3 store, opened at the state of the snapshot, and the pin on that state. `startMember` adds both. */
  v3Store?: HostedStore
  frozen?: Frozen | undefined
}

export interface Founder {
  id: MemberId
  name: string
  peerUrls: readonly string[]
}

/** `RecoveryOptions` configures `recover`. An existing log supplies its own member and cluster ids. */
export interface RecoveryOptions {
  id: MemberId
  clusterId: string
  walFolder: string
  snapFolder: string
  snapshotsRetained: number
  /** All founding members in the same order everywhere; empty for one that joins. */
  founders: readonly Founder[]
  /** Makes this member the only one, keeping all its data. */
  forceNewCluster: boolean
  logOptions: LogOptions
  note: (line: string) => void
}

/** An index greater than that of any snapshot. */
const NEWEST = Number.MAX_SAFE_INTEGER

const NO_CONFIGURATION: Configuration = { voters: [], learners: [] }

/**
 * `recover` reads the newest snapshot and the log after it, or creates a log if there is none. It falls back to an
 * older snapshot if the newest is not marked in the log. It passes on ECORRUPT, EMARK and EVERSION from the log and
 * snapshots, and errors from the disk.
 */
export function recover(disk: Disk, options: RecoveryOptions, done: Answer<Recovered>): void {
  new Recovery(disk, options, done).start()
}

class Recovery {
  readonly #disk: Disk
  readonly #options: RecoveryOptions
  readonly #done: Answer<Recovered>
  readonly #snapshots: SnapshotStore

  constructor(disk: Disk, options: RecoveryOptions, done: Answer<Recovered>) {
    this.#disk = disk
    this.#options = options
    this.#done = done
    const { snapFolder, snapshotsRetained, note } = options
    this.#snapshots = new SnapshotStore(disk, snapFolder, {
      retained: snapshotsRetained,
      note,
    })
  }

  start(): void {
    const { walFolder } = this.#options
    this.#snapshots.open(
      this.#ok(() =>
        hasLog(
          this.#disk,
          walFolder,
          this.#ok(has => (has ? this.#openAfter(NEWEST) : this.#create())),
        ),
      ),
    )
  }

  #create(): void {
    const { walFolder, id, clusterId, logOptions } = this.#options
    const identity = { member: id, cluster: clusterId }
    createLog(
      this.#disk,
      walFolder,
      identity,
      logOptions,
      this.#ok(log => this.#found(log)),
    )
  }

  /** The log of a founder names all founders, durably, before anything else happens (duty 14 of `raft.ts`). */
  #found(log: Log): void {
    const { founders } = this.#options
    const hardState: HardState = { term: 0, vote: '', commit: 0 }
    if (founders.length === 0) {
      this.#finish({ log, hardState, meta: undefined, contents: undefined, entries: [], isNew: true })
      return
    }
    const founded = foundingLog(
      founders.map(({ id, peerUrls }) => ({
        member: id,
        context: encodeContext({ session: 0, sequence: 0, peerUrls }),
      })),
    )
    this.#append(log, founded.hardState, founded.entries, () =>
      this.#finish({ log, ...founded, meta: undefined, contents: undefined, isNew: true }),
    )
  }

  /** @param unmarked the newest snapshot that the log has no record of */
  #openAfter(before: number, unmarked?: StoredSnapshot): void {
    const { walFolder, logOptions } = this.#options
    this.#snapshots.newest(
      before,
      this.#ok(stored => {
        openLog(this.#disk, walFolder, stored?.meta ?? NO_MARK, logOptions, (error, opened) => {
          if (error?.code === 'EMARK' && stored !== undefined) {
            this.#openAfter(stored.meta.index, unmarked ?? stored)
            return
          }
          if (error !== undefined) {
            this.#done(error, undefined as never)
            return
          }
          this.#noteRepair(opened.repaired)
          const { log, hardState, entries } = opened
          const next = (): void => {
            // The previous start ended after it created the log but before it wrote the founders.
            if (stored === undefined && entries.length === 0 && hardState.term === 0) this.#found(log)
            else this.#load(stored, log, hardState, entries)
          }
          if (unmarked === undefined) {
            next()
            return
          }
          const index = stored?.meta.index ?? 0
          if (isLogOutdated(log.identity.member, index + entries.length, unmarked.meta)) {
            const line = `the log in ${walFolder} is older than ${unmarked.path}: put the current log there, or restore a backup`
            log.close(() => this.#done(problem('ESTALE', line), undefined as never))
            return
          }
          this.#options.note(
            `removing snapshots after index ${index}: a crash came before the log recorded them`,
          )
          this.#snapshots.removeBehind(index, this.#ok(next))
        })
      }),
    )
  }

  #load(stored: StoredSnapshot | undefined, log: Log, hardState: HardState, entries: readonly Entry[]): void {
    if (stored === undefined) {
      this.#force({ log, hardState, meta: undefined, contents: undefined, entries, isNew: false })
      return
    }
    const reader = new ContentsReader()
    let refusal: DiskError | undefined
    const attempt = (act: () => void): void => {
      try {
        if (refusal === undefined) act()
      } catch (error) {
        refusal = problem('ECORRUPT', `${stored.path}: ${(error as UserError).message}`)
      }
    }
    stored.read(
      chunk => attempt(() => reader.push(chunk)),
      this.#ok(() => {
        let contents: Contents | undefined
        attempt(() => {
          contents = reader.finish()
        })
        if (refusal !== undefined) this.#done(refusal, undefined as never)
        else this.#force({ log, hardState, meta: stored.meta, contents, entries, isNew: false })
      }),
    )
  }

  /** Removes all other members, by entries that this log commits by itself. */
  #force(found: Omit<Recovered, 'id' | 'clusterId' | 'snapshots'>): void {
    if (!this.#options.forceNewCluster) {
      this.#finish(found)
      return
    }
    const { log, entries, meta } = found
    const id = log.identity.member
    const changes = changesToAlone(id, configurationOf(meta, entries))
    const { term, vote } = found.hardState
    let index = entries.at(-1)?.index ?? meta?.index ?? 0
    const added = changes.map((change): Entry => {
      index += 1
      return { term: Math.max(term, 1), index, type: 'config', data: encodeChange(change) }
    })
    const hardState: HardState = { term: Math.max(term, 1), vote, commit: index }
    this.#append(log, hardState, added, () =>
      this.#finish({ ...found, hardState, entries: [...entries, ...added] }),
    )
  }

  #append(log: Log, hardState: HardState, entries: readonly Entry[], then: () => void): void {
    const refusal = log.append(hardState, entries, this.#ok(then))
    if (refusal !== undefined) this.#done(refusal, undefined as never)
  }

  #finish(found: Omit<Recovered, 'id' | 'clusterId' | 'snapshots'>): void {
    const { member, cluster } = found.log.identity
    this.#done(undefined, { ...found, id: member, clusterId: cluster, snapshots: this.#snapshots })
  }

  #noteRepair(repaired: Repair | undefined): void {
    if (repaired === undefined) return
    const { path, offset, bytes } = repaired
    this.#options.note(`log ${path}: cut off ${bytes} bytes at ${offset} that a crash left incomplete`)
  }

  #ok<T>(next: (value: T) => void): Answer<T> {
    return (error, value) => {
      if (error === undefined) next(value)
      else this.#done(error, undefined as never)
    }
  }
}

/**
 * `isLogOutdated` tells an old copy of the log from a crash. Only a leader's snapshot can be ahead of the log, and a sole
 * voter receives none. Nor could it get the data back from another member.
 */
function isLogOutdated(
  id: MemberId,
  lastIndex: number,
  { index, configuration: { voters } }: SnapshotMeta,
): boolean {
  return index > lastIndex && voters.length === 1 && voters[0] === id
}

/** `configurationOf` returns the membership after the last entry of the log, committed or not. */
export function configurationOf(meta: SnapshotMeta | undefined, entries: readonly Entry[]): Configuration {
  let configuration = meta?.configuration ?? NO_CONFIGURATION
  for (const entry of entries) {
    if (entry.type !== 'config') continue
    const next = nextConfiguration(configuration, decodeChange(entry.data))
    if (typeof next !== 'string') configuration = next
  }
  return configuration
}

/** The changes that leave only one voter. */
export function changesToAlone(id: MemberId, { voters, learners }: Configuration): MembershipChange[] {
  const context = encodeContext({ session: 0, sequence: 0, peerUrls: [] })
  const changes: MembershipChange[] = []
  if (learners.includes(id)) changes.push({ kind: 'promote', member: id, context })
  else if (!voters.includes(id)) changes.push({ kind: 'addVoter', member: id, context })
  for (const member of [...voters, ...learners])
    if (member !== id) changes.push({ kind: 'remove', member, context })
  return changes
}
