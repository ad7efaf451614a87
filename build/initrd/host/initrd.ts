import { createHash } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { constants, zstdCompress } from 'node:zlib'
import type { Progress } from '#lib/progress.ts'
import { packWith, WITH_CHECKSUM } from '../../../update-engine/release/patch2.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { type CpioItem, encodeCpio } from '../../fs/cpio.ts'
import { type Blob, fileBlob } from '../../fs/host/blob.ts'
import { hashOf, sizeOf } from '../../rootfs/content.ts'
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
const RECIPE_VERSION = 4
/** An archive of programs ends after a file of this size, which keeps it well below the 4 MiB of a patch's part. */
const LARGE_FILE_BYTES = 512 * 1024

/** Makes the initrd: zstd-compressed cpio archives, behind the microcode if there is any. Same parts, same bytes; cached. */
export async function makeInitrd(
  parts: InitrdParts,
  context: { cache: Cache; progress: Progress },
): Promise<Blob> {
  const { items, key, level } = planInitrd(parts)
  const path = await context.cache.entry('initrd', key, async partial => {
    const task = context.progress.begin('Packing the initrd')
    const { programs, modules } = encodeArchives(items)
    const last = compress(modules, level)
    const frames = programs.map(archive => packWith(level + WITH_CHECKSUM, archive))
    const packed = Buffer.concat([...frames, await last])
    const plainBytes = programs.reduce((sum, { length }) => sum + length, modules.length)
    await writeFile(partial, parts.microcode ? [readContent(parts.microcode), packed] : packed)
    task.end(`${(packed.length / 1e6).toFixed(1)} MB of ${(plainBytes / 1e6).toFixed(1)} MB`)
  })
  return await fileBlob(path)
}

/**
 * The kernel unpacks the archives one over the other, each from its own frame. The modules come last, so a new kernel
 * leaves the compressed programs as they were. The programs' frames are small enough for a machine to pack them again,
 * so a fix of libc costs a patch and not the whole initrd.
 */
function encodeArchives(items: readonly { entry: TreeEntry }[]): { programs: Buffer[]; modules: Buffer } {
  const programs: CpioItem[][] = [[]]
  const modules: CpioItem[] = []
  // In this order each folder comes before what it holds.
  for (const { entry } of items.toSorted((a, b) => (a.entry.path < b.entry.path ? -1 : 1))) {
    const archive = entry.path.startsWith('usr/lib/modules/') ? modules : programs.at(-1)!
    archive.push(entry.type === 'file' ? { entry, data: readContent(entry.content) } : { entry })
    if (archive !== modules && entry.type === 'file' && sizeOf(entry.content) >= LARGE_FILE_BYTES)
      programs.push([])
  }
  return {
    programs: programs.filter(({ length }) => length > 0).map(encodeCpio),
    modules: encodeCpio(modules),
  }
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
