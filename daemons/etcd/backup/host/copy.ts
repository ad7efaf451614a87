import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { nodeDisk } from '../../host/disk.ts'
import { stampsIn } from '../../host/stamps.ts'
import type { DiskError } from '../../member/env.ts'
import { nodeEnv } from '../../member/host/env.ts'
import { type DataFolders, type MemberState, readState, SEGMENTS_UNREADABLE, writeState } from '../state.ts'
import { liveDisk } from './live-disk.ts'
import { answerOf, writeTarget } from './target.ts'

/** A running member may remove snapshots and segments while they are read, so reading is tried this many times. */
const TRIES_MAX = 5
const ID_BYTES = 8

/** `BackupPlan` holds the folders from the flags of `etcdctl backup`; '' for a flag that is not given. */
export interface BackupPlan {
  dataDir: string
  walDir: string
  backupDir: string
  backupWalDir: string
}

export interface BackupReport {
  /** The index of the last log entry in the backup. */
  index: number
  member: string
  cluster: string
}

/**
 * `backUpData` copies a member's data into a data directory from which a new cluster of one begins,
 * under new ids. The member may run meanwhile: the copy has all that was acknowledged before
 * it began.
 *
 * @param note a line for the operator about what is damaged
 * @throws UserError that names the folder; no partial copy that etcd could start from is left at the destination
 */
export async function backUpData(plan: BackupPlan, note: (line: string) => void): Promise<BackupReport> {
  const source = join(plan.dataDir, 'member')
  const wal = plan.walDir || join(source, 'wal')
  await refuseForeignLog(source, wal)
  const state = await readAll({ wal, snap: join(source, 'snap') }, note)
  const identity = { member: randomId(), cluster: randomId() }
  const target = {
    dataDir: plan.backupDir,
    walDir: plan.backupWalDir,
    what: 'the backup',
    flag: '--backup-dir',
    walFlag: '--backup-wal-dir',
  }
  try {
    const env = nodeEnv(nodeDisk())
    await writeTarget(target, folders =>
      answerOf<void>(done => writeState(env.disk, folders, identity, state, done, env)),
    )
  } finally {
    state.machine.v3.store.close(() => {})
  }
  return { index: state.last.index, member: identity.member, cluster: identity.cluster }
}

/** A backup of another log would look whole. `readAll` reports folders that are missing or unreadable. */
async function refuseForeignLog(member: string, wal: string): Promise<void> {
  const [ofData, ofLog] = await Promise.all(
    [member, wal].map(folder => stampsIn(folder).catch(() => undefined)),
  )
  const stamp = ofData?.[0]
  if (stamp === undefined || ofLog === undefined || ofLog.includes(stamp) || (await lacksLog(wal))) return
  throw new UserError(
    `the log in ${wal} does not belong to the data in ${member} (it lacks the file ${stamp})`,
    'correct --wal-dir',
  )
}

async function readAll(folders: DataFolders, note: (line: string) => void): Promise<MemberState> {
  for (let tries = 1; ; tries++) {
    try {
      const env = nodeEnv(liveDisk())
      return await answerOf<MemberState>(done => readState(env.disk, folders, note, done, env))
    } catch (error) {
      const { code, message } = error as DiskError
      if (await lacksLog(folders.wal)) throw new UserError(`there is no log of a member in ${folders.wal}`)
      const isMoving = code === 'ENOENT' || code === 'EMARK' || code === SEGMENTS_UNREADABLE
      if (!isMoving || tries >= TRIES_MAX) throw new UserError(`cannot read ${folders.wal}: ${message}`)
    }
  }
}

/** A folder that cannot be read may hold a log, so the caller reports the error of reading. */
function lacksLog(folder: string): Promise<boolean> {
  return namesIn(folder).then(
    names => !names.some(name => name.endsWith('.wal')),
    () => false,
  )
}

/** `randomId` never returns 0, which means "no member". */
function randomId(): string {
  return (randomBytes(ID_BYTES).readBigUInt64BE() || 1n).toString(16)
}
