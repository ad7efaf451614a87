import { type ChildProcess, spawn } from 'node:child_process'
import { hash } from 'node:crypto'
import { mkdir, rename, rm } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { createInterface } from 'node:readline'
import { pipeline } from 'node:stream/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { spareBytes } from '#lib/apps/backup/schedule.ts'
import type { Usage } from '#lib/apps/machines.ts'
import { isAppName } from '#lib/apps/names.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { isThere, namesIn, readIfThere } from '#lib/host/files.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { runTool } from '#lib/host/run.ts'
import { Turns } from '#lib/turns.ts'
import type { Exchange } from '../../api/host/exchange.ts'
import { Refusal } from '../../api/refusal.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import { BACKUPS_FOLDER, folderOf, type Places } from './places.ts'
import { RUN_FOLDER } from './work.ts'

const FILE =
  /^\/v1\/repositories(\/(?:cluster|apps\/[a-z0-9][\w-]*(?:\.app)?)\/(?:config|(data|index|keys|locks|snapshots)\/(?:[0-9a-f]{64})?))$/
const GREETING = /^(Data directory|Authentication|Private repositories|start server)/
const START_MS_MAX = 60_000
const START_POLL_MS = 100
const IDLE_MS = 60_000
const NO_ROOM = 507

/** `Shelf` is the store of this machine's restic repositories. It serves them by restic's REST server while others ask. */
export class Shelf {
  readonly #context: Context
  readonly #places: Places
  readonly #folder: string
  readonly #turns = new Turns()
  /** A new repository waits for the answers of other machines, which must not wait for it. */
  readonly #fitting = new Turns()
  #server: Promise<ChildProcess> | undefined
  #requests = 0
  #idle: NodeJS.Timeout | undefined

  constructor(context: Context, places: Places) {
    this.#context = context
    this.#places = places
    this.#folder = context.root + BACKUPS_FOLDER
  }

  async usage(): Promise<Usage> {
    await mkdir(`${this.#folder}/apps`, { recursive: true, mode: 0o700 })
    return await this.#context.tools.usageOf(this.#folder)
  }

  async apps(): Promise<string[]> {
    await this.#fitting.take(() => this.#fitPassword())
    return (await namesIn(`${this.#folder}/apps`)).map(name => name.replace(/\.app$/, '')).filter(isAppName)
  }

  pathOf(name: string): string {
    return `${this.#folder}/${folderOf(name)}`
  }

  async bytesOf(name: string): Promise<number> {
    return Number.parseInt(
      `${await runTool('du', ['--summarize', '--bytes', this.pathOf(name)]).catch(() => 0)}`,
      10,
    )
  }

  /** Makes a repository if there is none. Only this machine does, so no two keys are ever written into one. */
  ensure(name: string, like: () => Promise<Repository | undefined>): Promise<Repository> {
    return this.#turns.take(async () => {
      await this.#fitting.take(() => this.#fitPassword())
      if (await isThere(this.pathOf(name))) return this.#places.own(name)
      await this.usage()
      const [fresh, source] = [this.#places.own(name, '.new'), await like()]
      await rm(`${this.#folder}/.new`, { recursive: true, force: true })
      await fresh.init(source)
      await runTool('sync', ['--file-system', this.#folder])
      await rename(`${this.#folder}/.new`, this.pathOf(name))
      await syncDirectory(`${this.pathOf(name)}/..`)
      return this.#places.own(name)
    })
  }

  remove(name: string): Promise<boolean> {
    return this.#turns.take(async () => {
      const [doomed, wasThere] = [`${this.#folder}/.deleted`, await isThere(this.pathOf(name))]
      await rm(doomed, { recursive: true, force: true })
      if (wasThere) await rename(this.pathOf(name), doomed)
      await rm(doomed, { recursive: true, force: true })
      return wasThere
    })
  }

  /** Passes a request of restic on. */
  async serve(exchange: Exchange): Promise<void> {
    const { method, headers } = exchange.request
    const [, path, kind] = FILE.exec(exchange.path) ?? []
    if (path === undefined) throw new Refusal(404, 'this is not a file of a repository')
    if (
      method === 'POST' &&
      kind === 'data' &&
      spareBytes(await this.usage()) < Number(headers['content-length'] ?? 0)
    )
      throw new Refusal(NO_ROOM, 'the disk has too little room')
    this.#requests++
    clearTimeout(this.#idle)
    try {
      this.#server ??= this.#start()
      await this.#server
      const answer = await new Promise<IncomingMessage>((resolve, reject) => {
        const call = request({ socketPath: this.#socket(), method, path, headers, agent: false }, resolve)
        pipeline(exchange.bytes(), call.on('error', reject)).catch(reject)
      }).catch((error: Error) => {
        // The server closes the connection when it refuses an upload. restic then tries again.
        throw new Refusal(502, `restic-rest-server: ${error.message}`)
      })
      await exchange.relay(answer)
    } finally {
      if (--this.#requests === 0) this.#idle = setTimeout(() => void this.#stop(), IDLE_MS).unref()
    }
  }

  async #start(): Promise<ChildProcess> {
    const { root, tools, signal, log } = this.#context
    await mkdir(root + RUN_FOLDER, { recursive: true, mode: 0o700 })
    await rm(this.#socket(), { force: true })
    const flags = ['--no-auth', '--listen', `unix:${this.#socket()}`, '--path', this.#folder]
    const [program, ...words] = [...tools.prefix, 'restic-rest-server', ...flags]
    const server = spawn(program!, words, { stdio: ['ignore', 'ignore', 'pipe'], signal })
    createInterface({ input: server.stderr }).on('line', line => GREETING.test(line) || log(line))
    const own = this.#server
    let hasEnded = false
    const onEnd = (): void => {
      hasEnded = true
      if (this.#server === own) this.#server = undefined
    }
    server.on('error', onEnd).on('exit', onEnd)
    for (let waitedMs = 0; !(await isThere(this.#socket())); waitedMs += START_POLL_MS) {
      if (waitedMs > START_MS_MAX) server.kill('SIGKILL')
      if (hasEnded)
        throw new UserError(
          'restic-rest-server does not start',
          `see fleetctl ssh ${thisMachine()} journalctl -u appd`,
        )
      await pause(START_POLL_MS)
    }
    return server
  }

  /** SIGKILL, because an orderly end would remove the socket of the next server. */
  async #stop(): Promise<void> {
    const server = this.#server
    this.#server = undefined
    ;(await server?.catch(() => undefined))?.kill('SIGKILL')
  }

  #socket(): string {
    return `${this.#context.root}${RUN_FOLDER}/rest.sock`
  }

  /** `recover` brings another password. The repositories of the earlier one are set aside, and not deleted. */
  async #fitPassword(): Promise<void> {
    const { records, log } = this.#context
    const password = records.get('settings')?.password
    if (password === undefined) return
    const [file, id] = [`${this.#folder}/.password-id`, hash('sha256', password).slice(0, 16)]
    const old = (await readIfThere(file))?.toString()
    if (old === id) return
    await mkdir(this.#folder, { recursive: true, mode: 0o700 })
    for (const name of old === undefined ? [] : ['apps', 'cluster', 'logs']) {
      if (!(await isThere(`${this.#folder}/${name}`))) continue
      await rename(`${this.#folder}/${name}`, `${this.#folder}/${name}.other-${old}-${Date.now()}`)
      log(`backups: the cluster has another password, so ${BACKUPS_FOLDER}/${name} is renamed`)
    }
    await replaceFile(file, id, { mode: 0o600 })
  }
}
