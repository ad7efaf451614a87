import { instanceOf, unitOfContainer } from '#lib/apps/names.ts'
import { type ContainerReport, decodeReport, encodeReport, type MachineReport } from '#lib/apps/reports.ts'
import { versionOf } from '#lib/apps/rollout/view.ts'
import { shownLines } from '#lib/apps/status/lines.ts'
import { describeFailure } from '#lib/errors.ts'
import { storeSentence } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { Clock } from '#lib/time/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import { APP_LABEL } from '../../data/volumes.ts'
import type { Docker } from '../../docker/host/docker.ts'
import type { DockerEvent } from '../../docker/shapes.ts'
import { KeyFolder } from '../../store/folder.ts'
import type { AppStore } from '../../store/store.ts'
import type { FleetView } from '../../world.ts'
import { History } from '../history.ts'
import { checkOutput } from '../passed.ts'
import { Inside } from './kernel.ts'

const REPORTS_KEY = '/_orlop/containers'
/** The report of a machine that is gone for good expires. */
const REPORT_SECONDS = 24 * 3600
const POLLS_PER_ROUND = 4
const ACTIONS = ['start', 'kill', 'oom', 'die', 'health_status']

export interface MonitorOptions {
  root: string
  machineId: string
  docker: Docker
  keys: KeyStore
  store: Pick<AppStore, 'apps'>
  view(): FleetView | undefined
  /** Called when any machine's report has changed. */
  onChange(): void
  clock: Clock
  roundMs: number
  log(line: string): void
}

/** `Monitor` follows this machine's containers, reports them in etcd, and keeps a copy of all machines' reports. */
export class Monitor {
  readonly #options: MonitorOptions
  readonly #folder: KeyFolder<MachineReport>
  readonly #history = new History()
  readonly #wakeup = new Wakeup()
  readonly #ending = new AbortController()
  /** It resolves when the stream of events is open, and is unset when that ends. */
  #following: Promise<void> | undefined
  /** The units whose containers are to be inspected. */
  readonly #changed = new Set<string>()
  readonly #listeners = new Set<(unit: string) => void>()
  #hasInherited = false
  #trouble = ''
  /** The copy of etcd shows a write only a moment later. */
  #written: string | undefined
  #writtenAt = Number.NEGATIVE_INFINITY

