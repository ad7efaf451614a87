import { createHash } from 'node:crypto'
import {
  appendFile,
  constants,
  copyFile,
  mkdir,
  open,
  readFile,
  rm,
  stat,
  truncate,
  writeFile,
} from 'node:fs/promises'
import { basename, join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import type { Progress } from '#lib/progress.ts'
import { hashRange } from '../../../update-engine/slots/host/verity.ts'
import { VERITY_BLOCK, type VerityParameters } from '../../../update-engine/slots/verity.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { derivedUuid } from '../../disk/uuid.ts'
import { writeTar } from '../../rootfs/host/tar.ts'
import { treeDigest } from '../../rootfs/host/texts.ts'
import type { ErofsSettings } from '../../rootfs/recipe.ts'
import { Tree } from '../../rootfs/tree.ts'
import type { ToolRunner } from '../runner.ts'
import { fileBlob } from './blob.ts'

/** A root file system ready for a slot. */
export interface RootImage {
  /** The file holds the erofs followed by its hash tree, exactly as at the start of a slot's partition. */
  path: string
  /** Bytes of the whole file. */
  size: number
  sha256: string
  /** Bytes of the erofs alone. */
  dataSize: number
  verity: VerityParameters
}

/** Raise `RECIPE_VERSION` when the same tree and settings start to give different bytes. */
const RECIPE_VERSION = 3
/**
 * `LATE_EXTENT_BYTES` limits how much is compressed together in files that change with every release. Without it, a
 * one-line change would move the start of every later extent, and machines would fetch them all.
 */
const LATE_EXTENT_BYTES = 128 * 1024

/** All inputs of a root file system except the tools. */
export interface RootRequest {
  tree: Tree
  settings: ErofsSettings
  /**
   * `late` lists the files that change with every release. They are placed last, so nothing moves when their size
   * changes: a machine fetches little more than their new parts, and the rest is compressed only once.
   */
  late: readonly string[]
  /** Timestamp of every entry, in seconds since the epoch. Equal timestamps keep inodes small. */
  time: number
}

interface RootContext {
  cache: Cache
  tools: ToolRunner
  progress: Progress
  signal?: AbortSignal | undefined
}

/**
 * `makeRootImage` builds the compressed root file system of a tree, and its hash tree. The cache key covers the tree,
 * the settings and the tools. The base without the late files is cached separately.
 */
export async function makeRootImage(request: RootRequest, context: RootContext): Promise<RootImage> {
  const key = rootKey(request, context.tools)
  const folder = await context.cache.entry('root-image', key, async path => {
    const [early, late] = splitTree(request.tree, request.late)
    const hints = compressHints(request.tree, request.settings)
    const base = await makeBase({ ...request, tree: early }, hints, context)
    await mkdir(path)
    const file = join(path, 'root.img')
    await copyFile(base, file, constants.COPYFILE_FICLONE)
    const task = context.progress.begin('Adding our programs to the root file system')
    await runMkfs(file, { ...request, tree: late, hints, isAddition: true }, context)
    const image = await appendHashTree(file, context.signal)
    await writeFile(join(path, 'root.json'), JSON.stringify(image))
    task.end(`${(image.dataSize / 1e6).toFixed(1)} MB`)
  })
  return await readRootImage(folder)
}

async function readRootImage(folder: string): Promise<RootImage> {
  const stored = JSON.parse(await readFile(join(folder, 'root.json'), 'utf8')) as Omit<RootImage, 'path'>
  return { ...stored, path: join(folder, 'root.img') }
}

/** The root file system of that root hash, if this host has made it. */
export async function findRootImage(rootHash: string, cache: Cache): Promise<RootImage | undefined> {
  for (const key of await cache.keys('root-image')) {
    // Only the match counts as used. A prune may remove any entry until then.
    const image = await unlessAbsent(readRootImage(join(cache.root, 'root-image', key)))
    if (image?.verity.rootHash === rootHash && cache.has('root-image', key)) return image
  }
  return undefined
}

/** `makeBase` builds the file system of the files that seldom change, which takes most of the build time. */
async function makeBase(request: RootRequest, hints: string, context: RootContext): Promise<string> {
  return await context.cache.entry('root-base', rootKey(request, context.tools), async path => {
    const task = context.progress.begin('Compressing the root file system')
    await runMkfs(path, { ...request, hints, isAddition: false }, context)
    task.end(`${((await stat(path)).size / 1e6).toFixed(1)} MB`)
  })
}

async function runMkfs(
  file: string,
  { tree, settings, time, hints, isAddition }: RootRequest & { hints: string; isAddition: boolean },
  { tools, signal }: RootContext,
): Promise<void> {
  // A run uses only one level per compressor. Given two, mkfs.erofs picks a file's level by which thread is first.
  const own = isAddition ? { ...settings, ...settings.late } : settings
  const args = erofsArguments(own, time, derivedUuid(treeDigest(tree), 'root'))
  if (isAddition) args.push('--incremental=data', `--max-extent-bytes=${LATE_EXTENT_BYTES}`)
  const hintsFile = `${file}.hints`
  try {
    if (hints !== '') {
      await writeFile(hintsFile, hints)
      args.push(`--compress-hints=${hintsFile}`)
    }
    await tools.run('mkfs.erofs', [...args, file], { input: writeTar(tree), signal })
  } finally {
    await rm(hintsFile, { force: true })
  }
}

/** `splitTree` returns the tree without the late files, and a tree of only those files and their parent folders. */
export function splitTree(tree: Tree, late: readonly string[]): [early: Tree, late: Tree] {
  const parts: [Tree, Tree] = [new Tree(), new Tree()]
  const isAbove = (path: string) => late.some(file => path === '' || file.startsWith(`${path}/`))
  for (const entry of tree.list()) {
    if (!late.includes(entry.path)) parts[0].put(entry)
    if (late.includes(entry.path) || (entry.type === 'directory' && isAbove(entry.path))) parts[1].put(entry)
  }
  return parts
}

/** `hasRootImage` tells whether `makeRootImage` has nothing to do for this request. */
export function hasRootImage(
  request: RootRequest,
  { cache, tools }: { cache: Cache; tools: ToolRunner },
): boolean {
  return cache.has('root-image', rootKey(request, tools))
}

function rootKey({ tree, settings, time, late }: RootRequest, tools: ToolRunner): string {
  const recipe = [treeDigest(tree), [RECIPE_VERSION, basename(tools.folder), settings, time, late]]
  return createHash('sha256').update(JSON.stringify(recipe)).digest('hex')
}

function erofsArguments(settings: ErofsSettings, time: number, uuid: string): string[] {
  return [
    '--quiet',
    '--tar=f',
    `-z${[settings, ...settings.special].map(({ compressor }) => compressor).join(':')}`,
    `-C${settings.clusterSize}`,
    ...(settings.features.length > 0 ? [`-E${settings.features.join(',')}`] : []),
    `-T${time}`,
    '--ignore-mtime',
    `-U${uuid.toLowerCase()}`,
  ]
}

/**
 * The file that tells mkfs.erofs which files get another compressor: size of cluster, number of the compressor,
 * regular expression of paths.
 */
export function compressHints(tree: Tree, settings: ErofsSettings): string {
  return settings.special
    .flatMap(({ files, optional }, index) =>
      files.flatMap(pattern => {
        const paths = tree.glob(pattern).filter(path => tree.get(path)?.type === 'file')
        if (paths.length === 0 && !optional) {
          throw new UserError(
            `image/recipe.json: "erofs.special[${index}].files": no file ${pattern} in the image`,
          )
        }
        return paths.map(
          path =>
            `${settings.clusterSize} ${index + 1} ^/?${path.replaceAll(/[.+*?[\](){}^$|\\]/g, '\\$&')}$\n`,
        )
      }),
    )
    .join('')
}

/** The salt guards against precomputed collisions. It is derived from the data to keep images reproducible. */
async function appendHashTree(
  path: string,
  signal: AbortSignal | undefined,
): Promise<Omit<RootImage, 'path'>> {
  const { size } = await stat(path)
  const dataSize = Math.ceil(size / VERITY_BLOCK) * VERITY_BLOCK
  if (dataSize !== size) await truncate(path, dataSize)
  const salt = createHash('sha256')
    .update('orlop verity salt\0')
    .update((await fileBlob(path, signal)).sha256)
    .digest('hex')
  await using file = await open(path, 'r')
  const hashed = await hashRange(file, { offset: 0, bytes: dataSize }, salt)
  await appendFile(path, hashed.tree)
  const { sha256, size: whole } = await fileBlob(path, signal)
  return {
    size: whole,
    sha256,
    dataSize,
    verity: { rootHash: hashed.rootHash, salt, dataBlocks: hashed.dataBlocks },
  }
}
