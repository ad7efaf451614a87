import { chmod, lchown, lstat } from 'node:fs/promises'
import type { Ownership } from '#lib/apps/revision.ts'
import { runTool } from '#lib/host/run.ts'
import { ownershipFor, type User } from '../owners.ts'
import { NO_DEADLINE } from './unpack.ts'

/**
 * `handOver` gives new data to those who write it. A second call does nothing more.
 *
 * @param wanted the client's, for data that starts empty. A copy has brought its own
 */
export async function handOver(
  path: string,
  wanted: Ownership | undefined,
  writers: readonly User[],
): Promise<void> {
  const stats = await lstat(path)
  if (stats.isSymbolicLink()) return
  const found = { uid: stats.uid, gid: stats.gid, mode: stats.mode & 0o7777 }
  const { uid, gid, mode } = ownershipFor(wanted ?? found, writers)
  // Only root can, and tests are none.
  if (process.getuid?.() === 0 && (uid !== found.uid || gid !== found.gid)) {
    // It follows no link, and changes the top last, so an interrupted call is repeated.
    if (stats.isDirectory()) await runTool('chown', ['-R', '-P', '--', `+${uid}:+${gid}`, path], NO_DEADLINE)
    else await lchown(path, uid, gid)
  }
  if (mode !== found.mode) await chmod(path, mode)
}