  constructor(options: MonitorOptions) {
    const { keys, clock } = options
    const onChange = (): void => {
      if (!this.#hasInherited) this.#wakeup.request()
      options.onChange()
    }
    this.#options = options
    this.#folder = new KeyFolder(REPORTS_KEY, { keys, clock, onChange, decode: decodeReport })
  }

  /** By machine ID. */
  get reports(): ReadonlyMap<string, MachineReport> {
    return this.#folder.values
  }

  /** Returns when no event can be missed. It starts Docker. A failure is logged, since it must not stop a container. */
  follow(): Promise<void> {
    this.#following ??= this.#open().catch(error => {
      this.#following = undefined
      this.#complain(error)
    })
    return this.#following
  }

  /** Notes the line of a unit that waits for a port, or that it waits no more. */
  setClosed(unit: string, line: string | undefined): void {
    const report = this.#history.reports.get(unit)
    if (report === undefined || report.closed === line) return
    if (line === undefined) delete report.closed
    else report.closed = line
    delete report.badAnswer
    this.#wakeup.request()
  }

  /** Notes why a unit whose port is open still waits, until `setClosed`. A page may have a time in it, so its first words stay. */
  setBadAnswer(unit: string, answer: NonNullable<ContainerReport['badAnswer']>): void {
    const report = this.#history.reports.get(unit)
    const { text, failedAfterMs } = report?.badAnswer ?? {}
    if (report === undefined || (text === answer.text && failedAfterMs === answer.failedAfterMs)) return
    // An older leader knows only this field, and fails the roll-out at its deadline.
    report.closed = answer.text
    report.badAnswer = answer
    this.#wakeup.request()
  }

  /** Notes that a starting container has its names. The report says so until the container ends. */
  setServing(unit: string, container: string): void {
    const report = this.#history.reports.get(unit)
    if (report?.container !== container) return
    report.isServing = true
    this.#wakeup.request()
  }

  /** Calls back after each of Docker's events about a unit's container. Returns a function that ends that. */
  onEvent(unit: string, listener: () => void): () => void {
    const own = (other: string): void => (other === unit ? listener() : undefined)
    this.#listeners.add(own)
    return () => void this.#listeners.delete(own)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { docker, clock, roundMs } = this.#options
    const pollMs = roundMs / POLLS_PER_ROUND
    void this.#folder.run(signal)
    let [pollAt, followAt] = [0, 0]
    for (; !signal.aborted; await this.#wakeup.wait(clock, pollMs, signal)) {
      // A connection to a Docker that is stopping would start it again, so a broken stream is not mended at once.
      if (this.#following !== undefined) followAt = clock.now() + roundMs
      else if (clock.now() >= followAt && (await docker.isRunning())) await this.follow()
      if (clock.now() >= pollAt) {
        pollAt = clock.now() + pollMs
        for (const unit of this.#history.reports.keys()) this.#changed.add(unit)
      }
      await this.#poll().catch(error => this.#complain(error))
      await this.#publish().catch(error => this.#complain(error))
    }
    this.#ending.abort()
  }

  async #open(): Promise<void> {
    const { docker } = this.#options
    const stream = new AbortController()
    const events = await docker.events(
      APP_LABEL,
      ACTIONS,
      AbortSignal.any([stream.signal, this.#ending.signal]),
    )
    const listed = await docker.listContainers(APP_LABEL).catch(error => {
      stream.abort()
      throw error
    })
    for (const { Id, Names, State } of listed) {
      const unit = unitOfContainer(Names[0]?.slice(1) ?? '')
      if (unit === undefined || (State !== 'running' && State !== 'paused')) continue
      this.#history.start(unit, Id)
      this.#changed.add(unit)
    }
    void this.#listen(events)
  }

  async #listen(events: AsyncIterable<DockerEvent>): Promise<void> {
    this.#wakeup.request()
    try {
      for await (const { Action: action, Actor, time } of events) {
        const { name = '', signal, exitCode } = Actor.Attributes
        const unit = unitOfContainer(name)
        if (unit === undefined) continue
        const number = Number(action === 'kill' ? signal : exitCode)
        this.#history.hear({ unit, container: Actor.ID, action, at: time * 1000, number })
        for (const listener of this.#listeners) listener(unit)
        this.#changed.add(unit)
        this.#wakeup.request()
      }
    } catch {
      // A Docker that stops breaks the stream.
    }
    this.#following = undefined
    this.#history.interrupt()
    this.#wakeup.request()
  }

  async #poll(): Promise<void> {
    const { docker, root } = this.#options
    for (const unit of [...this.#changed]) {
      this.#changed.delete(unit)
      const container = this.#history.reports.get(unit)?.container
      const details = container ? await docker.inspectContainer(container) : undefined
      // Docker also calls a container unhealthy that has ended.
      if (!details?.State.Pid) continue
      this.#history.see(
        unit,
        details.Id,
        checkOutput(details.State),
        await new Inside(root, details).memoryBytes(),
      )
    }
  }

  async #publish(): Promise<void> {
    const { machineId, clock, view, store } = this.#options
    const units = view()?.units
    if (!this.#folder.isFresh || units === undefined || store.apps() === undefined) return
    const stored = this.#folder.values.get(machineId) ?? new Map()
    if (!this.#hasInherited) this.#history.inherit(stored)
    this.#hasInherited = true
    for (const [unit, { container }] of this.#history.reports)
      if (container === '' && !units.has(unit)) this.#history.forget(unit)
    const report = new Map([...this.#history.reports].map(([unit, own]) => [unit, this.#masked(unit, own)]))
    const text = encodeReport(report)
    const isOld = report.size > 0 && clock.now() - this.#writtenAt > (REPORT_SECONDS / 2) * 1000
    if (text === encodeReport(stored) && text === (this.#written ?? text) && !isOld) return
    await this.#folder.write(machineId, text, { ttlSeconds: REPORT_SECONDS })
    this.#written = text
    this.#writtenAt = clock.now()
    this.#trouble = ''
  }

  /** A check may print a password. */
  #masked(unit: string, report: ContainerReport): ContainerReport {
    if (report.unhealthy === undefined) return report
    const instance = instanceOf(unit)!
    const app = this.#options.store.apps()?.get(instance.app)
    const service = app && versionOf(app, instance)
    const [line = 'its check failed'] =
      service === undefined ? [] : shownLines([report.unhealthy], instance, service)
    return { ...report, unhealthy: line }
  }

  #complain(error: unknown): void {
    const line = describeFailure(error) ?? storeSentence(error) ?? String(error)
    if (line !== this.#trouble && !this.#ending.signal.aborted)
      this.#options.log(`cannot report on containers: ${line}`)
    this.#trouble = line
  }
}
