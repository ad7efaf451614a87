import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'

/** `XzCommand` starts a program that decompresses .xz data from its input to its output. */
export interface XzCommand {
  file: string
  args: string[]
  env: Record<string, string>
}

/** The arguments of xz(1) for an `XzCommand`. One thread suffices, because packages are unpacked side by side. */
export const XZ_ARGUMENTS = ['--decompress', '--stdout', '--format=xz', '--threads=1']

/**
 * `unxzNatively` decompresses in a process of its own, in less than half the time of the WebAssembly decoder.
 *
 * @throws Error with the program's complaint when the data is damaged; system errors of reading and of starting it
 */
export async function* unxzNatively(
  source: Readable,
  { file, args, env }: XzCommand,
): AsyncGenerator<Buffer> {
  const child = spawn(file, args, { env })
  const ended = Promise.all([once(child, 'close'), text(child.stderr)])
  // `ended` is awaited below, and must not count as unhandled if it fails before then.
  ended.catch(() => undefined)
  // xz stops reading at damaged data, and its status reports that.
  child.stdin.on('error', () => undefined)
  source.on('error', error => child.stdout.destroy(error)).pipe(child.stdin)
  try {
    yield* child.stdout
    const [[status, signal], complaint] = await ended
    // The code marks a failure of the host, so that the package is not discarded as damaged.
    if (signal !== null) throw Object.assign(new Error(`xz was killed by ${signal}`), { code: 'EINTR' })
    if (status !== 0)
      throw new Error(complaint.trim().split('\n').at(-1) || `xz exited with status ${status}`)
  } finally {
    source.destroy()
    child.kill('SIGKILL')
  }
}
