// Machines that have only appd's routes for logs, over journals that Debian's systemd-journal-remote writes.

import { EventEmitter, once } from 'node:events'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Journal } from 'systemd-journald-ts'
import type { AppBody } from '#lib/apps/shapes.ts'
import { journalRoute } from '../../../daemons/apps/api/host/journal.ts'
import { logRoutes } from '../../../daemons/apps/api/host/logs.ts'
import { type MachineParts, machineRoutes } from '../../../daemons/apps/api/host/machine.ts'
import { ApiServer, type Route } from '../../../daemons/apps/api/host/server.ts'
import { type FleetView, SiteAway } from '../../../daemons/apps/world.ts'
import { Appd } from '../../../daemons/fleetctl/apps/host/appd.ts'
import { printLogs } from '../../../daemons/fleetctl/apps/host/logs.ts'
import { processIo } from '../../../daemons/fleetctl/host/process.ts'
import { runProgram } from '../../../daemons/fleetctl/program.ts'
import type { JournalPrograms } from '../../compat/lib/journals.ts'

/** 2026-01-31T12:00:00Z, in microseconds. */
const NOON = 1_769_860_800_000_000
const FORM = { compression: 'zstd', isKeyed: true, isCompact: true } as const
const RETRY_MS = 20

/** An entry has its second after `NOON`, its unit, its message, and maybe other fields. */
export type Written = [second: number, unit: string, message: string, more?: Record<string, string>]

/** `LogCluster` has machines by their numbers: 2 is `id2` and `core-02`. fleetctl talks to 1. */
export class LogCluster {
  /** The machines that fleet lists. */
  readonly listed = new Set<number>()
  readonly #folder: string
  readonly #programs: JournalPrograms
  readonly #servers = new Map<number, ApiServer>()
  readonly #changes = new EventEmitter()
  #app: AppBody

  private constructor(folder: string, programs: JournalPrograms, app: AppBody) {
    this.#folder = folder
    this.#programs = programs
    this.#app = app
  }

  static async open(programs: JournalPrograms, app: AppBody): Promise<LogCluster> {
    return new LogCluster(await mkdtemp(join(tmpdir(), 'orlop-logs-')), programs, app)
  }

  /** An old machine lacks the routes for logs. */
  async start(number: number, { isOld = false } = {}): Promise<void> {
    const logs = this.journalOf(number)
    const parts: MachineParts = {
      keys: { get: () => Promise.reject(new Error('the routes for logs need no etcd')) },
      root: this.#folder,
      machineId: `id${number}`,
      fleet: { look: async () => this.#view() },
      sites: { peer: (id: string) => this.#peer(Number(id.slice(2))) },
      journal: { entries: query => logs.entries(query), ...(!isOld && { logs }) },
    }
    const old = [journalRoute(parts.machineId, parts.sites.peer, parts.journal), ...machineRoutes(parts)]
    const server = new ApiServer([...old, ...logRoutes(parts), this.#appRoute()], () => {})
    await server.listen({ path: this.socketOf(number) })
    this.#servers.set(number, server)
    this.listed.add(number)
  }

  /** Cuts all connections of a machine's appd. */
  async stop(number: number): Promise<void> {
    await this.#servers.get(number)?.close(0)
    this.#servers.delete(number)
  }

  change(app: AppBody): void {
    this.#app = app
    this.#changes.emit('change')
  }

  /** Adds entries to a file of a namespace's journal. */
  async write(number: number, namespace: string, entries: Written[], file = 'system'): Promise<void> {
    await mkdir(this.folderOf(number, namespace), { recursive: true })
    const fields = entries.map(([second, unit, message, more]) =>
      Object.entries({
        __REALTIME_TIMESTAMP: String(NOON + Math.round(second * 1e6)),
        __MONOTONIC_TIMESTAMP: String(Math.round(second * 1e6)),
        _BOOT_ID: String(number).repeat(32),
        _SYSTEMD_UNIT: unit,
        MESSAGE: message,
        ...more,
      }).map(([name, value]) => ({ name, value })),
    )
    await this.#programs.make(join(this.folderOf(number, namespace), `${file}.journal`), FORM, fields)
  }

  folderOf(number: number, namespace: string): string {
    return join(this.#folder, `id${number}`, String(number).repeat(32) + (namespace && `.${namespace}`))
  }

  journalOf(number: number): Journal {
    return new Journal({ directory: join(this.#folder, `id${number}`), namespaces: [''] })
  }

  socketOf(number: number): string {
    return join(this.#folder, number === 1 ? 'appd.sock' : `id${number}.sock`)
  }

  /** Starts `fleetctl logs`. The result grows while it runs. */
  logs(line: string, onOut = (): void => {}) {
    const seen = { out: '', err: '' }
    const status = runProgram(['logs', ...line.split(' ')], {
      ...processIo(),
      env: { FLEETCTL_ENDPOINT: `unix://${this.#folder}/fleet.sock` },
      out: text => {
        seen.out += text
        onOut()
      },
      err: text => {
        seen.err += text
      },
      sleep: () => processIo().sleep(RETRY_MS),
      runApps: (_, context) => printLogs(this.#app, context.words[1], context, new Appd(context)),
    })
    return { seen, ended: status.then(status => ({ status, ...seen })) }
  }

  async close(): Promise<void> {
    for (const number of [...this.#servers.keys()]) await this.stop(number)
    await rm(this.#folder, { recursive: true })
  }

  #view(): FleetView {
    const machines = [...this.listed].map(n => ({ id: `id${n}`, name: `core-0${n}`, ip: '', metadata: {} }))
    return { units: new Map(), states: new Map(), machines: new Map(machines.map(one => [one.id, one])) }
  }

  #peer(number: number) {
    if (!this.listed.has(number)) throw new SiteAway(`the machine id${number} is unreachable`)
    return { name: `core-0${number}`, socketPath: this.socketOf(number) }
  }

  #appRoute(): Route {
    return {
      method: 'GET',
      path: '/v1/apps/*',
      answer: async exchange => {
        const { query, signal } = exchange
        if (query.get('after') === this.#app.tag) await once(this.#changes, 'change', { signal })
        exchange.send(this.#app)
      },
    }
  }
}
