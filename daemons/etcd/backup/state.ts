import { UserError } from '#lib/errors.ts'
import { type Contents, ContentsReader } from '../member/contents.ts'
import type { Answer, Disk, DiskError } from '../member/env.ts'
import { StateMachine } from '../member/machine.ts'
import { forgottenMembers, peersRecord } from '../member/roster.ts'
import type { ClusterMember } from '../member/service.ts'
import { segmentFolderOf } from '../member/v3/stores.ts'
import type { HostedStore } from '../mvcc/hosted.ts'
import { decodeChange, nextConfiguration } from '../raft/membership.ts'
import type { Configuration, Entry, MemberId, SnapshotMeta } from '../raft/types.ts'
import { SnapshotStore, type StoredSnapshot } from '../snap/store.ts'
import type { Contents as LogContents } from '../wal/history.ts'
import { createLog, NO_MARK, readLog } from '../wal/open.ts'
import { problem } from '../wal/problem.ts'
import type { Identity, Mark } from '../wal/record.ts'
import { type Clock, clockOf, copyStore, openOffline } from './segments.ts'

/** The segments of v3 are beside `snap`. */
export interface DataFolders {
  wal: string
  snap: string
}

/** `MemberState` holds a member's whole state, up to the last entry of its log. */
export interface MemberState {
  /** The member and cluster that the state belongs to. */
  identity: Identity
  /** Its v3 store has files open until it is closed. */
  machine: StateMachine
  /** The last entry that it holds. */
  last: Mark
}

/** The segments of a snapshot are damaged, or a running member has replaced the snapshot and removed them meanwhile. */
export const SEGMENTS_UNREADABLE = 'ESEGMENTS'

/** As in the original, the new member has this address until it is given its own. */
const PEER_URLS = ['http://localhost:2380']
const NOBODY: Configuration = { voters: [], learners: [] }

/**
 * `readState` reads a member's data without changing it: the newest snapshot marked in the log, and all later entries.
 * Like `--force-new-cluster`, it includes entries not known to be committed: acknowledged writes are among them, and
 * the others may have taken effect.
 *
 * @param disk must not rename or remove anything (`host/live-disk.ts`)
 * @param note a line for the operator
 * @param done answers ENOENT when there is no log, or the error from reading the log or a snapshot
 */
export function readState(
  disk: Disk,
  folders: DataFolders,
  note: (line: string) => void,
  done: Answer<MemberState>,
  clock: Clock = clockOf(disk),
): void {
  const snapshots = new SnapshotStore(disk, folders.snap, { note })
  const fail = (error: DiskError): void => done(error, undefined as never)
  const load = (stored: StoredSnapshot | undefined, log: LogContents): void =>
    readContents(stored, (error, contents) => {
      if (error !== undefined) return fail(error)
      const folder = segmentFolderOf(folders.snap)
      // A store that fails later also throws from `apply`, or answers its export with the error.
      const options = { folder, note, isReadOnly: true, manifest: contents?.v3?.manifest, failed: () => {} }
      openOffline({ ...clock, disk }, options, (error, store) => {
        if (error === undefined) replay(store, { meta: stored?.meta, contents }, log, done)
        else fail(problem(SEGMENTS_UNREADABLE, error.message))
      })
    })
  const readAfter = (before: number): void => {
    snapshots.newest(before, (error, stored) => {
      if (error !== undefined && error.code !== 'ENOENT') return fail(error)
      readLog(disk, folders.wal, stored?.meta ?? NO_MARK, (error, log) => {
        if (error?.code === 'EMARK' && stored !== undefined) return readAfter(stored.meta.index)
        if (error !== undefined) return fail(error)
        if (log.torn !== undefined)
          note(`${log.torn.path}: ${log.torn.bytes} bytes of an incomplete write at its end are ignored`)
        load(stored, log)
      })
    })
  }
  readAfter(Number.MAX_SAFE_INTEGER)
}

function readContents(stored: StoredSnapshot | undefined, done: Answer<Contents | undefined>): void {
  if (stored === undefined) {
    done(undefined, undefined)
    return
  }
  const reader = new ContentsReader()
  let refusal: DiskError | undefined
  const attempt = <T>(act: () => T): T | undefined => {
    try {
      return refusal === undefined ? act() : undefined
    } catch (error) {
      refusal = problem('ECORRUPT', `${stored.path}: ${(error as Error).message}`)
      return undefined
    }
  }
  stored.read(
    chunk => attempt(() => reader.push(chunk)),
    error => {
      const contents = error === undefined ? attempt(() => reader.finish()) : undefined
      done(error ?? refusal, contents)
    },
  )
}

