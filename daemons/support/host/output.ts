import { lstatSync } from 'node:fs'
import { access, constants, open, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'

const ELSEWHERE = 'name another file with --output, or use --output - and a pipe'

function refusal(path: string, error: unknown): unknown {
  const reason = errorCode(error) === 'EEXIST' ? 'it exists already' : describeFailure(error)
  return reason === undefined ? error : new UserError(`cannot write ${printable(path)}: ${reason}`, ELSEWHERE)
}

/** Refuses a place for the bundle before the time for collecting is spent. `-` is standard output. */
export async function checkOutput(path: string): Promise<void> {
  if (path === '-') {
    if (process.stdout.isTTY)
      throw new UserError('standard output is a terminal', 'redirect it to a file, or leave out --output')
    return
  }
  try {
    if (lstatSync(path, { throwIfNoEntry: false })) throw new UserError('it exists already')
    await access(dirname(path), constants.W_OK)
  } catch (error) {
    throw refusal(path, error)
  }
}

/** Writes the bundle to standard output, or to a new file of mode 0600 that belongs to the user who called sudo. */
export async function writeOutput(path: string, bytes: Uint8Array): Promise<void> {
  if (path === '-') {
    // The callback gets the error too.
    process.stdout.on('error', () => {})
    const error = await new Promise(resolve => process.stdout.write(bytes, resolve))
    if (error) throw new UserError(`cannot write to standard output (${errorCode(error)})`)
    return
  }
  // Everybody may write to /tmp, so the file has to be new: a link in its place is not followed.
  await using file = await open(path, 'wx', 0o600).catch(error => Promise.reject(refusal(path, error)))
  try {
    await file.writeFile(bytes)
    await file.sync()
  } catch (error) {
    await rm(path, { force: true })
    throw refusal(path, error)
  }
  const { SUDO_UID, SUDO_GID } = process.env
  // A stick with FAT has no owners.
  if (SUDO_UID && SUDO_GID) await file.chown(Number(SUDO_UID), Number(SUDO_GID)).catch(() => {})
}
