// One SSH connection carries all that a command asks of a cluster.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { request } from 'node:http'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { errorCode } from '#lib/errors.ts'
import { tryTool } from '#lib/host/run.ts'
import { printable } from '#lib/printable.ts'
import { type Access, Failure } from '../../../daemons/fleetctl/io.ts'
import { BEGINNING, FOR_SCRIPTS, optionsOf, quotedPath } from '../../cluster/ssh-arguments.ts'
import { refusalOf, SSH_FAILED } from '../../cluster/ssh-refusals.ts'

/** `Entry` is a machine through which a cluster can be reached. */
export interface Entry {
  name: string
  /** Its address in the cluster, by which fleet names it. */
  address: string
  /** Its ID and the address of its visitors, if it is in a cluster's folder. */
  visited?: readonly [id: string, address: string]
  /** Returns ssh's command line up to the destination. The given options overrule all others. */
  ssh(options: readonly string[]): Promise<string[]>
}

/** A login across an ocean takes half of this. A dead machine costs no more, since the next one is asked then. */
const HEAD_START_MS = 3000
const ANSWER_MS_MAX = 15_000
/** ssh bounds its own connect, but not a jump host's, a key that waits for a touch, or a login that hangs. */
const LOGIN_MS_MAX = 180_000
const SAID_LENGTH_MAX = 4096
/** The path of a socket has about 100 bytes, and macOS's own temporary folder takes half of them. */
const TEMPORARY_LENGTH_MAX = 40
const FLEET_SOCKET = '/var/run/fleet.sock'
const UNAVAILABLE = 503
/** A dead machine is noticed within a minute, and a command that follows something goes on through another. */
const MASTER = {
  ...FOR_SCRIPTS,
  ServerAliveCountMax: 3,
  BatchMode: 'yes',
  ControlMaster: 'yes',
  ControlPersist: 'no',
}

/** `SshAccess` goes through the first machine whose fleet reaches etcd. Its connections end with the process. */
export class SshAccess implements Access {
  readonly #entries: readonly Entry[]
  readonly #note: (line: string) => void
  readonly #connections = new Map<Entry, Connection>()
  readonly #told = new Set<Entry>()
  #current: Entry | undefined
  #folder: string | undefined
  #opened = 0

  constructor(entries: readonly Entry[], note: (line: string) => void) {
    this.#entries = entries
    this.#note = note
  }

