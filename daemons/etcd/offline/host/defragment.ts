import { stat } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { answerOf } from '../../backup/host/target.ts'
import { DataFolder } from '../../cluster/host/data.ts'
import { checkPair } from '../../cluster/host/pairing.ts'
import type { DiskError } from '../../env.ts'
import { nodeDisk } from '../../host/disk.ts'
import { acquireLock } from '../../host/lock.ts'
import { nodeEnv } from '../../member/host/env.ts'
import { type Member, startMember } from '../../member/member.ts'
import type { Network } from '../../member/network.ts'
import { hasLog } from '../../wal/open.ts'

const NOWHERE: Network = {
  send: () => {},
  sendSnapshot: (_message, _chunks, done) => done(false),
  setPeers: () => {},
  statistics: () => [],
}

/**
 * `defragmentData` gives back the room that compactions have freed in the data directory of a stopped member. It runs
 * the member's own code without a network and without elections, so a crash meanwhile is as harmless as any other.
 *
 * @param walDir '' if the log is in the data directory
 * @throws UserError for a directory that is in use, damaged, or another user's
 */
export async function defragmentData(
  dataDir: string,
  walDir: string,
): Promise<{ bytesBefore: number; bytesAfter: number }> {
  const data = new DataFolder(dataDir, walDir)
  const refusal = (why: string, hint?: string): UserError =>
    new UserError(`cannot defragment ${dataDir}: ${why}`, hint)
  const { uid } = await stat(dataDir)
  // New segments of another user would keep the member from starting.
  if (uid !== process.getuid!())
    throw refusal('it belongs to another user', `run this with sudo -u '#${uid}'`)
  const isMember = await answerOf<boolean>(done => hasLog(nodeDisk(), data.walFolder, done))
  if (!isMember) throw refusal(`there is no log of a member in ${data.walFolder}`)
  const lock = acquireLock(data.lockPath)
  try {
    await checkPair(data)
    const { promise: failure, reject } = Promise.withResolvers<never>()
    const member = await startOffline(data, why => reject(refusal(why)))
    const { store } = member.v3
    // A long log, or one with a large delete, takes several turns, and its last compaction counts.
    await Promise.race([failure, new Promise(done => member.v3.whenApplied(member.committedIndex, done))])
    const bytesBefore = store.sizeBytes
    const defragmented = new Promise<Status | undefined>(done =>
      store.whenCompacted(() => member.v3.defragment(done)),
    )
    const status = await Promise.race([failure, defragmented])
    const bytesAfter = store.sizeBytes
    await new Promise<void>(done => member.stop(done))
    if (status !== undefined) throw refusal(status.message)
    return { bytesBefore, bytesAfter }
  } catch (error) {
    throw error instanceof Error ? error : refusal((error as DiskError).message)
  } finally {
    lock.release()
  }
}

function startOffline({ walFolder, snapFolder }: DataFolder, failed: (why: string) => void): Promise<Member> {
  // The log has the real ids.
  const who = { id: '0', clusterId: '0', name: '', founders: [], clientUrls: [] }
  const options = { ...who, walFolder, snapFolder, isOffline: true, log: () => {} }
  return new Promise((done, fail) =>
    startMember(
      { ...options, onExit: (_reason, message) => failed(message) },
      nodeEnv(nodeDisk()),
      () => NOWHERE,
      (error, member) => (member === undefined ? fail(error) : done(member)),
    ),
  )
}
