// `fleetctl logs`: docs/apps-logs.md.

import { once } from 'node:events'
import type { Run } from '#lib/apps/jobs/record.ts'
import { RUN_BEGINS } from '#lib/apps/jobs/shapes.ts'
import type { LogMachinesBody } from '#lib/apps/logs/shapes.ts'
import { instanceOf } from '#lib/apps/names.ts'
import type { AppBody } from '#lib/apps/shapes.ts'
import { nearest } from '#lib/text/nearest.ts'
import type { Context } from '../../command.ts'
import { Failure, type Io } from '../../io.ts'
import { LineFormat, type ShownLine, type Style } from '../logs/format.ts'
import { byTime } from '../logs/merge.ts'
import { type Selection, selectionOf } from '../logs/selection.ts'
import { linesText } from '../text.ts'
import { type Appd, AppdError, isPassing } from './appd.ts'
import { changesOf } from './follow.ts'
import { type MachineLogParts, MachineLogs } from './log-machine.ts'
import { type Placed, placedOf, UnitJournals } from './log-units.ts'

/** A run's last lines reach the journal about when its end reaches etcd. */
const LAST_LINES_MS = 1_000

/** `printLogs` prints the lines of an app, or of one service, which may be one that only the journals still know. */
export async function printLogs(
  app: AppBody,
  service: string | undefined,
  context: Context,
  appd: Appd,
): Promise<number> {
  const { flags, io } = context
  const style = flags.on('json') ? 'json' : flags.on('timestamps') ? 'timestamps' : 'plain'
  const logs = new AppLogs(
    app,
    selectionOf(flags, service, Date.now()),
    { io, style, isFollowing: flags.on('follow') },
    appd,
  )
  try {
    const isWhole = await logs.printEarlier()
    if (!context.flags.on('follow')) return isWhole ? 0 : 1
    await logs.follow()
    context.io.err(`${app.name} is removed\n`)
    return 0
  } finally {
    logs.close()
  }
}

/** `followLines` prints the bare lines of one run of a job, until the function that it returns is called. */
export async function followLines(
  app: AppBody,
  run: Run,
  { io }: Context,
  appd: Appd,
): Promise<() => Promise<void>> {
  const selection = {
    service: instanceOf(run.unit!)!.service,
    since: (run.startedAt ?? run.launchedAt!) * 1000,
  }
  const logs = new AppLogs(app, selection, { io, style: 'bare', isFollowing: true, unit: run.unit! }, appd)
  const tell = (error: Error): void =>
    io.err(linesText([`the lines of the run are missing: ${error.message}`]))
  await logs.printEarlier().then(() => logs.followKnown(), tell)
  return async () => {
    await io.sleep(LAST_LINES_MS)
    logs.close()
  }
}

interface Output {
  io: Io
  style: Style
  isFollowing: boolean
  /** Only its lines are printed. */
  unit?: string
}

/** `AppLogs` is one run of the command. */
class AppLogs {
  readonly #selection: Selection
  readonly #appd: Appd
  readonly #io: Io
  readonly #format: LineFormat
  readonly #units: UnitJournals
  readonly #parts: MachineLogParts
  readonly #machines = new Map<string, MachineLogs>()
  readonly #closing = new AbortController()
  readonly #told = new Set<string>()
  readonly #unit: string | undefined
  #app: AppBody
  /** Selects the lines of a machine that comes later: all since the command began. */
  #later: Selection
  /** The machine that fleetctl talks to is of an older release, so it cannot pass on the lines of newer ones either. */
  #areAllOld = false
  #draining: Promise<unknown> | undefined

