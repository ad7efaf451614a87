import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { errorCode, UserError } from '#lib/errors.ts'
import { tryTool } from '#lib/host/run.ts'
import { printable } from '#lib/printable.ts'
import type { Destination } from '../destination.ts'
import type { Script } from '../script.ts'
import {
  BEGINNING,
  FOR_SCRIPTS,
  inputOf,
  optionsOf,
  quotedPath,
  type Route,
  remoteCommand,
  type Sudo,
} from '../ssh-arguments.ts'
import { LOGIN_REFUSED, type Obstacle, refusalOf, SSH_FAILED } from '../ssh-refusals.ts'
import { Watchdog } from './watchdog.ts'

export interface RunOptions {
  /** The script's input. */
  input?: AsyncIterable<Uint8Array | string>
  /** Receives the output, which the result then lacks. */
  output?: (bytes: Buffer) => Promise<void> | void
  /** Receives each line of the script's errors. */
  onLine?: (line: string) => void
  /**
   * The time for which the script may take no input and print nothing. `Infinity` is for work that cannot show its
   * progress: ssh's keep-alive then bounds the wait for a dead server, and the user ends any other.
   */
  timeoutMs?: number
  /** Runs it as the user who logs in, and not as root. */
  isUnprivileged?: boolean
  /** ssh may ask at the terminal. */
  mayAsk?: boolean
  /** The script's errors include the server's banner, in which PAM says why it refuses an account. */
  showsBanner?: boolean
}

/** `Shell` runs scripts as root on one server. */
export interface Shell {
  /** @returns the output of a script that ends well @throws Unreachable, or UserError with the script's last line */
  run(script: Script, options?: RunOptions): Promise<string>
  /** Closes the connection. The next script logs in again. */
  hangUp(): Promise<void>
}

/** `Unreachable` says that there was no login, or that the connection broke. */
export class Unreachable extends UserError {
  readonly reason: string
  readonly kind: Obstacle

  /** @param kind may be left out only if the reason is the last line of ssh or sudo */
  constructor(name: string, reason: string, kind: Obstacle = obstacleIn(reason)) {
    super(`${name} is unreachable: ${reason}`)
    this.reason = reason
    this.kind = kind
  }

  /** The server has answered, and trying again does not help. */
  get isRefused(): boolean {
    return this.kind !== 'connection'
  }
}

/** ssh has one exit status for all failures, so only its words tell them apart. */
function obstacleIn(line: string): Obstacle {
  if (LOGIN_REFUSED.test(line)) return 'login'
  return /sudo/.test(line) ? 'sudo' : 'connection'
}

const SILENCE_MS_MAX = 600_000
const OUTPUT_BYTES_MAX = 16 << 20
const LINE_LENGTH_MAX = 400
/** So much is kept of the end of what a server says in place of a script. */
const SAID_LENGTH_MAX = 4096
/** sudo waits for ever for a second try, if the password was changed since the login. */
const PASSWORD_MS_MAX = 120_000
/** A password is typed once, so the connection must outlast a build and the user's reading of the plan. */
const PERSIST = '30m'

/** `SshShell` is a `Shell` by the user's ssh. Its scripts share one connection. */
export class SshShell implements Shell {
  sudo: Sudo
  readonly #name: string
  readonly #route: Route
  readonly #folder: string
  readonly #signal: AbortSignal
  readonly #destination: Destination
  #socket: string | undefined

  /**
   * @param place.folder for the socket of the connection
   * @param place.destination as the user typed it, for advice
   */
  constructor(
    name: string,
    route: Route,
    sudo: Sudo,
    place: { folder: string; signal: AbortSignal; destination?: Destination },
  ) {
    this.#name = name
    this.#route = route
    this.sudo = sudo
    this.#folder = place.folder
    this.#signal = place.signal
    this.#destination = place.destination ?? { host: route.host }
  }

