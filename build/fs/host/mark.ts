import { readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { errorCode } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { unlessAbsent } from '#lib/host/files.ts'

/** `Mark` detects changes to a finished file, since a user may have booted or edited an image in place. */
export interface Mark {
  size: number
  mtimeMs: number
}

/** `markOf` returns the mark of an existing file. */
export async function markOf(path: string): Promise<Mark> {
  const { size, mtimeMs } = await stat(path)
  return { size, mtimeMs }
}

/** `isUntouched` tells whether a file is there and still as it was marked. */
export async function isUntouched(path: string, mark: Mark): Promise<boolean> {
  const now = await unlessAbsent(markOf(path))
  return now !== undefined && now.size === mark.size && now.mtimeMs === mark.mtimeMs
}

/** `readNote` reads a JSON file of ours. A missing or damaged one gives undefined, so that the caller makes it again. */
export async function readNote<T>(path: string): Promise<T | undefined> {
  try {
    return JSON.parse(await readFile(path, 'utf8')) as T
  } catch (error) {
    if (errorCode(error) === 'ENOENT' || error instanceof SyntaxError) return undefined
    throw error
  }
}

/** Files that are made together. */
export interface Together {
  folder: string
  /** File name of the note that records the outputs for a later run. */
  note: string
  /** Covers all inputs that affect the files' bytes. */
  key: string
  /** File names in `folder`. */
  files: readonly string[]
}

/** `makeOnce` calls `make` unless an earlier run with the same key made all files and they are unchanged. */
export async function makeOnce(
  { folder, note, key, files }: Together,
  make: () => Promise<void>,
): Promise<void> {
  const path = join(folder, note)
  const before = await readNote<{ key: string; marks: Record<string, Mark> }>(path)
  if (before?.key === key) {
    const same = files.map(name => isUntouched(join(folder, name), before.marks[name]!))
    if (!(await Promise.all(same)).includes(false)) return
  }
  await rm(path, { force: true })
  await make()
  const marks = await Promise.all(files.map(async name => [name, await markOf(join(folder, name))] as const))
  await replaceFile(path, `${JSON.stringify({ key, marks: Object.fromEntries(marks) })}\n`)
}
