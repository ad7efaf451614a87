import { spawn } from 'node:child_process'
import { createReadStream, createWriteStream, existsSync } from 'node:fs'
import { chmod, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Duplex, Readable, type Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import { isClosedPipe } from '../../../tools/host/process.ts'
import { shellQuote } from '../arguments.ts'
import { judgeKey } from '../first-start.ts'
import { SSH_FILES, type SshTarget, sshArguments } from '../ssh-arguments.ts'
import { TimeoutError } from './deadline.ts'
import { forgetReplacedHostKey } from './host-key.ts'
import type { ProgramCommand, Programs } from './programs.ts'

export const EXEC_TIMEOUT_MS = 120_000
/** An emulated machine that starts its cluster and apps can take over a minute for one login. */
export const LOGIN_GRACE_MS = 120_000
/** QEMU accepts a connection before the guest has a network, so a try during the boot may hang. */
const RETRY_CONNECT_S = 20
/** The most output of a command that is kept in memory. */
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024
/** ssh's own exit status when it could not connect. */
const SSH_FAILED = 255
const RETRY_PAUSE_MS = 300

export interface Executed {
  stdout: string
  stderr: string
  /** Exit status; 255 may also mean that ssh itself failed (then stderr says why). */
  code: number
}

export interface ExecOptions {
  timeoutMs?: number | undefined
  /** Replaces `timeoutMs` for long work: it ends only a command that takes no input and prints nothing for so long. */
  silenceMs?: number | undefined
  /** The command's stdin; empty when absent. */
  input?: Readable
  /** Receives stdout, which is then absent from the result. */
  output?: Writable
  user?: string
  /** `signal` ends ssh and rejects the call. The command may go on in the guest. */
  signal?: AbortSignal
}

/** Makes the machine's key pair unless it has one, and gives the public key's line. */
export async function ensureKey(folder: string, programs: Programs): Promise<string> {
  const publicKey = join(folder, SSH_FILES.publicKey)
  const key = join(folder, SSH_FILES.key)
  const verdict = judgeKey(existsSync(publicKey), (await readIfThere(key))?.length ?? 0)
  if (verdict === 'derive') {
    const words = ['-y', '-P', '', '-f', SSH_FILES.key]
    const { code, stdout } = await runProgram(programs.command('ssh-keygen', words), folder, {})
    if (code !== 0)
      throw new UserError(`${key} is not a usable SSH key`, 'restore it, or delete it for a new one')
    await replaceFile(publicKey, stdout)
  } else if (verdict === 'create') {
    await rm(key, { force: true })
    const words = ['-q', '-t', 'ed25519', '-N', '', '-C', 'orlop', '-f', SSH_FILES.key]
    const { code, stderr } = await runProgram(programs.command('ssh-keygen', words), folder, {})
    if (code !== 0) throw new UserError(`cannot make an SSH key in ${folder}: ${stderr.trim()}`)
    await chmod(key, 0o600)
  }
  return (await readFile(publicKey, 'utf8')).trim()
}

/** Commands and files into and out of a running guest. */
export class Ssh {
  readonly #folder: string
  readonly #programs: Programs
  readonly #target: SshTarget
  readonly #timeoutMs: number

  constructor(folder: string, programs: Programs, target: SshTarget, timeFactor = 1) {
    this.#folder = folder
    this.#programs = programs
    this.#target = target
    this.#timeoutMs = EXEC_TIMEOUT_MS * timeFactor
  }

  /** The `ssh` to spawn in the machine's folder; for a terminal or for streams of one's own. */
  command(command: string | undefined, terminal: boolean): ProgramCommand {
    forgetReplacedHostKey(this.#folder)
    const target = { ...this.#target, isShared: false }
    return this.#programs.command('ssh', sshArguments(target, command, terminal))
  }

  /**
   * Runs a shell command in the guest to its end, whatever its status.
   *
   * @throws TimeoutError
   */
  async exec(command: string, options: ExecOptions = {}): Promise<Executed> {
    forgetReplacedHostKey(this.#folder)
    const target = { ...this.#target, user: options.user ?? this.#target.user }
    const program = this.#programs.command('ssh', sshArguments(target, command, false))
    return await runProgram(program, this.#folder, {
      ...options,
      timeoutMs: options.timeoutMs ?? this.#timeoutMs,
    })
  }

  /**
   * The stdout of a command that has to succeed.
   *
   * @throws Error with its status and stderr otherwise
   */
  async output(command: string, options: ExecOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await this.exec(command, options)
    if (code === 0) return stdout
    throw new Error(
      `\`${command}\` in the guest exited with status ${code}: ${stderr.trim() || stdout.trim()}`,
    )
  }

  /**
   * `connect` opens a TCP connection from the guest to `HOST:PORT`. It starts no process in the guest if the target is
   * shared. A connection that is refused ends without data.
   */
  connect(address: string): Duplex {
    const { file, args, env } = this.#withOptions('-W', address)
    const child = spawn(file, args, { cwd: this.#folder, env, stdio: ['pipe', 'pipe', 'ignore'] })
    // Node takes a pair of its own streams too, which its types leave out.
    const connection = Duplex.from({ readable: child.stdout, writable: child.stdin } as never)
    child.on('error', error => connection.destroy(error))
    return connection.on('close', () => child.kill('SIGKILL'))
  }

  /** `hangUp` ends the shared connection, if there is one, as soon as nobody uses it. */
  async hangUp(): Promise<void> {
    await runProgram(this.#withOptions('-O', 'stop'), this.#folder, {})
  }

  #withOptions(...options: string[]): ProgramCommand {
    return this.#programs.command('ssh', sshArguments({ ...this.#target, options }, undefined, false))
  }

  /** Copies a file into the guest; with sudo if the user may not write there. */
  async copyIn(
    hostPath: string,
    guestPath: string,
    options: { sudo?: boolean; timeoutMs?: number; silenceMs?: number } = {},
  ): Promise<void> {
    const sudo = options.sudo ? 'sudo ' : ''
    await this.output(`${sudo}tee ${shellQuote(guestPath)} >/dev/null`, {
      input: createReadStream(hostPath),
      timeoutMs: options.timeoutMs,
      silenceMs: options.silenceMs,
    })
  }

  /** Copies a file out of the guest. */
  async copyOut(
    guestPath: string,
    hostPath: string,
    options: { sudo?: boolean; timeoutMs?: number } = {},
  ): Promise<void> {
    const sudo = options.sudo ? 'sudo ' : ''
    await this.output(`${sudo}cat ${shellQuote(guestPath)}`, {
      output: createWriteStream(hostPath),
      timeoutMs: options.timeoutMs,
    })
  }

  /**
   * Waits until the guest lets us in. To be called when the console says that the system is up: this only bridges
   * the moment until the daemon listens.
   *
   * @param graceMs how much longer a try may take that is under way at the timeout
   * @throws TimeoutError with ssh's last complaint
   */
  async waitReady(timeoutMs: number, graceMs = 0): Promise<void> {
    const deadline = performance.now() + timeoutMs
    let last = 'no answer'
    const options = [...(this.#target.options ?? []), '-o', `ConnectTimeout=${RETRY_CONNECT_S}`]
    const brief = new Ssh(this.#folder, this.#programs, { ...this.#target, options })
    for (;;) {
      const left = deadline + graceMs - performance.now()
      // The deadline usually falls within a try, and then only the one before can tell the reason.
      const answer = await brief.exec('true', { timeoutMs: Math.max(left, 1) }).catch(error => {
        if (!(error instanceof TimeoutError)) throw error
      })
      if (answer?.code === 0) return
      if (answer)
        last = `last status ${answer.code}: ${answer.stderr.trim().split(/\r?\n/).at(-1) || 'no message'}`
      if (answer?.code !== SSH_FAILED || performance.now() + RETRY_PAUSE_MS > deadline)
        throw new TimeoutError(
          `ssh to port ${this.#target.port}: timed out after ${(timeoutMs + (answer ? 0 : graceMs)) / 1000} s, ${last}`,
        )
      await new Promise(resolve => setTimeout(resolve, RETRY_PAUSE_MS))
    }
  }
}

async function runProgram(program: ProgramCommand, cwd: string, options: ExecOptions): Promise<Executed> {
  const beganAt = performance.now()
  const timeoutMs = options.silenceMs ?? options.timeoutMs ?? EXEC_TIMEOUT_MS
  const child = spawn(program.file, program.args, { cwd, env: program.env, signal: options.signal })
  const collected: { stdout: Buffer[]; stderr: Buffer[] } = { stdout: [], stderr: [] }
  let bytes = 0
  let late = false
  const collect = (name: 'stdout' | 'stderr') => (chunk: Buffer) => {
    bytes += chunk.length
    if (bytes > OUTPUT_BYTES_MAX) child.kill('SIGKILL')
    else collected[name].push(chunk)
  }
  child.stderr.on('data', collect('stderr'))
  const drained = options.output ? pipeline(child.stdout, options.output) : undefined
  if (drained === undefined) child.stdout.on('data', collect('stdout'))
  const timer = setTimeout(() => {
    late = true
    child.kill('SIGKILL')
  }, timeoutMs)
  if (options.silenceMs !== undefined) {
    child.stdin.on('drain', () => timer.refresh())
    for (const stream of [child.stdout, child.stderr]) stream.on('data', () => timer.refresh())
  }
  try {
    // A command that ends before it has read its input is judged by its status.
    child.stdin.on('error', () => undefined)
    const fed = pipeline(options.input ?? Readable.from([]), child.stdin).catch(error => {
      if (child.exitCode === null || !isClosedPipe(error)) throw error
    })
    const ended = new Promise<number>((resolve, reject) => {
      child.on('error', reject)
      child.on('close', code => resolve(code ?? SSH_FAILED))
    })
    const [end, ...others] = await Promise.allSettled([ended, drained, fed])
    if (end.status === 'rejected') throw end.reason
    const text = (name: 'stdout' | 'stderr') => Buffer.concat(collected[name]).toString('utf8')
    const ranS = Math.round((performance.now() - beganAt) / 1000)
    const ran = options.silenceMs === undefined ? '' : `${ranS} s, without progress for `
    if (late)
      throw new TimeoutError(
        `\`${program.args.at(-1)}\`: timed out after ${ran}${timeoutMs / 1000} s: ${text('stderr').trim()}`,
      )
    const failed = others.find(other => other.status === 'rejected')
    if (failed && end.value === 0) throw failed.reason
    return { stdout: text('stdout'), stderr: text('stderr'), code: end.value }
  } finally {
    clearTimeout(timer)
  }
}
