import { spawn } from 'node:child_process'
import { UserError } from '#lib/errors.ts'

const WAIT_SECONDS = 60
/** The exit status of flock when the wait for the lock times out. */
const BUSY = 75

/**
 * Calls `use` while nobody else holds the lock. The kernel looks after it, so a process that dies holds none. Node has
 * no call for it: `flock` holds it, as long as the pipe to it is open.
 *
 * @throws UserError when the lock cannot be had
 */
export async function withLock<T>(
  path: string,
  use: () => Promise<T>,
  waitSeconds = WAIT_SECONDS,
): Promise<T> {
  const args = ['--timeout', String(waitSeconds), '--conflict-exit-code', String(BUSY), path, 'cat']
  const holder = spawn('flock', args, { stdio: ['pipe', 'pipe', 'inherit'] })
  try {
    await new Promise<void>((resolve, reject) => {
      holder.on('error', reject)
      holder.on('exit', status =>
        reject(
          status === BUSY
            ? new UserError(`another program holds ${path}`, 'try again when it has ended')
            : new UserError(`flock ${path} ended with status ${status}`),
        ),
      )
      holder.stdin.on('error', () => {}) // Its exit is handled above.
      holder.stdout.once('data', () => resolve())
      holder.stdin.write('\n') // `cat` gives it back once the lock is held.
    })
    return await use()
  } finally {
    holder.stdin.end()
  }
}
