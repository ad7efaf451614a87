// The apps of a machine that restarts: docs/protocols/apps-rollout.md, "Planned restarts".

import type { ServingBody } from '#lib/apps/drain/shapes.ts'
import { describeFailure } from '#lib/errors.ts'
import { fieldsIn } from '#lib/object.ts'

/** A restart waits no longer for instances to move. */
const DRAIN_MS_MAX = 15 * 60_000
/** Nor for an appd that gives no answer, or has no etcd. */
const SILENCE_MS_MAX = 2 * 60_000
/** Work that appd has named may go on while appd or etcd is away, so it is still waited for this long. */
const UNSEEN_WORK_MS_MAX = 60 * 60_000
export const DRAIN_LOOK_MS = 3_000

/** `Apps` is this machine's appd. Each call may throw a `UserError`. */
export interface Apps {
  /** Tells whether the cluster has an app. It starts no daemon. */
  areDeployed(): Promise<boolean>
  /** Returns undefined on a machine that has no appd. */
  serving(): Promise<ServingBody | undefined>
  /** Names the jobs, restores and moves that a restart would cut off. */
  work?(): Promise<string[]>
  /** Drains the machine, and returns what has yet to move; `''` for nothing. It must be asked again, or the drain ends. */
  drain(): Promise<string>
  /** Stops the proxy, and returns when its requests are finished. */
  leave(): Promise<void>
  /** Ends the drain, and starts the proxy again. */
  stay(): Promise<void>
}

/** `Served` is what served before a restart. */
export interface Served {
  /** The ready instances, by `APP.SERVICE`. */
  services: Record<string, number>
  hasProxy: boolean
}

/** `readServed` asks what serves now. It returns undefined if appd cannot tell. */
export async function readServed(apps: Apps | undefined): Promise<Served | undefined> {
  try {
    const now = (await apps?.areDeployed()) ? await apps?.serving() : undefined
    const ready = Object.entries(now?.services ?? {}).filter(([, { ready }]) => ready > 0)
    return {
      services: Object.fromEntries(ready.map(([name, { ready }]) => [name, ready])),
      hasProxy: now?.proxy.state === 'serves',
    }
  } catch (error) {
    if (describeFailure(error) === undefined) throw error
    return undefined
  }
}

/** `parseServed` returns undefined for a value that is not a `Served`. */
export function parseServed(value: unknown): Served | undefined {
  const { services, hasProxy } = fieldsIn(JSON.stringify(value ?? null))
  if (typeof services !== 'object' || services === null || typeof hasProxy !== 'boolean') return undefined
  return Object.values(services).every(Number.isSafeInteger) ? ({ services, hasProxy } as Served) : undefined
}

/** `isEmpty` tells whether nothing served, so that nothing is to be waited for. */
export function isEmpty({ services, hasProxy }: Served): boolean {
  return !hasProxy && Object.keys(services).length === 0
}

/**
 * `notServing` names what served before and does not now. A service that was removed, scaled down or stopped meanwhile
 * is not missed. Without `before`, as after the update from an older release, all that is wanted is waited for.
 */
export function notServing(before: Served | undefined, { services, proxy }: ServingBody): string[] {
  const short = Object.entries(services)
    .filter(
      ([name, { ready, wanted }]) => ready < Math.min(wanted, before ? (before.services[name] ?? 0) : wanted),
    )
    .map(([name]) => name)
  const isProxyMissed =
    (before?.hasProxy ?? proxy.isInstalled) && !['serves', 'unneeded'].includes(proxy.state ?? '')
  return [...(isProxyMissed ? ['the proxy'] : []), ...short]
}

/** `DrainLook` says whether a restart may go on, and in `line` what it waits for or what it leaves behind. */
export interface DrainLook {
  isOver: boolean
  line: string
}

/** `WorkWatch` follows the work that a restart would cut off. No deadline ends the wait for it. */
export class WorkWatch {
  readonly #apps: Apps
  readonly #now: () => number
  #last: { work: string[]; at: number } | undefined

  constructor(apps: Apps, now: () => number) {
    this.#apps = apps
    this.#now = now
  }

  /** An appd that has never answered holds up no restart, which may be what mends it. */
  async look(): Promise<string[]> {
    await attempt(async () => {
      this.#last = { work: (await this.#apps.work?.()) ?? [], at: this.#now() }
    })
    const last = this.#last
    return last !== undefined && this.#now() - last.at < UNSEEN_WORK_MS_MAX ? last.work : []
  }
}

/** `Drain` bounds the wait for one drain, but outlasts a job, a restore or a move. */
export class Drain {
  readonly #apps: Apps
  readonly #now: () => number
  readonly #work: WorkWatch
  #beganAt: number
  #answeredAt: number

  constructor(apps: Apps, now: () => number) {
    this.#apps = apps
    this.#now = now
    this.#work = new WorkWatch(apps, now)
    this.#beganAt = this.#answeredAt = now()
  }

  async look(): Promise<DrainLook> {
    const status = await this.#checkInstances()
    const work = await this.#work.look()
    if (work.length === 0) return status
    // The roll-out goes on after its job, and gets the whole time for that.
    this.#beganAt = this.#now()
    return { isOver: false, line: `draining: waiting for ${work.join(', ')}, however long that takes` }
  }

  async #checkInstances(): Promise<DrainLook> {
    try {
      const waiting = await this.#apps.drain()
      this.#answeredAt = this.#now()
      if (waiting === '') return { isOver: true, line: 'the machine is drained' }
      if (this.#now() - this.#beganAt < DRAIN_MS_MAX)
        return { isOver: false, line: `draining: waiting for ${waiting}` }
      return { isOver: true, line: `the restart waits no longer for ${waiting}` }
    } catch (error) {
      const line = describeFailure(error)
      if (line === undefined) throw error
      const isOver =
        this.#now() - this.#answeredAt >= SILENCE_MS_MAX || this.#now() - this.#beganAt >= DRAIN_MS_MAX
      return { isOver, line: `${isOver ? 'restarting without a drain' : 'draining'}: ${line}` }
    }
  }
}

/** `attempt` runs a call that must not hold a restart up. It returns the line of a failure. */
export async function attempt(call: () => Promise<void>): Promise<string | undefined> {
  try {
    await call()
    return undefined
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    return line
  }
}
