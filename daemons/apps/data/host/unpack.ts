import {
  chmod,
  lchown,
  link,
  lstat,
  lutimes,
  mkdir,
  open,
  readdir,
  rename,
  rm,
  symlink,
} from 'node:fs/promises'
import { dirname } from 'node:path'
import { bytewise, type Item } from '#lib/apps/archive/item.ts'
import { checkArchive } from '#lib/apps/archive/read.ts'
import { errorCode, UserError } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'

/** Data is unpacked under its name with this suffix, so that its own name never holds a part of it. */
export const STAGED = '.orlop-new'

/** Flushing or handing over data takes as long as the data is large, so no deadline ends it. */
export const NO_DEADLINE = { timeoutMs: 0 }

/** `holdsAnything` tells whether a path is anything but absent, an empty folder or an empty file. */
export async function holdsAnything(path: string): Promise<boolean> {
  const stats = await unlessAbsent(lstat(path))
  if (stats === undefined) return false
  return stats.isDirectory() ? (await readdir(path)).length > 0 : !stats.isFile() || stats.size > 0
}

/**
 * `stage` unpacks an archive beside its destinations, durably, or leaves nothing.
 *
 * @param paths the destination of each key of the archive that is wanted
 */
export async function stage(
  bytes: AsyncIterable<Uint8Array>,
  paths: ReadonlyMap<string, string>,
): Promise<void> {
  const staged = [...paths.values()].map(path => path + STAGED)
  const discard = () => Promise.all(staged.map(path => rm(path, { recursive: true, force: true })))
  await discard()
  const folders: [Buffer, Item][] = []
  try {
    for (const path of staged) await mkdir(dirname(path), { recursive: true })
    await checkArchive(bytes, async (key, item, content) => {
      const root = paths.get(key)
      if (root === undefined) return
      const at = (path: string): Buffer =>
        Buffer.from(bytewise(root + STAGED) + (path === '' ? '' : `/${path}`), 'latin1')
      const path = at(item.path)
      if (item.type === 'link') return await link(at(item.target), path)
      if (item.type === 'directory') {
        folders.push([path, item])
        return await mkdir(path, 0o700)
      }
      if (item.type === 'symlink') await symlink(Buffer.from(item.target, 'latin1'), path)
      else {
        await using file = await open(path, 'wx', 0o600)
        await file.writeFile(content as never)
      }
      await setAttributes(path, item)
    })
    // Children come first: a folder may be read-only, and each new child changes its time.
    for (const [path, item] of folders.reverse()) await setAttributes(path, item)
    if (staged.length > 0) await runTool('sync', ['--file-system', '--', ...staged], NO_DEADLINE)
  } catch (error) {
    await discard()
    if (errorCode(error) !== 'EEXIST') throw error
    throw new UserError('the archive is refused: it has a path twice', 'export the data again')
  }
}

/** `place` gives staged data its name. It does nothing if that was done before. */
export async function place(path: string): Promise<void> {
  if ((await unlessAbsent(lstat(path + STAGED))) === undefined) {
    if ((await unlessAbsent(lstat(path))) !== undefined) return
    throw new UserError(`${path} was unpacked, and is missing`, 'mount its disk, and deploy again')
  }
  if (await holdsAnything(path)) throw new UserError(`${path} has got content meanwhile`, 'move it away')
  await rename(path + STAGED, path).catch(error => {
    if (errorCode(error) !== 'EBUSY') throw error
    throw new UserError(`${path} is a mount point`, 'let the service use a folder below it')
  })
  await syncDirectory(dirname(path))
}

async function setAttributes(path: Buffer, { type, uid, gid, mode, mtime }: Item): Promise<void> {
  // The owner comes first, because changing it clears the set-user-ID bit.
  if (process.getuid?.() === 0) await lchown(path, uid, gid)
  if (type !== 'symlink') await chmod(path, mode)
  await lutimes(path, mtime, mtime)
}
