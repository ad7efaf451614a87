import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { ask } from './ask.ts'
import { type Exit, ServerProcess } from './process.ts'
import type { ServerProgram } from './programs.ts'
import { until } from './until.ts'

/** `READY_TIMEOUT_MS` allows for other load on two cores. */
const READY_TIMEOUT_MS = 30_000
/** `LOG_SHOWN` limits how much of its log is shown when a member is not ready. */
const LOG_SHOWN = 4_000
/** `STATUS_TIMEOUT_MS` limits the wait for a member's status. */
const STATUS_TIMEOUT_MS = 1_000

/** `MemberSetup` says where a member is and what it is started with. */
export interface MemberSetup {
  name: string
  /** Its folder; everything of it is in there. */
  folder: string
  clientUrl: string
  flags: readonly string[]
  program: ServerProgram
}

/** `MemberStatus` is the status that a member reports. */
export interface MemberStatus {
  /** `leader` names the leader that the member knows, or is ''. */
  leader: string
  term: number
  /** `storeIndex` is the index that the member's store has applied. */
  storeIndex: number
}

/** `Member` is one member of a cluster across all its restarts. */
export class Member {
  readonly name: string
  readonly clientUrl: string
  readonly folder: string
  /** `accidents` lists the unexpected exits of its process. */
  readonly accidents: string[] = []
  readonly #setup: MemberSetup
  /** `program` is used from the next start on. */
  program: ServerProgram
  #process: ServerProcess | undefined
  /** `#isEnding` is true when the process is expected to exit. */
  #isEnding = false

  constructor(setup: MemberSetup) {
    this.#setup = setup
    this.program = setup.program
    this.name = setup.name
    this.clientUrl = setup.clientUrl
    this.folder = setup.folder
  }

  get pid(): number | undefined {
    return this.#process?.exit === undefined ? this.#process?.pid : undefined
  }

  get isRunning(): boolean {
    return this.pid !== undefined
  }

  /** `log` is the log of the latest process. */
  get log(): string {
    return this.#process?.log ?? ''
  }

  get dataFolder(): string {
    return join(this.folder, 'data')
  }

  /** Starts the process; it is not ready yet. */
  async start(): Promise<ServerProcess> {
    if (this.isRunning) throw new Error(`${this.name} runs already`)
    this.#isEnding = false
    const life = await ServerProcess.start(this.program, this.#setup.flags, this.folder)
    this.#process = life
    void life.ended.then(({ code, signal }) => {
      if (this.#isEnding || this.#process !== life) return
      this.accidents.push(`${this.name} ended by itself: status ${code}, signal ${signal}\n${life.log}`)
    })
    return life
  }

  /** `startAndEnd` starts a process that is expected to exit, and waits for that. */
  async startAndEnd(timeoutMs: number): Promise<Exit & { log: string }> {
    const life = await this.start()
    this.#isEnding = true
    const exit = await until(`${this.name} to end`, timeoutMs, () => life.exit).catch(async error => {
      await life.kill()
      throw new Error(`${error.message}\n${life.log}`)
    })
    return { ...exit, log: life.log }
  }

  /** `kill` ends the process like a power cut, except that data in the kernel's cache survives. */
  async kill(): Promise<Exit> {
    if (this.#process === undefined) throw new Error(`${this.name} was never started`)
    this.#isEnding = true
    return await this.#process.kill()
  }

  /** Asks it to end. */
  async terminate(timeoutMs: number): Promise<Exit> {
    const life = this.#process
    if (life === undefined) throw new Error(`${this.name} was never started`)
    this.#isEnding = true
    life.signal('SIGTERM')
    return await until(`${this.name} to end on SIGTERM`, timeoutMs, () => life.exit)
  }

  /** `pause` suspends the process until `resume`, and resolves once it has stopped. */
  async pause(): Promise<void> {
    const life = this.#process
    if (life === undefined) throw new Error(`${this.name} was never started`)
    life.signal('SIGSTOP')
    await until(`${this.name} to stand still`, STATUS_TIMEOUT_MS, () => life.isStopped())
  }

  resume(): void {
    this.#process?.signal('SIGCONT')
  }

  /** Resolves when it takes part in the cluster. */
  async ready(timeoutMs: number = READY_TIMEOUT_MS): Promise<void> {
    const state = await until(`${this.name} to be healthy`, timeoutMs, async () => {
      if (!this.isRunning) return 'gone'
      const { status } = await ask(this.clientUrl, { path: '/health', timeoutMs: STATUS_TIMEOUT_MS })
      return status === 200 ? 'healthy' : undefined
    }).catch((error: Error) => {
      throw new Error(`${error.message}\n${this.log.slice(-LOG_SHOWN)}`)
    })
    if (state === 'gone') throw new Error(`${this.name} does not run: ${this.log}`)
  }

  /** Rejects when it does not answer. */
  async status(): Promise<MemberStatus> {
    const [leader, keys] = await Promise.all([
      ask(this.clientUrl, { path: '/v2/members/leader', timeoutMs: STATUS_TIMEOUT_MS }),
      ask(this.clientUrl, { path: '/v2/keys/', timeoutMs: STATUS_TIMEOUT_MS }),
    ])
    return {
      leader: leader.status === 200 ? (JSON.parse(leader.text) as { name: string }).name : '',
      term: Number(keys.headers['x-raft-term']),
      storeIndex: Number(keys.headers['x-etcd-index']),
    }
  }

  /** Ends it and removes its folder. */
  async remove(): Promise<void> {
    if (this.#process !== undefined) await this.kill()
    await rm(this.folder, { recursive: true, force: true })
  }
}
