// A roll-out on paper, for the tests of its decisions.

import type { ContainerReport } from '#lib/apps/reports.ts'
import type { Revision } from '#lib/apps/revision.ts'
import { headForDeploy } from '#lib/apps/rollout/begin.ts'
import { next } from '#lib/apps/rollout/next.ts'
import type { Step } from '#lib/apps/rollout/steps.ts'
import { Timers } from '#lib/apps/rollout/timers.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { parseUnit } from '#lib/fleet/unit/file.ts'

export const DB = { isAtHome: true, stopsFirst: 'it has data', data: ['volume shop_db'] }
const REPORTS = {
  passed: ['active', 'running'],
  starting: ['activating', 'start-post'],
  restarting: ['activating', 'auto-restart'],
  failed: ['failed', 'failed'],
  ended: ['active', 'exited'],
  creating: ['activating', 'start-pre'],
  working: ['activating', 'start'],
  stopping: ['deactivating', 'stop'],
}

/** `revision` returns one of `shop`, with only the fields that a roll-out reads. */
export function revision(number: number, services: Record<string, object>): Revision {
  const all = Object.entries(services).map(([name, own]) => ({
    ...{ name, since: number, kind: 'service', count: 1, isAtHome: false, stopsFirst: '', dependsOn: [] },
    ...{
      monitorMs: 10_000,
      startPeriodMs: 0,
      image: { name },
      unit: '[Service]\nExecStart=/bin/true\n',
      data: [],
      volumes: [],
    },
    ...own,
  }))
  const home = all.some(({ isAtHome }) => isAtHome)
  const data = home ? [{ kind: 'volume', name: 'shop_db' }] : []
  return {
    app: 'shop',
    number,
    services: all,
    data,
    ...(home && { homeMetadata: [] }),
  } as unknown as Revision
}

/** A fleet, of one machine at first, that does each step at once, and a log of the steps and phases. */
export class Scene {
  readonly #containers = new Map<string, ContainerReport>()
  view = {
    units: new Map(),
    states: new Map(),
    containers: new Map([['m', this.#containers]]),
    unreachable: new Set<string>(),
    machines: new Map([['m', { id: 'm', name: 'core', ip: '', metadata: {} }]]),
  }
  app: AppState | undefined
  now = 0
  /** The state in which a unit is reported after its launch. */
  fate = (_name: string): keyof typeof REPORTS => 'passed'
  /** Whether a destroyed unit is still reported, until the test deletes its state. */
  stopsSlowly = (_name: string): boolean => false
  /** The machine that a unit gets at its launch. */
  place = (_name: string): string => 'm'
  /** How a machine answers when it is asked for an image. */
  fetched: 'asked' | 'done' | 'failed' = 'done'
  result: Timers['task'] = { made: ['volume shop_db'] }
  #timers: Timers | undefined

  deploy(wanted: Revision, options?: Parameters<typeof headForDeploy>[3]): string {
    const revisions = new Map([...(this.app?.revisions ?? []), [wanted.number, wanted]])
    this.app = {
      name: 'shop',
      index: 1,
      head: headForDeploy(this.app, wanted, this.view, options),
      revisions,
    }
    return this.settle()
  }

  report(name: string, state: keyof typeof REPORTS): void {
    const [systemdActiveState, systemdSubState] = REPORTS[state]
    this.view.states.set(name, [
      { name, machineID: this.view.units.get(name)?.machineID ?? 'm', systemdActiveState, systemdSubState },
    ])
  }

  /** Adds a machine, or gives it other metadata. */
  setMachine(id: string, metadata = {}): void {
    this.view.machines.set(id, { id, name: id, ip: '', metadata })
    this.view.containers.set(id, this.#containers)
  }

  /** Sets what a unit's machine reports of its container. */
  setReport(name: string, facts: Partial<ContainerReport>): void {
    this.#containers.set(name, { container: name, restarts: 0, ...facts })
  }

  /** Gives a unit a new container. With an output it is unhealthy. */
  setHealth(name: string, unhealthy: string | undefined): void {
    this.#containers.set(name, {
      container: `${name} ${this.now}`,
      restarts: 0,
      ...(unhealthy && { unhealthy }),
    })
  }

  /** Decides until nothing is left to do within `ms`. */
  settle(ms = 20_000, tickMs = 1_000): string {
    const log: string[] = []
    for (const end = this.now + ms; this.app !== undefined && this.now <= end;) {
      if (this.#timers?.key !== Timers.keyOf(this.app)) this.#timers = new Timers(this.app, this.now)
      this.#timers.observe(this.app, this.view, this.now)
      const { head, steps, task, restarts = [], fetches = [] } = next(this.app, this.view, this.#timers)
      if (task !== undefined) this.#timers.task = this.result
      if (head !== undefined && head?.phase !== this.app.head.phase) log.push(head?.phase ?? 'gone')
      if (head !== undefined) this.app = head === null ? undefined : { ...this.app, head }
      for (const step of steps) log.push(this.step(step))
      for (const restart of restarts) {
        this.#timers.vigil?.note(restart)
        this.setHealth(restart.unit, undefined)
        log.push(`~${restart.unit}`)
      }
      for (const fetch of fetches) {
        this.#timers.moves.note(fetch, this.fetched)
        log.push(`?${fetch.service} ${fetch.machineId}`)
      }
      if (head === undefined && steps.length === 0) this.now += tickMs
    }
    return log.join(' ').replaceAll(/shop\.|\.service/g, '')
  }

  /** Does a step as fleet would, and returns its word for the log. */
  step(step: Step): string {
    const name = step.unit
    if (step.kind === 'destroy') {
      if (this.stopsSlowly(name)) {
        this.report(name, 'stopping')
        this.view.units.delete(name)
      } else for (const map of [this.view.units, this.view.states, this.#containers]) map.delete(name)
      return `-${name}`
    }
    this.view.units.set(name, {
      name,
      options: parseUnit(step.text),
      desiredState: 'launched',
      machineID: this.place(name),
    })
    this.report(name, this.fate(name))
    return `+${name}`
  }
}
