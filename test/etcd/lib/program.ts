import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import type { Test } from 'tap'
import { ClientAgent, type ClientTls, request } from '#lib/http/host/client.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
/** Polling returns as soon as it succeeds, so this is only a limit. A busy host can be slow to start a process. */
const TIMEOUT_MS = 90_000
/** The limit for a program's first line. Loading its modules can take minutes at a low priority on a busy host. */
const START_TIMEOUT_MS = 300_000
const ASK_TIMEOUT_MS = 15_000
const POLL_MS = 20

let addresses = 0

/** An address of this machine that no other test uses. */
export function ownAddress(): string {
  addresses += 1
  return `127.${128 + ((process.pid >> 8) & 63)}.${process.pid & 255}.${addresses}`
}

/** `ownFolder` creates a folder that is removed after the test. */
export async function ownFolder(t: Test): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-etcd-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  return folder
}

/** `until` polls until `look` returns a value. On timeout it throws with the last error. */
export async function until<T>(
  what: string,
  look: () => Promise<T | undefined> | T | undefined,
  timeoutMs = TIMEOUT_MS,
): Promise<T> {
  const deadline = performance.now() + timeoutMs
  let problem = ''
  while (performance.now() < deadline) {
    try {
      const found = await look()
      if (found !== undefined && found !== false) return found
    } catch (error) {
      problem = (error as Error).message
    }
    await new Promise(done => setTimeout(done, POLL_MS))
  }
  throw new Error(`waited ${timeoutMs / 1000} s for ${what}; ${problem}`)
}

/** `Program` represents one run of one of our programs. */
export class Program {
  log = ''
  out = ''
  status: number | NodeJS.Signals | undefined
  readonly #child: ChildProcess

  /** @param wrapper a program and its arguments that starts ours */
  constructor(
    t: Test,
    module: string,
    args: readonly string[],
    env: Record<string, string> = {},
    wrapper: readonly string[] = [],
  ) {
    const words = ['--disable-warning=ExperimentalWarning', join(ROOT, module), ...args]
    const [file, ...rest] = [...wrapper, process.execPath, ...words]
    // The runner's cache of compiled modules stays, because it halves the time of a start.
    const bare = Object.entries(process.env).filter(
      ([name]) => !/^(ETCD_|DISC_|NODE_(?!COMPILE_CACHE)|TAP)/.test(name),
    )
    this.#child = spawn(file!, rest, {
      env: { ...Object.fromEntries(bare), ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#child.stdout!.setEncoding('utf8').on('data', (text: string) => {
      this.out += text
    })
    this.#child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.log += text
    })
    this.#child.on('close', (code, signal) => {
      this.status = code ?? signal ?? -1
    })
    t.teardown(() => this.kill())
  }

  /** `says` resolves once the log contains `text`, and rejects if the program exits without logging it. */
  async says(text: string | RegExp): Promise<void> {
    const has = () => (typeof text === 'string' ? this.log.includes(text) : text.test(this.log))
    const hasStarted = () => this.log !== '' || this.out !== '' || this.status !== undefined
    await until('the first line of the program', hasStarted, START_TIMEOUT_MS)
    const hasOrEnded = () => has() || this.status !== undefined || undefined
    await until(`${text} in the log`, hasOrEnded).catch((error: Error) => {
      throw new Error(`${error.message}\n${this.log}`)
    })
    if (!has()) throw new Error(`ended with ${this.status} without ${text}: ${this.log}`)
  }

  get pid(): number {
    return this.#child.pid!
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal)
  }

  /** The status, or the signal that it died of. */
  async ended(): Promise<number | NodeJS.Signals> {
    return await until('the end', () => this.status).catch((error: Error) => {
      throw new Error(`${error.message}\n${this.log}`)
    })
  }

  async kill(): Promise<void> {
    if (this.status !== undefined) return
    this.#child.kill('SIGKILL')
    await this.ended()
  }
}

/** `PlaceOptions` sets the URL schemes and TLS settings of a `Place`. */
export interface PlaceOptions {
  client?: 'http' | 'https'
  peer?: 'http' | 'https'
  /** Clients present and trust these certificates. */
  tls?: ClientTls
}

/** A place for a member: its address and its folder. */
export class Place {
  readonly name: string
  readonly folder: string
  readonly address: string
  readonly clientUrl: string
  readonly peerUrl: string
  /** Clients present and trust these certificates. A change applies from the next request. */
  tls: ClientTls

  constructor(name: string, folder: string, options: PlaceOptions = {}) {
    const { client = 'http', peer = 'http', tls = {} } = options
    this.address = ownAddress()
    this.name = name
    this.folder = join(folder, name)
    this.clientUrl = `${client}://${this.address}:2379`
    this.peerUrl = `${peer}://${this.address}:2380`
    this.tls = tls
  }

  /** Its part of `--initial-cluster`. */
  get entry(): string {
    return `${this.name}=${this.peerUrl}`
  }

  get flags(): string[] {
    // biome-ignore format: a flag and its value share a line
    return [
      '--name', this.name, '--data-dir', this.folder,
      '--listen-client-urls', this.clientUrl, '--advertise-client-urls', this.clientUrl,
      '--listen-peer-urls', this.peerUrl, '--initial-advertise-peer-urls', this.peerUrl,
      '--heartbeat-interval', '50', '--election-timeout', '500',
    ]
  }

  start(t: Test, flags: readonly string[]): Program {
    return new Program(t, 'daemons/etcd/main.ts', [...this.flags, ...flags])
  }

  async set(key: string, value: string): Promise<number> {
    const { status } = await this.ask('PUT', `/v2/keys${key}`, `value=${value}`)
    return status
  }

  async get(key: string): Promise<string | undefined> {
    const { body } = await this.ask('GET', `/v2/keys${key}?quorum=true`)
    return (JSON.parse(body) as { node?: { value?: string } }).node?.value
  }

  async ask(method: string, path: string, form?: string): Promise<{ status: number; body: string }> {
    const isJson = form?.startsWith('{')
    const type = isJson ? 'application/json' : 'application/x-www-form-urlencoded'
    const agent = new ClientAgent({ tls: this.tls })
    const answer = await request({
      url: this.clientUrl + path,
      method,
      timeoutMs: ASK_TIMEOUT_MS,
      agent,
      ...(form === undefined ? {} : { body: form, headers: { 'Content-Type': type } }),
    }).finally(() => agent.close())
    return { status: answer.status, body: answer.body.toString() }
  }

  /** `members` lists the members. A member that has not started has the name ''. */
  async members(): Promise<{ id: string; name: string; peerURLs: string[] }[]> {
    const { body } = await this.ask('GET', '/v2/members')
    return (JSON.parse(body) as { members: { id: string; name: string; peerURLs: string[] }[] }).members
  }
}

/** A wrapper for `Program` under which file modes count for root too, as they do for the user of a service. */
export const UNPRIVILEGED: readonly string[] =
  process.getuid!() === 0 ? ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] : []
