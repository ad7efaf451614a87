import { mkdir, readdir, rename, rm, rmdir } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import type { Answer } from '../../env.ts'
import { stampPair } from '../../host/stamps.ts'
import type { DataFolders } from '../state.ts'

const FOLDER_MODE = 0o700
/** A separate log is written below its own folder, which may be a mount point or a link to another disk. */
const PARTIAL_LOG = 'wal.partial'

/** A `Target` is a data directory that is to be made. */
export interface Target {
  dataDir: string
  /** '' keeps the log in the data directory. */
  walDir: string
  /** For messages: the thing that is written, and the flag that names `dataDir`. */
  what: string
  flag: string
  /** The flag that names `walDir`; `--wal-dir` by default. */
  walFlag?: string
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
  const walFolder = resolve(target.walDir || join(member, 'wal'))
  const isApart = walFolder !== join(member, 'wal')
  if ((await namesAt(target, member)).length > 0)
    throw new UserError(`${member} already exists: give another ${target.flag}`)
  if (
    isApart &&
    (await namesAt(target, walFolder)).some(name => name !== PARTIAL_LOG && name !== 'lost+found')
  )
    throw new UserError(
      `${walFolder} is not empty: move its files away, or give another ${target.walFlag ?? '--wal-dir'}`,
    )
  const wal = isApart ? join(walFolder, PARTIAL_LOG) : join(partial, 'wal')
  const written = [partial, wal]
  try {
    await mkdir(dirname(member), { recursive: true, mode: FOLDER_MODE })
    for (const left of written) await rm(left, { recursive: true, force: true })
    await mkdir(partial, { mode: FOLDER_MODE })
    const result = await write({ wal, snap: join(partial, 'snap') })
    await stampPair(partial, wal)
    // The renames come last, so that a folder with its final name is always complete.
    if (isApart) {
      for (const name of await readdir(wal)) {
        written.push(join(walFolder, name))
        await moveTo(join(wal, name), join(walFolder, name))
      }
      await rmdir(wal)
    }
    await moveTo(partial, member)
    return result
  } catch (error) {
    // A failed cleanup must not hide the error.
    for (const left of written) await rm(left, { recursive: true, force: true }).catch(() => undefined)
    throw errorCode(error) === undefined ? error : cannotWrite(target, target.dataDir, error)
  }
}

/** `answerOf` awaits a call to the disk or the store. It rejects with the `DiskError`. */
export function answerOf<T>(call: (done: Answer<T>) => void): Promise<T> {
  return new Promise((done, fail) =>
    call((error, value) => (error === undefined ? done(value) : fail(error))),
  )
}

async function namesAt(target: Target, folder: string): Promise<string[]> {
  try {
    return await readdir(folder)
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return []
    throw cannotWrite(target, folder, error)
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
