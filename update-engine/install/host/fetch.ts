import { UserError } from '#lib/errors.ts'
import { tryTool } from './run.ts'

/** Tries again when a server is busy or not there yet, as it is while a rack starts. */
const RETRIES = 8
const CONNECT_SECONDS = 20
/** A server that stays below this rate for this long counts as hung. */
const SLOWEST = { bytesPerSecond: 1024, seconds: 60 }

/** The limit for the response to a report, which is never used. */
const ANSWER_BYTES_MAX = 1 << 16

/** `isAddress` tells whether a word is an address, and no path. */
export function isAddress(word: string): boolean {
  return /^https?:\/\//i.test(word)
}

/** Fetches a file into memory. The machine's own certificate authorities are trusted for https. @throws UserError */
export async function fetchFile(url: string, bytesMax: number): Promise<Buffer> {
  return await ask(url, bytesMax, [])
}

/** Reports completion to a URL. @throws UserError */
export async function post(url: string): Promise<void> {
  await ask(url, ANSWER_BYTES_MAX, ['--request', 'POST'])
}

async function ask(url: string, bytesMax: number, more: readonly string[]): Promise<Buffer> {
  const args = [
    ...more,
    ...['--fail', '--silent', '--show-error', '--location'],
    ...['--proto', '=http,https', '--retry', String(RETRIES), '--retry-connrefused'],
    ...['--connect-timeout', String(CONNECT_SECONDS), '--max-filesize', String(bytesMax)],
    ...['--speed-limit', String(SLOWEST.bytesPerSecond), '--speed-time', String(SLOWEST.seconds)],
    ...['--url', url],
  ]
  const { status, stdout, stderr } = await tryTool('curl', args, { outputMax: bytesMax + 1 })
  if (status === 0) return stdout
  const reason =
    stderr
      .split('\n')
      .at(-1)
      ?.replace(/^curl: \(\d+\) /, '') || `curl ended with ${status}`
  throw new UserError(`${url}: ${reason}`)
}