  get publicAddresses(): Record<string, string> {
    return Object.fromEntries(this.#entries.flatMap(({ visited }) => (visited ? [visited] : [])))
  }

  async forward(targets: readonly string[]): Promise<string[]> {
    this.#current = await this.#choose()
    return await this.#connection(this.#current).forward(targets)
  }

  async login(address: string, options: readonly string[]): Promise<string[]> {
    const entry = this.#entries.find(one => one.address === address)
    if (entry === undefined)
      throw new Failure(`the machine at ${printable(address)} is not one of this cluster's, or does not run`)
    // A shared connection forwards no agent.
    const shared = options.includes('-A') ? undefined : this.#connections.get(entry)
    const sharing = shared?.isOpen ? { ControlMaster: 'no', ControlPath: quotedPath(shared.socket) } : {}
    const quiet = { RemoteCommand: 'none', ClearAllForwardings: 'yes', LogLevel: 'ERROR' }
    const terminal = options.includes('-t') ? [] : ['-T']
    return await entry.ssh([...options, ...terminal, ...optionsOf({ ...quiet, ...sharing })])
  }

  /** A machine that is cut off from the others would answer nothing but 503, so it is the last choice. */
  async #choose(): Promise<Entry> {
    const entries = this.#entries.toSorted(
      (a, b) => Number(b === this.#current) - Number(a === this.#current),
    )
    const healthy = Promise.withResolvers<Entry>()
    const [unwell, failures] = [[] as Entry[], new Map<Entry, Error>()]
    const attempts: Promise<void>[] = []
    const attempt = async (entry: Entry): Promise<void> => {
      if (await this.#connection(entry).isHealthy()) healthy.resolve(entry)
      else unwell.push(entry)
    }
    let found: Entry | undefined
    for (const entry of entries) {
      attempts.push(attempt(entry).catch(error => void failures.set(entry, error)))
      const isLast = attempts.length === entries.length
      const waits = isLast
        ? [Promise.all(attempts)]
        : [attempts.at(-1), sleep(HEAD_START_MS, undefined, { ref: false })]
      found = await Promise.race([healthy.promise, Promise.race(waits).then(() => undefined)])
      if (found) break
    }
    const chosen = found ?? unwell[0]
    if (chosen === undefined) {
      const [first, others] = [failures.get(entries[0]!)!, entries.length - 1]
      if (!(first instanceof Failure) || others === 0) throw first
      throw new Failure(
        `${first.message}; ${others === 1 ? 'so is the other' : `so are the other ${others}`}`,
      )
    }
    for (const [entry, { message }] of failures) {
      if (!this.#told.has(entry)) this.#note(`${message}; going through ${chosen.name}`)
      this.#told.add(entry)
    }
    return chosen
  }

  #connection(entry: Entry): Connection {
    if (this.#connections.get(entry)?.hasEnded !== false)
      this.#connections.set(entry, new Connection(entry, join(this.#sockets(), `${this.#opened++}`)))
    return this.#connections.get(entry)!
  }

  #sockets(): string {
    if (this.#folder !== undefined) return this.#folder
    const folder = mkdtempSync(join(tmpdir().length > TEMPORARY_LENGTH_MAX ? '/tmp' : tmpdir(), 'orlop-'))
    process.once('exit', () => {
      for (const connection of this.#connections.values()) connection.end()
      rmSync(folder, { recursive: true, force: true })
    })
    // A signal's default action would skip that.
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
      process.on(signal, () => process.exit(128 + constants.signals[signal]))
    this.#folder = folder
    return folder
  }
}

/** `Connection` is an ssh that others share through its control socket. */
class Connection {
  readonly socket: string
  isOpen = false
  hasEnded = false
  readonly #entry: Entry
  readonly #opening: Promise<void>
  readonly #forwards = new Map<string, Promise<string>>()
  #child: ChildProcess | undefined

  constructor(entry: Entry, socket: string) {
    this.#entry = entry
    this.socket = socket
    this.#opening = this.#open().catch(error => {
      this.end()
      throw error
    })
  }

  async forward(targets: readonly string[]): Promise<string[]> {
    await this.#opening
    for (const target of targets)
      if (!this.#forwards.has(target))
        this.#forwards.set(target, this.#forwardOne(target, this.#forwards.size))
    return await Promise.all(targets.map(target => this.#forwards.get(target)!))
  }

  /** @throws Failure if there is no login */
  async isHealthy(): Promise<boolean> {
    const [socketPath] = await this.forward([FLEET_SOCKET])
    return await new Promise(resolve => {
      const options = {
        socketPath,
        path: '/fleet/v1/machines',
        agent: false,
        signal: AbortSignal.timeout(ANSWER_MS_MAX),
      }
      request(options, answer => resolve(answer.resume().statusCode !== UNAVAILABLE))
        .on('error', () => resolve(false))
        .end()
    })
  }

  end(): void {
    this.isOpen = false
    this.hasEnded = true
    this.#child?.kill()
    rmSync(this.socket, { force: true })
  }

  /** `cat` ends with its input, so no ssh outlives this process, even if that is killed. */
  async #open(): Promise<void> {
    const [program, ...words] = await this.#entry.ssh(
      optionsOf({ ...MASTER, ControlPath: quotedPath(this.socket) }),
    )
    const child = spawn(program!, [...words, `echo ${BEGINNING.trim()}; exec cat`])
    this.#child = child
    const said = { stdout: '', stderr: '' }
    const begun = Promise.withResolvers<'begun'>()
    for (const name of ['stdout', 'stderr'] as const)
      child[name].on('data', piece => {
        said[name] = `${said[name]}${piece}`.slice(-SAID_LENGTH_MAX)
        if (said.stdout.includes(BEGINNING)) begun.resolve('begun')
      })
    child.on('exit', () => this.end())
    const ended = once(child, 'close').then(
      ([status]) => Number(status ?? SSH_FAILED),
      (error: Error) => error,
    )
    const outcome = await Promise.race([
      begun.promise,
      ended,
      sleep(LOGIN_MS_MAX, 'late' as const, { ref: false }),
    ])
    this.isOpen = outcome === 'begun'
    if (outcome === 'begun') return
    if (outcome === 'late') throw this.#unreachable(`the login takes over ${LOGIN_MS_MAX / 1000} s`)
    if (outcome instanceof Error)
      throw errorCode(outcome) === 'ENOENT'
        ? new Failure("ssh is missing; install OpenSSH's client")
        : outcome
    throw this.#unreachable(refusalOf({ status: outcome, ...said }, { host: this.#entry.name }).reason)
  }

  async #forwardOne(target: string, index: number): Promise<string> {
    const local = `${this.socket}.${index}`
    // The user's own forwards, of ssh_config, would be asked for too.
    const options = ['-F', 'none', '-o', `ControlPath=${quotedPath(this.socket)}`, '-O', 'forward']
    const [program, ...words] = await this.#entry.ssh([...options, '-L', `${local}:${target}`])
    const { status, stderr } = await tryTool(program!, words)
    if (status === 0) return local
    this.end()
    throw this.#unreachable(printable(stderr.trim().split('\n')[0]!))
  }

  #unreachable(reason: string): Failure {
    return new Failure(`${this.#entry.name} is unreachable: ${reason.replace(/\.$/, '')}`)
  }
}
