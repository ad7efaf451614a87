import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { Status } from '#lib/grpc/status.ts'
import type { DiskError } from '../../env.ts'
import { nodeDisk } from '../../host/disk.ts'
import { nodeEnv } from '../../member/host/env.ts'
import { StateMachine } from '../../member/machine.ts'
import type { Founder } from '../../member/recovery.ts'
import { forgottenMembers, forgottenRemovals, peersRecord } from '../../member/roster.ts'
import { segmentFolderOf } from '../../member/v3/stores.ts'
import type { HostedStore } from '../../mvcc/hosted.ts'
import type { StoreHash } from '../../mvcc/view.ts'
import type { MemberId } from '../../raft/types.ts'
import type { Mark } from '../../wal/record.ts'
import { openOffline } from '../segments.ts'
import { writeFounded } from '../state.ts'
import { type ExportSource, loadExport } from './export-reader.ts'
import { answerOf, writeTarget } from './target.ts'

export interface RestorePlan {
  dataDir: string
  /** '' keeps the log in the data directory. */
  walDir: string
  /** The new member and its cluster, as at a bootstrap. Every founder restores the same snapshot. */
  origin: { id: MemberId; clusterId: string; founders: readonly Founder[] }
  /** The revision is raised by this much, so that clients never see it go back. */
  bumpRevision?: number
  /** All revisions before the raised one count as compacted, so that watchers list again. */
  markCompacted?: boolean
}

export interface SnapshotStatus extends StoreHash {
  /** `revision` is that of the hash. The keys are those of v3 at the newest revision. */
  newestRevision: number
  keys: number
  sizeBytes: number
}

/**
 * `restoreSnapshot` makes a data directory from the stream of `V3Service.exportSnapshot`, and returns its revision.
 *
 * @throws UserError for a damaged snapshot or a folder that cannot be written; nothing half-written is left
 */
export function restoreSnapshot(source: ExportSource, plan: RestorePlan): Promise<number> {
  return restoreWith(plan, machine => loadExport(source, machine))
}

/**
 * `restoreWith` is `restoreSnapshot` for any source.
 *
 * @param load fills an empty state machine, and returns the term and index at which the new log begins
 */
export function restoreWith(
  plan: RestorePlan,
  load: (machine: StateMachine) => Promise<Mark>,
): Promise<number> {
  const { dataDir, walDir, origin, bumpRevision = 0, markCompacted = false } = plan
  return writeTarget({ dataDir, walDir, what: 'the restored data', flag: '--data-dir' }, folders =>
    withStore(segmentFolderOf(folders.snap), async store => {
      const machine = new StateMachine(store)
      const last = await load(machine)
      if (!Number.isSafeInteger(store.revision + bumpRevision))
        throw new UserError(`revision ${store.revision} would pass 2^53: give a smaller --bump-revision`)
      if (bumpRevision > 0 || markCompacted) store.bump(bumpRevision, markCompacted)
      machine.v3.isUsed ||= !store.isPristine || !machine.v3.users.isPristine
      machine.v3.forgetAlarms()
      // The same URLs and token give the same ids again, which the old cluster may have removed.
      for (const record of [forgottenMembers(), forgottenRemovals()]) machine.store.apply(record)
      for (const { id, peerUrls } of origin.founders) machine.store.apply(peersRecord(id, peerUrls, true))
      const capture = machine.v3.capture()
      const frozen = capture?.frozen
      if (frozen !== undefined) await answerOf<void>(done => frozen.sync(done))
      const identity = { member: origin.id, cluster: origin.clusterId }
      const founded = { identity, last, voters: origin.founders.map(({ id }) => id) }
      await answerOf<void>(done =>
        writeFounded(nodeDisk(), folders, founded, machine.save(capture?.part), done),
      )
      return store.revision
    }),
  )
}

/**
 * `snapshotStatus` checks a whole export, and says what it holds.
 *
 * @param options.scratch a folder with room for the segments, which are unpacked below it and removed again
 * @param options.revision the hash is that of this revision; by default of the newest
 * @throws UserError for a damaged snapshot
 */
export async function snapshotStatus(
  source: ExportSource,
  options: { scratch?: string; revision?: number } = {},
): Promise<SnapshotStatus> {
  const { scratch = tmpdir(), revision = 0 } = options
  const folder = await mkdtemp(join(scratch, 'etcd-snapshot-'))
  try {
    return await withStore(join(folder, 'v3'), async store => {
      const { sizeBytes } = await loadExport(source, new StateMachine(store))
      const hash = await new Promise<StoreHash | Status>(done => store.hash(revision, done))
      if (hash instanceof Status) throw new UserError(hash.message)
      return { ...hash, newestRevision: store.revision, keys: store.statistics.keys, sizeBytes }
    })
  } catch (error) {
    if (error instanceof Error) throw error
    throw new UserError(`cannot unpack ${source.name} in ${scratch}: ${(error as DiskError).message}`)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** `withStore` runs `use` on an empty store in a folder, and rejects as soon as the store fails. */
async function withStore<T>(folder: string, use: (store: HostedStore) => Promise<T>): Promise<T> {
  const { promise: failure, reject: failed } = Promise.withResolvers<never>()
  const options = { folder, note: () => {}, failed }
  const store = await answerOf<HostedStore>(done => openOffline(nodeEnv(nodeDisk()), options, done))
  try {
    return await Promise.race([failure, use(store)])
  } finally {
    await new Promise<void>(done => store.close(done))
  }
}
