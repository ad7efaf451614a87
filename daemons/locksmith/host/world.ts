import { type FSWatcher, rmSync, watch, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { errorCode } from '#lib/errors.ts'
import type { KeyConnection } from '#lib/etcd/host/open.ts'
import { STATUS_FILE } from '../client.ts'
import type { Apps } from '../core/apps.ts'
import type { RebootLock } from '../core/lock.ts'
import type { StoreSettings } from '../core/locksmith-flags.ts'
import type { CoordinatorState, World } from '../core/world.ts'
import { LocalApps } from './apps.ts'
import { checkForUpdate, confirmUpdate, isGoingDown } from './bus.ts'
import type { Coordinator } from './coordinator.ts'
import { MachineHealth } from './health.ts'
import { LocalMachine } from './machine.ts'
import { lockOf, openStore } from './store.ts'
import { findTerminals, writeToTerminals } from './terminals.ts'

export interface LocalWorldOptions {
  env: NodeJS.ProcessEnv
  coordinator: Coordinator
  /** In place of the real ones, for tests. */
  machine?: LocalMachine
  health?: MachineHealth
  apps?: Apps
}

/** This machine, as the daemon sees it. */
export class LocalWorld implements World {
  readonly machine: LocalMachine
  readonly apps: Apps
  readonly #env: NodeJS.ProcessEnv
  readonly #coordinator: Coordinator
  readonly #health: MachineHealth
  readonly #clients = new Map<string, KeyConnection>()

  constructor(options: LocalWorldOptions) {
    const { env, coordinator } = options
    this.#env = env
    this.#coordinator = coordinator
    this.machine = options.machine ?? new LocalMachine(env)
    this.apps = options.apps ?? new LocalApps()
    this.#health = options.health ?? new MachineHealth(env)
  }

  now(): number {
    return performance.now()
  }

  date(): Date {
    return new Date()
  }

  pause(ms: number, signal: AbortSignal): Promise<void> {
    return pauseBeside(this.machine.files.need, ms, signal)
  }

  async health(store: StoreSettings): ReturnType<World['health']> {
    const client = await this.#client(store)
    const trouble = await this.#health.trouble(await this.machine.id(), client.http, signal =>
      client.members(signal),
    )
    return { trouble, slot: await this.#health.slot(), uptimeMs: this.#health.uptimeMs() }
  }

  async logins(): Promise<number> {
    return (await findTerminals(this.#env)).length
  }

  async warn(line: string): Promise<void> {
    await writeToTerminals(await findTerminals(this.#env), line, new Date().toString())
  }

  confirm(): Promise<void> {
    return confirmUpdate(this.#env)
  }

  check(): Promise<void> {
    return checkForUpdate(this.#env)
  }

  async lock(settings: StoreSettings): Promise<RebootLock> {
    return lockOf(await this.#client(settings), settings)
  }

  tell(state: CoordinatorState): Promise<void> {
    return this.#coordinator.tell(state)
  }

  isGoingDown(): Promise<boolean> {
    return isGoingDown(this.#env)
  }

  log(line: string): void {
    process.stderr.write(`locksmithd: ${line}\n`)
    showStatus(() => writeFileSync(STATUS_FILE, `${line}\n`))
  }

  close(): void {
    showStatus(() => rmSync(STATUS_FILE, { force: true }))
    for (const client of this.#clients.values()) client.close()
  }

  async #client(settings: StoreSettings): Promise<KeyConnection> {
    const key = JSON.stringify(settings)
    const known = this.#clients.get(key)
    if (known !== undefined) return known
    const client = await openStore(settings, 'LOCKSMITHD_ETCD_API')
    client.followTlsFiles(line => this.log(line))
    this.#clients.set(key, client)
    return client
  }
}

/** The status is only for the dashboard, so a file that cannot be changed stops nothing. */
function showStatus(change: () => void): void {
  try {
    change()
  } catch (error) {
    if (errorCode(error) === undefined) throw error
  }
}

/** Resolves after the time, when the signal is aborted, or when a file comes, goes or changes. */
export function pauseBeside(path: string, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise(resolve => {
    let watcher: FSWatcher | undefined
    const end = (): void => {
      clearTimeout(timer)
      watcher?.close()
      signal.removeEventListener('abort', end)
      resolve()
    }
    const timer = setTimeout(end, ms)
    signal.addEventListener('abort', end, { once: true })
    if (signal.aborted) return end()
    try {
      watcher = watch(dirname(path), (_, name) => {
        if (name === null || name === basename(path)) end()
      })
      watcher.on('error', () => undefined) // The folder has gone; the timer still ends the pause.
    } catch {
      // There is no such folder before the first update.
    }
  })
}