  async run(script: Script, options: RunOptions = {}): Promise<string> {
    this.#signal.throwIfAborted()
    const { timeoutMs = SILENCE_MS_MAX } = options
    const sudo: Sudo = options.isUnprivileged ? { kind: 'none' } : this.sudo
    using watchdog = new Watchdog(timeoutMs)
    const words = [...this.#arguments(options), remoteCommand(sudo)]
    const child = spawn('ssh', words, { signal: AbortSignal.any([this.#signal, watchdog.signal]) })
    const ended = new Promise<number | Error>(resolve => {
      child.on('error', resolve).on('close', status => resolve(status ?? SSH_FAILED))
    })
    let [last, stderr] = ['', '']
    child.stderr.on('data', watchdog.reset)
    createInterface({ input: child.stderr }).on('line', line => {
      last = printable(line).trim().slice(0, LINE_LENGTH_MAX) || last
      stderr = `${stderr}${line.slice(0, LINE_LENGTH_MAX)}\n`.slice(-SAID_LENGTH_MAX)
      options.onLine?.(printable(line))
    })
    // A script may end before it has read its input, and is then judged by its status.
    let unread: unknown
    const begun = Promise.withResolvers<void>()
    const input = async function* () {
      yield* opening(script, sudo, Promise.race([begun.promise, ended]))
      try {
        for await (const piece of options.input ?? []) {
          yield piece
          watchdog.reset()
        }
      } catch (error) {
        unread = error
        child.kill()
      }
    }
    pipeline(input, child.stdin).catch(() => undefined)
    const { text, hasBegun } = await readOutput(
      child.stdout,
      options.output,
      watchdog.reset,
      begun.resolve,
    ).catch((error: unknown) => {
      child.kill()
      throw error instanceof RangeError
        ? new UserError(`${this.#name}: ${script.name}: ${error.message}`)
        : error
    })
    const status = await ended
    this.#signal.throwIfAborted()
    if (unread !== undefined) throw unread
    if (errorCode(status) === 'ENOENT') throw new UserError('ssh is missing', "install OpenSSH's client")
    if (watchdog.signal.aborted)
      throw new Unreachable(this.#name, `${script.name} ${watchdog.describe()}`, 'connection')
    if (status instanceof Error) throw status
    if (!hasBegun) {
      const { reason, kind } = refusalOf({ status, stdout: text, stderr }, this.#destination)
      throw new Unreachable(this.#name, reason, kind)
    }
    if (status === SSH_FAILED)
      throw new Unreachable(this.#name, last || 'the connection was closed', 'connection')
    if (status !== 0)
      throw new UserError(`${this.#name}: ${script.name} failed: ${last || `status ${status}`}`)
    return text
  }

  async hangUp(): Promise<void> {
    if (this.#socket === undefined) return
    const words = this.#arguments({})
    this.#socket = undefined
    // It fails if there is no connection, which is what is wanted.
    await tryTool('ssh', ['-O', 'exit', ...words]).catch(() => undefined)
  }

  #arguments({ mayAsk, showsBanner }: RunOptions): string[] {
    this.#socket ??= join(this.#folder, randomBytes(4).toString('hex'))
    const sharing = { ControlMaster: 'auto', ControlPath: quotedPath(this.#socket), ControlPersist: PERSIST }
    const settings = {
      ...FOR_SCRIPTS,
      ...sharing,
      ...(showsBanner && { LogLevel: 'INFO' }),
      BatchMode: mayAsk ? 'no' : 'yes',
    }
    return [...optionsOf(settings), ...this.#route.options, '--', this.#route.host]
  }
}

/** `opening` sends a script only when sudo is done with the password: sudo-rs reads ahead, and drops what follows it. */
async function* opening(script: Script, sudo: Sudo, begun: Promise<unknown>): AsyncGenerator<Buffer> {
  const bytes = inputOf(script, sudo)
  const scriptAt = sudo.kind === 'password' ? bytes.indexOf('\n') + 1 : 0
  if (scriptAt > 0) {
    yield bytes.subarray(0, scriptAt)
    await Promise.race([begun, sleep(PASSWORD_MS_MAX, undefined, { ref: false })])
  }
  yield bytes.subarray(scriptAt)
}

/** `readOutput` returns what follows `BEGINNING`, or else the end of what came in its place. */
async function readOutput(
  stream: AsyncIterable<Buffer>,
  output: RunOptions['output'],
  onProgress: () => void,
  onBegun: () => void,
): Promise<{ text: string; hasBegun: boolean }> {
  let greeting: Buffer | undefined = Buffer.alloc(0)
  const pieces: Buffer[] = []
  let size = 0
  for await (let piece of stream) {
    onProgress()
    if (greeting !== undefined) {
      const all: Buffer = Buffer.concat([greeting.subarray(-SAID_LENGTH_MAX), piece])
      const at = all.indexOf(BEGINNING)
      greeting = at < 0 ? all : undefined
      if (at < 0) continue
      onBegun()
      piece = all.subarray(at + BEGINNING.length)
    }
    size += piece.length
    if (output !== undefined) await output(piece)
    else if (size > OUTPUT_BYTES_MAX) throw new RangeError(`its answer exceeds ${OUTPUT_BYTES_MAX >> 20} MiB`)
    else pieces.push(piece)
  }
  return { text: (greeting ?? Buffer.concat(pieces)).toString('utf8'), hasBegun: greeting === undefined }
}
