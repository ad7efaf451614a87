import { spawn } from 'node:child_process'
import { errorCode } from '#lib/errors.ts'
import type { Ran } from '../bundle.ts'

/** Only the first line of the errors is used. */
const STDERR_LENGTH_MAX = 4096

/**
 * Runs a command until it ends, `timeoutMs` pass, or it has printed more than `bytesMax`. It does not wait for a
 * command that it has killed: one that hangs on a dead disk cannot even be killed.
 */
export function runBounded(command: readonly string[], bytesMax: number, timeoutMs: number): Promise<Ran> {
  // The caller's DOCKER_HOST or ETCDCTL_ENDPOINT would describe another machine.
  const env = { PATH: process.env.PATH, LC_ALL: 'C.UTF-8', SYSTEMD_COLORS: '0' }
  const child = spawn(command[0]!, command.slice(1), {
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const { promise, resolve } = Promise.withResolvers<Ran>()
  const chunks: Buffer[] = []
  let [bytes, stderr, isDone] = [0, '', false]

  function finish(problem: string | undefined, isCut: boolean): void {
    if (isDone) return
    isDone = true
    clearTimeout(timer)
    if (isCut) abandon()
    resolve({ stdout: Buffer.concat(chunks, Math.min(bytes, bytesMax)).toString(), stderr, problem, isCut })
  }
  function abandon(): void {
    child.kill('SIGKILL')
    child.stdout.destroy()
    child.stderr.destroy()
    child.unref()
  }

  const timer = setTimeout(() => finish(`not finished in ${timeoutMs / 1000} s`, true), timeoutMs)
  child.stdout.on('data', (chunk: Buffer) => {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > bytesMax) finish(`cut at ${bytesMax} bytes`, true)
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    if (stderr.length < STDERR_LENGTH_MAX) stderr += text
  })
  child.on('error', error => {
    const code = errorCode(error)
    finish(code === 'ENOENT' ? 'skipped: not installed' : `cannot be started (${code})`, false)
  })
  child.on('close', (status, signal) => {
    if (signal !== null) finish(`killed by ${signal}`, true)
    else finish(status === 0 ? undefined : `failed with status ${status}`, false)
  })
  return promise
}
