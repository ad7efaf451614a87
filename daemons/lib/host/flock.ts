// Locks that the kernel releases when their process dies. Node has no call for them, but a lock belongs to the open
// file: flock(1) takes it on a descriptor that it shares with us, and it outlasts flock(1).

import { spawn } from 'node:child_process'
import { constants, type FileHandle, open } from 'node:fs/promises'
import { errorCode, UserError } from '../errors.ts'

const WAIT_SECONDS = 60
/** The exit status that flock(1) is told to give when another process holds the lock. */
const BUSY = 75

/**
 * `lockFile` locks an open file until it is closed.
 *
 * @param seconds how long to wait for the current holder
 * @returns false if another process holds the lock
 * @throws UserError if flock(1) fails, since nothing is locked then
 */
export function lockFile(file: FileHandle, seconds: number, name = 'a file'): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const words = ['--exclusive', '--timeout', String(seconds), '--conflict-exit-code', String(BUSY), '3']
    const child = spawn('flock', words, { stdio: ['ignore', 'ignore', 'inherit', file.fd] })
    child.once('error', error =>
      reject(
        new UserError(
          `cannot lock ${name}: flock does not start (${errorCode(error)})`,
          'install util-linux',
        ),
      ),
    )
    child.once('exit', (status, signal) => {
      if (status === 0 || status === BUSY) resolve(status === 0)
      else reject(new UserError(`cannot lock ${name}: flock exited with ${signal ?? `status ${status}`}`))
    })
  })
}

/** `withLock` calls `use` while it holds the lock of a file or folder. @throws UserError if it cannot get the lock */
export async function withLock<T>(
  path: string,
  use: () => Promise<T>,
  waitSeconds = WAIT_SECONDS,
): Promise<T> {
  await using file = await open(path, constants.O_RDONLY | constants.O_CREAT).catch((error: unknown) => {
    if (errorCode(error) === 'EISDIR') return open(path)
    throw error
  })
  if (!(await lockFile(file, waitSeconds, path)))
    throw new UserError(`another program holds ${path}`, 'try again when it has ended')
  return await use()
}
