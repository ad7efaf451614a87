import { join, resolve } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { liveDisk } from '../../backup/host/live-disk.ts'
import { nodeDisk } from '../../host/disk.ts'
import { FIRST_START_FILE, stampsIn } from '../../host/stamps.ts'
import { segmentFolderOf } from '../../member/v3/stores.ts'
import type { MemberId } from '../../raft/types.ts'
import { SnapshotStore } from '../../snap/store.ts'
import { parseSegmentFile } from '../../wal/names.ts'
import { readOwner } from '../../wal/owner.ts'
import { judgePair, type Pairing } from '../pairing.ts'
import type { DataFolder } from './data.ts'

/** `checkPair` must precede any change to a member's folders. @throws UserError unless they belong together or are new */
export async function checkPair(data: DataFolder): Promise<void> {
  const pairing = await readPairing(data)
  if ('line' in pairing) throw new UserError(pairing.line, pairing.hint)
}

/** `readPairing` judges a data directory and its log, and changes neither. */
async function readPairing(data: DataFolder): Promise<Pairing> {
  const { path, walFolder, snapFolder } = data
  const member = join(path, 'member')
  const names = await namesIn(member)
  const segment = (await namesIn(walFolder)).findLast(name => parseSegmentFile(name) !== undefined)
  const state = [...(await namesIn(snapFolder)), ...(await namesIn(segmentFolderOf(snapFolder)))]
  const origin = await data.readOrigin()
  const [dataStamp] = await stampsIn(member)
  return judgePair({
    dataDir: path,
    walFolder,
    hasLog: segment !== undefined,
    isApart: resolve(walFolder) !== resolve(member, 'wal'),
    logOwner:
      segment === undefined
        ? undefined
        : await new Promise(done =>
            readOwner(nodeDisk({ isReadOnly: true }), join(walFolder, segment), done),
          ),
    dataOwner: origin && { member: origin.id, cluster: origin.clusterId },
    snapshotMembers:
      origin === undefined && dataStamp === undefined ? await membersIn(snapFolder) : undefined,
    hasState: state.some(name => /\.(snap|broken|seg)$/.test(name)),
    hasSnapFolder: names.includes('snap'),
    isFirstStart: names.includes(FIRST_START_FILE),
    hasPartialRestore: (await namesIn(path)).includes('member.partial'),
    dataStamp,
    logStamps: await stampsIn(walFolder),
  })
}

/** `membersIn` leaves errors to the start, which reads the same snapshot. */
function membersIn(snapFolder: string): Promise<MemberId[] | undefined> {
  return new Promise(done =>
    new SnapshotStore(liveDisk(), snapFolder).newest(Number.MAX_SAFE_INTEGER, (_error, stored) => {
      const members = stored?.meta.configuration
      done(members && [...members.voters, ...members.learners])
    }),
  )
}