/** `replay` builds the state of a snapshot and the log after it, on a store that has opened the snapshot's manifest. */
function replay(
  store: HostedStore,
  snapshot: { meta: SnapshotMeta | undefined; contents: Contents | undefined },
  log: LogContents,
  done: Answer<MemberState>,
): void {
  const { meta, contents } = snapshot
  const machine = new StateMachine(store)
  let last: Mark
  try {
    if (contents !== undefined) machine.restore(contents)
    last = applyAll(machine, meta?.configuration ?? NOBODY, meta ?? NO_MARK, log.entries)
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    store.close(() => done(problem('ECORRUPT', error.message), undefined as never))
    return
  }
  done(undefined, { identity: log.identity, machine, last })
}

function applyAll(machine: StateMachine, start: Configuration, from: Mark, entries: readonly Entry[]): Mark {
  let configuration = start
  let last: Mark = { term: from.term, index: from.index }
  for (const entry of entries) {
    if (entry.type === 'config') {
      machine.applyChange(entry, decodeChange(entry.data), change => {
        const next = nextConfiguration(configuration, change)
        if (typeof next === 'string') return next
        configuration = next
        return undefined
      })
    } else if (entry.data.length > 0) {
      machine.apply(entry)
    }
    last = { term: entry.term, index: entry.index }
  }
  return last
}

/**
 * `writeState` writes a state as the only member of a new cluster, so that nobody mistakes it for the old member.
 *
 * @param folders must not exist or be empty
 */
export function writeState(
  disk: Disk,
  folders: DataFolders,
  identity: Identity,
  { machine, last }: MemberState,
  done: Answer,
  clock: Clock = clockOf(disk),
): void {
  alone(machine, identity.member)
  const capture = machine.v3.capture()
  const write = (manifest: Uint8Array | undefined): void => {
    const chunks = machine.save(capture && { ...capture.part, manifest })
    writeFounded(disk, folders, { identity, last, voters: [identity.member] }, chunks, done)
  }
  const frozen = capture?.frozen
  if (frozen === undefined) {
    write(undefined)
    return
  }
  const options = { folder: segmentFolderOf(folders.snap), note: () => {}, failed: () => {} }
  openOffline({ ...clock, disk }, options, (error, store) => {
    if (error !== undefined) return done(error)
    copyStore(frozen, store, (error, manifest) =>
      store.close(() => (error === undefined ? write(manifest) : done(error))),
    )
  })
}

/** `writeFounded` writes the snapshot and the empty log with which a member of a new cluster starts. */
export function writeFounded(
  disk: Disk,
  folders: DataFolders,
  { identity, last, voters }: { identity: Identity; last: Mark; voters: MemberId[] },
  chunks: Iterator<Uint8Array>,
  done: Answer,
): void {
  const meta: SnapshotMeta = {
    term: Math.max(last.term, 1),
    index: Math.max(last.index, 1),
    configuration: { voters, learners: [] },
  }
  const snapshots = new SnapshotStore(disk, folders.snap)
  snapshots.open(error => {
    if (error !== undefined) return done(error)
    snapshots.save(meta, chunks, error => {
      if (error !== undefined) return done(error)
      createLog(disk, folders.wal, identity, { segmentBytesFirst: SEGMENT_BYTES }, (error, log) => {
        if (error !== undefined) return done(error)
        const hardState = { term: meta.term, vote: '', commit: meta.index } as const
        let failure: DiskError | undefined
        const wrote = (error: DiskError | undefined): void => {
          failure ??= error
        }
        // Refused appends do not call back.
        wrote(log.mark({ term: meta.term, index: meta.index }, wrote))
        wrote(log.append(hardState, [], wrote))
        log.close(error => done(failure ?? error))
      })
    })
  })
}

/**
 * `isFreshBackup` tells whether a member runs on a backup and still has the placeholder for its address.
 *
 * @param origin the record of its first start, which a backup lacks
 */
export function isFreshBackup(origin: object | undefined, members: readonly ClusterMember[]): boolean {
  return origin === undefined && members.length === 1 && members[0]!.peerUrls.join() === PEER_URLS.join()
}

/** The backup's log will be short; the member makes longer segments as it needs them. */
const SEGMENT_BYTES = 64 * 1024

function alone(machine: StateMachine, id: MemberId): void {
  machine.v3.forgetAlarms()
  machine.store.apply(forgottenMembers())
  machine.store.apply(peersRecord(id, PEER_URLS, true))
}
