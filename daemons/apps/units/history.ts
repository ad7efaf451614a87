import type { ContainerReport, MachineReport } from '#lib/apps/reports.ts'

/** `ContainerEvent` is one of Docker's, about the container of a unit. */
export interface ContainerEvent {
  unit: string
  container: string
  action: string
  /** In milliseconds since 1970. */
  at: number
  /** The number of the signal for `kill`, and the status for `die`. */
  number: number
}

/** `Run` is the last container of a unit. */
interface Run {
  container: string
  isStopping?: boolean
  outOfMemoryAt?: number
  /** It has an `Exit`, so the next start is a restart. */
  hasExited?: boolean
}

const [SIGHUP, SIGKILL] = [1, 9]
/** The kernel may kill one process and the container go on. Docker also tells of the kill after the end at times. */
const CAUSE_MS_MAX = 30_000
/** Smaller changes of the memory are not worth a write to etcd. */
const MEMORY_STEP = 0.1

/** `History` turns Docker's events into this machine's report. A unit removes its container, so Docker keeps none. */
export class History {
  readonly reports = new Map<string, ContainerReport>()
  readonly #runs = new Map<string, Run>()

  hear({ unit, container, action, at, number }: ContainerEvent): void {
    if (action === 'start') this.start(unit, container)
    const [run, report] = [this.#runs.get(unit), this.reports.get(unit)]
    if (run?.container !== container || report === undefined) return
    // `docker stop` begins with the stop signal. A reload is not a stop, and SIGKILL alone is a crash.
    if (action === 'kill' && number !== SIGHUP && number !== SIGKILL) run.isStopping = true
    if (action === 'oom') run.outOfMemoryAt = at
    if (action === 'die') {
      const isUnhealthy = report.unhealthy !== undefined
      this.#lose(unit)
      run.hasExited = !run.isStopping || isUnhealthy
      if (run.hasExited)
        this.reports.get(unit)!.lastExit = {
          at,
          status: number,
          ...(run.isStopping && { cause: 'unhealthy' }),
        }
    }
    const exit = run.hasExited ? this.reports.get(unit)!.lastExit : undefined
    if (exit?.status && Math.abs(exit.at - (run.outOfMemoryAt ?? 0)) < CAUSE_MS_MAX) exit.cause = 'memory'
  }

  /** Notes a container that runs, unless it is known. */
  start(unit: string, container: string): void {
    if (this.#runs.get(unit)?.container === container) return
    const { restarts = 0, lastExit } = this.reports.get(unit) ?? {}
    const isRestart = this.#runs.get(unit)?.hasExited === true
    this.reports.set(unit, {
      container,
      restarts: restarts + Number(isRestart),
      ...(lastExit && { lastExit }),
    })
    this.#runs.set(unit, { container })
  }

  /** Notes that Docker's events have broken off, after which no container is known to run. */
  interrupt(): void {
    for (const [unit, { container }] of this.reports) {
      if (container !== '') this.#runs.delete(unit)
      this.#lose(unit)
    }
  }

  #lose(unit: string): void {
    const { restarts = 0, lastExit } = this.reports.get(unit) ?? {}
    this.reports.set(unit, { container: '', restarts, ...(lastExit && { lastExit }) })
  }

  /** Records the state of a container. It may have ended since. */
  see(unit: string, container: string, unhealthy: string | undefined, memoryBytes: number | undefined): void {
    const report = this.reports.get(unit)
    if (report?.container !== container) return
    if (unhealthy === undefined) delete report.unhealthy
    else report.unhealthy = unhealthy
    const old = report.memoryBytes ?? 0
    if (memoryBytes !== undefined && Math.abs(memoryBytes - old) > old * MEMORY_STEP)
      report.memoryBytes = memoryBytes
  }

  /** Adds the counts that an earlier daemon has stored. */
  inherit(old: MachineReport): void {
    for (const [unit, { restarts, lastExit }] of old) {
      const own = this.reports.get(unit) ?? { container: '', restarts: 0 }
      this.reports.set(unit, { ...(lastExit && { lastExit }), ...own, restarts: own.restarts + restarts })
    }
  }

  forget(unit: string): void {
    this.reports.delete(unit)
    this.#runs.delete(unit)
  }
}
