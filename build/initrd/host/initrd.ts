import { createHash } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { constants, zstdCompress } from 'node:zlib'
import type { Progress } from '#lib/progress.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { type CpioItem, encodeCpio } from '../../fs/cpio.ts'
import { type Blob, fileBlob } from '../../fs/host/blob.ts'
import { hashOf } from '../../rootfs/content.ts'
import type { Content, TreeEntry } from '../../rootfs/entry.ts'
import { readContent } from '../../rootfs/host/read-content.ts'
import type { Tree } from '../../rootfs/tree.ts'
import { programsWithLibraries } from './closure.ts'

export interface InitrdParts {
  /** The statically linked busybox, from group `initrd`. */
  busybox: Content
  /** The composed root: the programs below are taken from it with their libraries. */
  root: Tree
  /** As `selectModules` gives them for the initrd, and their firmware. */
  modules: TreeEntry[]
  /** `image/initrd/init`. */
  init: Content
  /** As `encodeMicrocode` gives it. It goes in front, uncompressed. */
  microcode?: Content | undefined
  /** Packed in a second rather than twelve, and a third larger. */
  isQuick?: boolean
}

/** Programs that busybox has no working form of. */
const PROGRAMS = ['usr/sbin/dmsetup', 'usr/sbin/e2fsck']

const FOLDERS = [
  'bin',
  'dev',
  'etc',
  'mnt',
  'proc',
  'run',
  'sbin',
  'sys',
  'sysroot',
  'tmp',
  'usr',
  'usr/bin',
  'usr/lib',
  'usr/lib64',
  'usr/sbin',
]
/** The kernel calls /sbin/modprobe when a driver asks for another. */
const LINKS = {
  lib: 'usr/lib',
  lib64: 'usr/lib64',
  'sbin/modprobe': '../bin/busybox',
  'sbin/dmsetup': '../usr/sbin/dmsetup',
  'sbin/e2fsck': '../usr/sbin/e2fsck',
}

/** Small enough to load fast; the window must fit beside the unpacked files in 512 MiB of memory. */
const ZSTD_LEVEL = 19
const ZSTD_WINDOW_LOG = 24
/** A smaller initrd is not worth the wait for a local machine. */
const ZSTD_LEVEL_QUICK = 3
/** Raise it when the same parts give other bytes. */
const RECIPE_VERSION = 2

/** Makes the initrd: a zstd-compressed cpio archive, behind the microcode if there is any. Same parts, same bytes; cached. */
export async function makeInitrd(
  parts: InitrdParts,
  context: { cache: Cache; progress: Progress },
): Promise<Blob> {
  const { items, key, level } = planInitrd(parts)
  const path = await context.cache.entry('initrd', key, async partial => {
    const task = context.progress.begin('Packing the initrd')
    const archive = encodeArchives(items)
    const packed = await compress(archive, level)
    await writeFile(partial, parts.microcode ? [readContent(parts.microcode), packed] : packed)
    task.end(`${(packed.length / 1e6).toFixed(1)} MB of ${(archive.length / 1e6).toFixed(1)} MB`)
  })
  return await fileBlob(path)
}

/**
 * The modules get a second archive, which the kernel unpacks over the first. A new kernel thus leaves the compressed
 * programs as they were, and machines do not fetch them again.
 */
function encodeArchives(items: readonly { entry: TreeEntry }[]): Buffer {
  const programs: CpioItem[] = []
  const modules: CpioItem[] = []
  for (const { entry } of items) {
    const archive = entry.path.startsWith('usr/lib/modules/') ? modules : programs
    archive.push(entry.type === 'file' ? { entry, data: readContent(entry.content) } : { entry })
  }
  return Buffer.concat([encodeCpio(programs), encodeCpio(modules)])
}

/** Checks whether the cache already has the initrd for these parts. */
export function hasInitrd(parts: InitrdParts, { cache }: { cache: Cache }): boolean {
  return cache.has('initrd', planInitrd(parts).key)
}

function planInitrd(parts: InitrdParts) {
  const level = parts.isQuick ? ZSTD_LEVEL_QUICK : ZSTD_LEVEL
  const items = initrdItems(parts)
  const recipe = items.map(({ entry }) => [
    entry.path,
    entry.type,
    entry.mode,
    entry.type === 'file' ? hashOf(entry.content) : '',
  ])
  const settings = [RECIPE_VERSION, level, ZSTD_WINDOW_LOG, process.versions.zstd, LINKS]
  const key = createHash('sha256')
    .update(JSON.stringify([settings, recipe]))
    .update(parts.microcode ? hashOf(parts.microcode) : '')
    .digest('hex')
  return { items, key, level }
}

function compress(bytes: Buffer, level: number): Promise<Buffer> {
  return promisify(zstdCompress)(bytes, {
    params: {
      [constants.ZSTD_c_compressionLevel]: level,
      [constants.ZSTD_c_windowLog]: ZSTD_WINDOW_LOG,
      [constants.ZSTD_c_checksumFlag]: 1,
    },
    pledgedSrcSize: bytes.length,
  })
}

/**
 * All entries belong to root and have no time, so that nothing of the host or of the order of work shows. With the date
 * of the lock, each refresh of it would have machines fetch a new initrd.
 */
function initrdItems(parts: InitrdParts): { entry: TreeEntry }[] {
  const common = { uid: 0, gid: 0, mtime: 0, origin: 'orlop' }
  const entries = new Map<string, TreeEntry>()
  const put = (entry: TreeEntry) => entries.set(entry.path, entry)
  const putFile = (path: string, mode: number, content: Content) =>
    put({ ...common, type: 'file', path, mode, content })
  for (const path of FOLDERS) put({ ...common, type: 'directory', path, mode: 0o755 })
  for (const [path, target] of Object.entries(LINKS))
    put({ ...common, type: 'symlink', path, mode: 0o777, target })
  // Before the script mounts /dev, the kernel opens the console for it.
  put({ ...common, type: 'character', path: 'dev/console', mode: 0o600, major: 5, minor: 1 })
  put({ ...common, type: 'character', path: 'dev/null', mode: 0o666, major: 1, minor: 3 })
  putFile('init', 0o755, parts.init)
  putFile('bin/busybox', 0o755, parts.busybox)
  for (const { path, file } of programsWithLibraries(parts.root, PROGRAMS)) {
    put({ ...common, type: 'directory', path: path.slice(0, path.lastIndexOf('/')), mode: 0o755 })
    putFile(path, 0o755, file.content)
  }
  for (const entry of parts.modules) if (!entries.has(entry.path)) put({ ...entry, ...common })
  return [...entries.values()].map(entry => ({ entry }))
}
