import { lstatSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { isAbsent } from '#lib/host/files.ts'
import { bytesOf, chooseVictims, DOWNLOADS, type Entry, KINDS } from '../evict.ts'
import type { Cache } from './cache.ts'
import { neededEntries, whilePruning } from './users.ts'

const KEY = /^[0-9a-f]{64}(?:-\d+)?$/
/** An entry of this kind is an index. The files that it lists lie in `BLOBS`, and other indexes may list them too. */
const UNPACKED = 'unpacked'
const BLOBS = 'blobs'
const BLOCK_BYTES = 512

export interface Survey {
  entries: Entry[]
  /** The path of each blob, by inode. */
  blobs: Map<number, string>
}

export interface PruneRequest {
  bytesMax: number
  keepsDownloads?: boolean
  /** The hashes of downloads that must stay. */
  keptDownloads?: ReadonlySet<string>
  /** Files that name entries which must stay, in addition to those that the cache knows. */
  holders: readonly string[]
  /** Reports what would be removed, and removes nothing. */
  isDryRun?: boolean
}

export interface Pruned {
  /** The number of entries that were removed, and how many of them were downloads. */
  removed: number
  removedDownloads: number
  freedBytes: number
  /** The size of the cache afterwards, and the part of it that processes and machines need. */
  bytes: number
  neededBytes: number
}

/** Measures all entries. Blobs that no index lists form one entry of their own, which counts as the oldest. */
export function surveyCache(root: string): Survey {
  const blobs = new Map<number, string>()
  const byHash = new Map<string, [inode: number, bytes: number]>()
  for (const folder of namesInSync(join(root, BLOBS)))
    for (const name of namesInSync(join(root, BLOBS, folder)).filter(name => KEY.test(name))) {
      const path = join(root, BLOBS, folder, name)
      const info = lstatSync(path, { throwIfNoEntry: false })
      if (!info?.isFile()) continue
      blobs.set(info.ino, path)
      byHash.set(basename(path), [info.ino, info.blocks * BLOCK_BYTES])
    }
  const unlisted = new Map(byHash.values())
  const entries: Entry[] = []
  for (const kind of Object.keys(KINDS))
    for (const key of namesInSync(join(root, kind)).filter(name => KEY.test(name))) {
      const path = join(root, kind, key)
      const info = lstatSync(path, { throwIfNoEntry: false })
      if (info === undefined) continue
      const files = filesBelow(path)
      for (const hash of kind === UNPACKED ? hashesIn(path) : []) {
        const blob = byHash.get(hash)
        if (blob === undefined) continue
        files.set(...blob)
        unlisted.delete(blob[0])
      }
      entries.push({ kind, key, usedMs: info.mtimeMs, files })
    }
  if (unlisted.size > 0) entries.push({ kind: UNPACKED, key: '', usedMs: 0, files: unlisted })
  return { entries, blobs }
}

/** Removes the least recently used entries that nobody needs, until the cache fits into the bound. */
export async function pruneCache(cache: Cache, request: PruneRequest): Promise<Pruned> {
  const { entries, blobs } = surveyCache(cache.root)
  const trash: string[] = []
  const pruned = whilePruning(cache.root, () => {
    const isNeeded = neededTest(entries, neededEntries(cache.root, request.holders))
    const isKept = (entry: Entry) =>
      isNeeded(entry) ||
      (entry.kind === DOWNLOADS &&
        (request.keepsDownloads === true || request.keptDownloads?.has(entry.key) === true))
    const victims = new Set(chooseVictims(entries, request.bytesMax, isKept))
    const left = entries.filter(entry => !victims.has(entry))
    if (!request.isDryRun) {
      for (const { kind, key } of victims)
        if (key !== '') trash.push(discard(cache, join(cache.root, kind, key)))
      const listed = new Set(left.flatMap(({ kind, files }) => (kind === UNPACKED ? [...files.keys()] : [])))
      for (const [inode, path] of blobs) if (!listed.has(inode)) rmSync(path, { force: true })
    }
    const bytes = bytesOf(left)
    return {
      removed: victims.size,
      removedDownloads: [...victims].filter(({ kind }) => kind === DOWNLOADS).length,
      freedBytes: bytesOf(entries) - bytes,
      bytes,
      neededBytes: bytesOf(entries.filter(isNeeded)),
    }
  })
  for (const path of trash) await rm(path, { recursive: true, force: true })
  return pruned
}

/** Returns a test for the entries that a process or a machine needs. */
export function neededTest(
  entries: readonly Entry[],
  needed: ReadonlySet<string>,
): (entry: Entry) => boolean {
  const present = new Set(entries.map(({ kind, key }) => `${kind}/${key}`))
  // A package that is being unpacked has no index yet, and may rely on any blob that is there.
  const isUnpacking = [...needed].some(name => name.startsWith(`${UNPACKED}/`) && !present.has(name))
  return ({ kind, key }) => needed.has(`${kind}/${key}`) || (isUnpacking && kind === UNPACKED)
}

/** Takes an entry out of the cache in one step, so that an interruption never leaves half of it there. */
function discard(cache: Cache, path: string): string {
  const partial = cache.partialPath()
  unlessGone(() => renameSync(path, partial))
  return partial
}

/** The bytes on disk of a file, or of a folder with all that it holds, by inode. */
export function filesBelow(path: string, files = new Map<number, number>()): Map<number, number> {
  const info = lstatSync(path, { throwIfNoEntry: false })
  if (info !== undefined) files.set(info.ino, info.blocks * BLOCK_BYTES)
  if (info?.isDirectory()) for (const name of namesInSync(path)) filesBelow(join(path, name), files)
  return files
}

function hashesIn(index: string): string[] {
  return unlessGone(() => readFileSync(index, 'latin1'))?.match(/[0-9a-f]{64}/g) ?? []
}

function namesInSync(folder: string): string[] {
  return unlessGone(() => readdirSync(folder)) ?? []
}

/** Another prune may remove any entry at any time. */
function unlessGone<T>(act: () => T): T | undefined {
  try {
    return act()
  } catch (error) {
    if (isAbsent(error)) return undefined
    throw error
  }
}