  constructor(app: AppBody, selection: Selection, { io, style, isFollowing, unit }: Output, appd: Appd) {
    this.#app = app
    this.#unit = unit
    this.#selection = selection
    this.#later = selection
    this.#appd = appd
    this.#io = io
    this.#format = new LineFormat(style)
    this.#format.learn(app)
    this.#units = new UnitJournals(appd, io, line => void this.#print(line))
    this.#parts = {
      appd,
      io,
      app: app.name,
      isFollowing,
      signal: this.#closing.signal,
      print: line => this.#print(line),
      onOld: () => this.#units.follow(this.#oldUnits()),
    }
  }

  /** Returns false if lines are known to be missing. */
  async printEarlier(): Promise<boolean> {
    const listing = await this.#list().catch(error => {
      if (!(error instanceof AppdError) || error.code !== 404) throw error
      this.#areAllOld = true
    })
    const areHere = listing ? this.#tellAway(listing) : true
    if (listing)
      this.#later = { service: this.#selection.service, since: this.#selection.since ?? listing.now }
    const machines = (listing?.machines ?? []).map(machine => this.#add(machine, this.#selection))
    const begins = await Promise.all(machines.map(machine => machine.begin(this.#later)))
    this.#checkService(begins.flat().flatMap(({ services }) => services))
    for (const [at, { name }] of machines.entries())
      for (const unit of begins[at]!.flatMap(({ units }) => units)) this.#format.expect(unit, name)
    const [{ name: app }, { service }] = [this.#app, this.#selection]
    const lack = [...(this.#app.jobs ?? []), ...this.#app.services.filter(({ kind }) => kind === 'job')].some(
      ({ name }) => name === service,
    )
      ? 'no lines'
      : 'no instance'
    const hasNone =
      placedOf(this.#app, service).length === 0 && begins.flat().every(({ units }) => units.length === 0)
    if (hasNone && this.#unit === undefined)
      this.#tellOnce(`${service ?? app} has ${lack} on any machine; see fleetctl apps ${app}`)
    const areOldWhole = await this.#printOld()
    for await (const line of byTime(machines.flatMap(machine => machine.earlier()))) await this.#print(line)
    return areHere && areOldWhole && !machines.some(machine => machine.hasFailed)
  }

  /** Begins to print the new lines of the machines that `printEarlier` has found. */
  followKnown(): void {
    for (const machine of this.#machines.values()) machine.follow()
  }

  /** Prints new lines until the app is removed. */
  async follow(): Promise<void> {
    this.followKnown()
    // A machine that comes back without an instance changes nothing in the app.
    for await (const app of changesOf(this.#appd, this.#app, this.#io, () => this.#followListed())) {
      if (app === undefined || app.phase === 'removed') return
      this.#app = app
      this.#format.learn(app)
      await this.#followListed()
      this.#units.follow(this.#oldUnits())
    }
  }

  close(): void {
    this.#closing.abort()
    this.#units.close()
  }

  #list(): Promise<LogMachinesBody> {
    return this.#appd.json('GET', '/v1/logs')
  }

  #add(machine: Placed['machine'], selection: Selection): MachineLogs {
    const logs = new MachineLogs(machine, selection, this.#parts)
    this.#machines.set(machine.id, logs)
    return logs
  }

  async #followListed(): Promise<void> {
    if (this.#areAllOld) return
    // The next change of the app asks again, and so does a while without one.
    const listing = await this.#list().catch(error => (isPassing(error) ? undefined : Promise.reject(error)))
    if (listing === undefined) return
    for (const [id, logs] of this.#machines) logs.isListed = listing.machines.some(one => one.id === id)
    for (const one of listing.machines) (this.#machines.get(one.id) ?? this.#add(one, this.#later)).follow()
  }

  /** Any machine may have lines of earlier days. Returns false if one is away that is known to have some. */
  #tellAway({ machines, away }: LogMachinesBody): boolean {
    const [{ home }, { service }] = [this.#app, this.#selection]
    const hosts: Placed['machine'][] = placedOf(this.#app, service).map(({ machine }) => machine)
    // A service that waits for the home has no machine.
    if (home !== undefined && (service === undefined || hosts.length === 0)) hosts.push(home)
    const needed = hosts.filter(({ id }) => !machines.some(one => one.id === id))
    for (const name of [...needed.map(({ name }) => name), ...away])
      this.#tellOnce(`${name} is unreachable; its lines are missing`)
    return needed.length === 0
  }

  #checkService(logged: readonly string[]): void {
    const { service } = this.#selection
    const { services, jobs = [] } = this.#app
    const known = [...new Set([...[...services, ...jobs].map(({ name }) => name), ...logged])].sort()
    if (service === undefined || known.includes(service)) return
    const near = nearest(service, known)
    const hint = near === undefined ? `it has: ${known.join(', ') || 'none'}` : `did you mean ${near}?`
    throw new Failure(`${this.#app.name} has no service ${JSON.stringify(service)}; ${hint}`)
  }

  #oldUnits(): Placed[] {
    const placed = placedOf(this.#app, this.#selection.service)
    return placed.filter(({ machine }) => this.#areAllOld || this.#machines.get(machine.id)?.isOld)
  }

  /** Their lines have no times, so they come first, and none can be selected by time. */
  async #printOld(): Promise<boolean> {
    const { lines, since, until } = this.#selection
    const isByTime = since !== undefined || until !== undefined
    const old = [...this.#machines.values()].filter(({ isOld }) => isOld).map(({ name }) => name)
    const lack = isByTime ? 'cannot select lines by time' : 'may lack lines'
    for (const name of this.#areAllOld ? ['the machine that answers'] : old)
      this.#tellOnce(
        `${name} runs an older release, and ${lack}; update it, or use fleetctl journal --ssh UNIT`,
      )
    const units = this.#oldUnits()
    for (const { unit, machine } of units) this.#format.expect(unit, machine.name)
    if (this.#parts.isFollowing) this.#units.follow(units, isByTime ? 0 : lines)
    if (this.#parts.isFollowing || isByTime) return units.length === 0
    let isWhole = true
    for (const placed of units)
      await this.#units.printLast(placed, lines ?? 0).catch(error => {
        if (!(error instanceof Failure)) throw error
        this.#tellOnce(`${placed.machine.name}: ${error.message}; its lines are missing`)
        isWhole = false
      })
    return isWhole
  }

  async #print(line: ShownLine): Promise<void> {
    if (this.#unit !== undefined && (line.unit !== this.#unit || line.text.startsWith(RUN_BEGINS))) return
    this.#io.out(this.#format.textOf(line))
    if (!process.stdout.writableNeedDrain) return
    // Node would keep in memory all that a pipe has not taken yet.
    this.#draining ??= once(process.stdout, 'drain').finally(() => (this.#draining = undefined))
    await this.#draining
  }

  #tellOnce(line: string): void {
    if (!this.#told.has(line)) this.#io.err(linesText([line]))
    this.#told.add(line)
  }
}
