// ROOT/in-use says which entries of the cache are needed, so that a prune never takes one from under its user:
//
//     PID.uses       the entries that a process has asked for, one KIND/KEY a line
//     PID.prunes     this process is removing entries
//     HASH.holds     the path of a file outside the cache that names entries, such as a machine's arguments
//
// A user writes its line and then looks for a prune. A prune announces itself and then reads the lines. So at least
// one of the two sees the other, and no lock is needed.

import { createHash } from 'node:crypto'
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { errorCode } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isAbsent } from '#lib/host/files.ts'

const IN_USE = 'in-use'
/** A prune takes a second or two. An older announcement is that of a dead process whose number is in use again. */
const PRUNE_MS_MAX = 120_000
const POLL_MS = 20
/** These errors mean that the cache cannot be written. It still serves its entries then. */
const UNWRITABLE = ['ENOSPC', 'EDQUOT', 'EROFS', 'EACCES', 'EPERM']

/** The entries that this process has recorded, by the file that lists them. */
const recorded = new Map<string, Set<string>>()

/** Records that this process needs the entry `KIND/KEY` until it ends, and that the entry was used now. */
export function markUsed(root: string, name: string): void {
  const list = resolve(root, IN_USE, `${process.pid}.uses`)
  if (recorded.get(list)?.has(name)) return
  if (recorded.size === 0) process.once('exit', forget)
  recorded.set(list, (recorded.get(list) ?? new Set<string>()).add(name))
  try {
    mkdirSync(join(root, IN_USE), { recursive: true })
    appendFileSync(list, `${name}\n`)
    while (isBeingPruned(root)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS)
    utimesSync(join(root, name), new Date(), new Date())
  } catch (error) {
    if (!['ENOENT', ...UNWRITABLE].includes(errorCode(error) ?? '')) throw error
  }
}

function forget(): void {
  for (const list of recorded.keys()) if (existsSync(list)) rmSync(list, { force: true })
}

function isBeingPruned(root: string): boolean {
  return readdirSync(join(root, IN_USE)).some(name => {
    if (!name.endsWith('.prunes') || !isAlive(name)) return false
    const info = statSync(join(root, IN_USE, name), { throwIfNoEntry: false })
    return info !== undefined && Math.abs(Date.now() - info.mtimeMs) < PRUNE_MS_MAX
  })
}

function isAlive(name: string): boolean {
  return existsSync(`/proc/${Number.parseInt(name, 10)}`)
}

/** Keeps all entries whose paths occur in a file, for as long as that file exists. */
export async function holdFor(root: string, file: string): Promise<void> {
  const path = resolve(file)
  const name = `${createHash('sha256').update(path).digest('hex')}.holds`
  try {
    await mkdir(join(root, IN_USE), { recursive: true })
    await replaceFile(join(root, IN_USE, name), path)
  } catch (error) {
    if (!UNWRITABLE.includes(errorCode(error) ?? '')) throw error
  }
}

/**
 * The entries that are needed, as `KIND/KEY`. It removes the records of users that are gone.
 *
 * @param holders more files that name entries
 */
export function neededEntries(root: string, holders: readonly string[]): Set<string> {
  const folder = join(root, IN_USE)
  const texts = holders.map(readRecord)
  for (const name of existsSync(folder) ? readdirSync(folder) : []) {
    const own = /\.(uses|prunes|holds)$/.test(name) ? readRecord(join(folder, name)) : undefined
    if (own === undefined) continue
    const text = name.endsWith('.holds') ? readRecord(own) : isAlive(name) ? own : undefined
    if (text === undefined) rmSync(join(folder, name), { force: true })
    texts.push(text)
  }
  return new Set(texts.flatMap(text => text?.match(/(?<![^/\n])[a-z-]+\/[0-9a-f]{64}(?:-\d+)?/g) ?? []))
}

function readRecord(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    if (isAbsent(error)) return undefined
    // The machine of another user who shares the cache.
    if (errorCode(error) === 'EACCES') return ''
    throw error
  }
}

/** Runs `act` while other processes wait before they use an entry that they have not used yet. */
export function whilePruning<T>(root: string, act: () => T): T {
  const announcement = join(root, IN_USE, `${process.pid}.prunes`)
  mkdirSync(join(root, IN_USE), { recursive: true })
  // An empty file needs no block, so this works on a full disk.
  writeFileSync(announcement, '')
  try {
    return act()
  } finally {
    rmSync(announcement, { force: true })
  }
}
