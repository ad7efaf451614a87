import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, readlink, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { namesIn, readIfThere } from '#lib/host/files.ts'
import { VERITY_BLOCK } from '../../slots/verity.ts'
import type { Extension } from '../document.ts'
import { refresh } from './refresh.ts'
import { run, tryRun } from './run.ts'

/** `MOUNTS` is where extensions are mounted, each by its root hash. */
const MOUNTS = '/run/orlop/extensions'
/** `NAMES` is where systemd-sysext looks for them, by their names. */
const NAMES = '/run/extensions'
const HASH_DIGITS = 16

/** The folder in which the content of an extension is, once it is attached. */
export function folderOf({ verity }: Extension): string {
  return join(MOUNTS, verity.rootHash.slice(0, HASH_DIGITS))
}

/** A removed extension keeps its devices while a process uses the old overlay, so its hash alone may be taken. */
function deviceOf(folder: string, loop: string): string {
  return `extension-${folder.slice(-HASH_DIGITS)}-${basename(loop)}`
}

async function loopOf(folder: string): Promise<string> {
  return (await readIfThere(`${folder}.loop`))?.toString() ?? ''
}

/** Tells whether an extension is mounted. */
export async function isAttached(extension: Extension): Promise<boolean> {
  return (await readFile('/proc/self/mountinfo', 'utf8')).includes(` ${folderOf(extension)} `)
}

/** Mounts an extension by dm-verity, so that each block is checked whenever it is read from the disk. */
export async function attach(extension: Extension, file: string): Promise<void> {
  const folder = folderOf(extension)
  if (await isAttached(extension)) return
  // Early in a boot nothing has made this device yet.
  if (!existsSync('/dev/loop-control')) await run('modprobe', 'loop')
  await mkdir(folder, { recursive: true })
  const { rootHash, salt, dataBlocks } = extension.verity
  const loop = (await run('losetup', '--find', '--show', '--read-only', file)).trim()
  await writeFile(`${folder}.loop`, loop)
  try {
    const size = dataBlocks * (VERITY_BLOCK / 512)
    const blocks = `${VERITY_BLOCK} ${VERITY_BLOCK} ${dataBlocks} ${dataBlocks}`
    const table = `0 ${size} verity 1 ${loop} ${loop} ${blocks} sha256 ${rootHash} ${salt}`
    const device = deviceOf(folder, loop)
    await run('dmsetup', 'create', device, '--readonly', '--table', table)
    await run('mount', '-t', 'erofs', '-o', 'ro,nodev', `/dev/mapper/${device}`, folder)
  } catch (error) {
    await detach(folder)
    throw error
  }
}

/** Unmounts lazily. Processes that still use the mount keep it until they exit. */
async function detach(folder: string): Promise<void> {
  await tryRun('umount', '--lazy', folder)
  const loop = await loopOf(folder)
  if (loop !== '') {
    await tryRun('dmsetup', 'remove', '--deferred', deviceOf(folder, loop))
    await tryRun('losetup', '--detach', loop)
  }
  await rm(`${folder}.loop`, { force: true })
  await rm(folder, { recursive: false, force: true }).catch(() => tryRun('rmdir', folder))
}

/** Makes /usr an overlay of the image and exactly these extensions, which must be attached. `settle` has to follow. */
export async function layOver(set: readonly Extension[]): Promise<void> {
  await mkdir(NAMES, { recursive: true })
  const wanted = new Map(set.map(extension => [extension.name, folderOf(extension)]))
  for (const name of await readdir(NAMES)) {
    const target = await readlink(join(NAMES, name)).catch(() => '') // Not a link, so not ours.
    if (target.startsWith(MOUNTS) && !wanted.has(name)) await rm(join(NAMES, name))
  }
  for (const [name, folder] of wanted) {
    await rm(join(NAMES, `.${name}`), { force: true })
    await symlink(folder, join(NAMES, `.${name}`))
    await rename(join(NAMES, `.${name}`), join(NAMES, name))
  }
  await refresh()
}

/** Detaches all that is not in the set. */
export async function tidyUp(set: readonly Extension[]): Promise<void> {
  const used = new Set(set.map(folderOf))
  for (const name of await namesIn(MOUNTS))
    if (!name.includes('.') && !used.has(join(MOUNTS, name))) await detach(join(MOUNTS, name))
}

/** `isCorrupted` tells whether the kernel has met a damaged block of an extension since it was attached. */
export async function isCorrupted(extension: Extension): Promise<boolean> {
  const folder = folderOf(extension)
  // Only root can ask.
  const status = await loopOf(folder)
    .then(loop => run('dmsetup', 'status', deviceOf(folder, loop)))
    .catch(() => '')
  return /\bverity C\b/.test(status)
}
