import { spawn } from 'node:child_process'
import type { FileHandle } from 'node:fs/promises'

/** The exit status of flock(1) when it times out. */
const IS_TAKEN = 1

/**
 * `lockFile` locks an open file until it is closed or the process ends. Node cannot lock files, but the lock belongs to
 * the open file, which flock(1) shares with us, so it outlasts flock(1). Without that program nothing is locked.
 *
 * @param seconds how long to wait for the current holder
 * @returns false if another process holds the lock
 */
export function lockFile(file: FileHandle, seconds: number): Promise<boolean> {
  return new Promise(resolve => {
    const words = ['--exclusive', '--timeout', String(seconds), '3']
    const child = spawn('flock', words, { stdio: ['ignore', 'ignore', 'ignore', file.fd] })
    child.once('error', () => resolve(true))
    child.once('exit', status => resolve(status !== IS_TAKEN))
  })
}
