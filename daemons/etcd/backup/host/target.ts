import { mkdir, readdir, rename, rm } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import type { Answer } from '../../env.ts'
import type { DataFolders } from '../state.ts'

const FOLDER_MODE = 0o700

/** A `Target` is a data directory that is to be made. */
export interface Target {
  dataDir: string
  /** '' keeps the log in the data directory. */
  walDir: string
  /** For messages: the thing that is written, and the flag that names `dataDir`. */
  what: string
  flag: string
}

/**
 * `writeTarget` has `write` fill folders under temporary names, and renames them when they are complete.
 *
 * @throws UserError that names the folder; no partial copy that etcd could start from is left
 */
export async function writeTarget<T>(
  target: Target,
  write: (folders: DataFolders) => Promise<T>,
): Promise<T> {
  const member = resolve(target.dataDir, 'member')
  const partial = `${member}.partial`
  const walApart = target.walDir === '' ? undefined : resolve(target.walDir)
  await refuseExisting(target, member)
  if (walApart !== undefined) await refuseExisting(target, walApart)
  const wal = walApart === undefined ? join(partial, 'wal') : `${walApart}.partial`
  try {
    await mkdir(dirname(member), { recursive: true, mode: FOLDER_MODE })
    for (const left of [partial, wal]) await rm(left, { recursive: true, force: true })
    await mkdir(partial, { mode: FOLDER_MODE })
    const result = await write({ wal, snap: join(partial, 'snap') })
    // The renames come last, so that a folder with its final name is always complete.
    if (walApart !== undefined) await moveTo(wal, walApart)
    await moveTo(partial, member)
    return result
  } catch (error) {
    // A failed cleanup must not hide the error.
    for (const left of [partial, wal]) await rm(left, { recursive: true, force: true }).catch(() => undefined)
    throw errorCode(error) === undefined ? error : cannotWrite(target, target.dataDir, error)
  }
}

/** `answerOf` awaits a call to the disk or the store. It rejects with the `DiskError`. */
export function answerOf<T>(call: (done: Answer<T>) => void): Promise<T> {
  return new Promise((done, fail) =>
    call((error, value) => (error === undefined ? done(value) : fail(error))),
  )
}

async function refuseExisting(target: Target, folder: string): Promise<void> {
  try {
    if ((await readdir(folder)).length === 0) await rm(folder, { recursive: true })
    else throw new UserError(`${folder} already exists: give another ${target.flag}`)
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return
    throw error instanceof UserError ? error : cannotWrite(target, folder, error)
  }
}

function cannotWrite({ what }: Target, folder: string, error: unknown): UserError {
  return new UserError(`cannot write ${what} to ${folder}: ${(error as Error).message}`)
}

async function moveTo(from: string, to: string): Promise<void> {
  await mkdir(dirname(to), { recursive: true, mode: FOLDER_MODE })
  await rename(from, to)
  await syncDirectory(dirname(to))
}
