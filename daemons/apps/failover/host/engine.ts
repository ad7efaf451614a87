import { policyOf } from '#lib/apps/backup/settings.ts'
import { LEASE_MINUTES, roleOf } from '#lib/apps/failover/lease.ts'
import { type FailoverBody, failoverOf } from '#lib/apps/failover/status.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { reasonOf, repeat } from '../../backup/host/work.ts'
import type { Shared } from '../ports.ts'
import type { Standby } from '../standby.ts'
import { openStandby } from './backup-machine.ts'
import type { FailoverContext } from './context.ts'
import { SystemFence } from './fence.ts'
import { FencedHome } from './home.ts'
import { FailoverKeys } from './keys.ts'

/** `Failovers` runs this machine's part for each app that fails over. */
export class Failovers {
  readonly #context: FailoverContext
  readonly #keys: FailoverKeys
  readonly #homes = new Map<string, { home: Promise<FencedHome>; end: AbortController }>()
  readonly #standbys = new Map<string, Promise<Standby>>()

  /** @param fenced the apps that have a record on this machine's disk */
  constructor(context: FailoverContext, fenced: readonly string[]) {
    this.#context = context
    this.#keys = new FailoverKeys(context.keys, context.minuteMs)
    for (const app of fenced) this.#openHome(app)
    void this.#keys.run(context.signal)
    void repeat(context, () => this.#reconcile())
  }

  /** Returns undefined for an app that this machine does not fence. */
  async homeOf(app: string): Promise<FencedHome | undefined> {
    return await this.#homes.get(app)?.home
  }

  async grant(app: string, homeId: string): Promise<boolean> {
    return (await this.#standbyOf(app)).grant(homeId)
  }

  describe({ name, head }: AppState, view: FleetView): FailoverBody | undefined {
    const { lease } = this.#keys.knownLease(name)
    const known = { lease, readiness: this.#keys.knownReadiness(name), waitMs: this.#waitOf(name) }
    return failoverOf({ ...known, head, view, now: Date.now(), minuteMs: this.#context.minuteMs })
  }

  #waitOf(app: string): number {
    return policyOf(this.#context.records.get('settings'), app).failoverMs ?? 0
  }

  /** `#reconcile` begins and ends the parts. */
  async #reconcile(): Promise<void> {
    const { store, machine } = this.#context
    const apps = store.apps()
    if (apps === undefined || !this.#keys.isFresh) return
    for (const app of new Set([...apps.keys(), ...this.#keys.apps(), ...this.#homes.keys()])) {
      const [role, { lease }] = [roleOf(apps.get(app)?.head, machine.id), this.#keys.knownLease(app)]
      const isOwn = lease?.home.id === machine.id
      const isNeeded =
        role === 'home'
          ? this.#waitOf(app) > 0 || (lease !== undefined && lease.state !== 'released')
          : role === 'none' && isOwn
      const running = this.#homes.get(app)
      if (running === undefined && isNeeded) this.#openHome(app)
      if (running !== undefined && !isNeeded && (await running.home).isIdle) {
        running.end.abort()
        this.#homes.delete(app)
      }
    }
    await Promise.all(this.#keys.apps().map(app => this.#standbyOf(app)))
  }

  #openHome(app: string): void {
    const end = new AbortController()
    const home = SystemFence.open(app, this.#context).then(
      fence => new FencedHome(app, fence, this.#sharedOf(app), this.#context),
    )
    this.#homes.set(app, { home, end })
    void home.then(one => one.run(AbortSignal.any([end.signal, this.#context.signal])))
  }

  /** Each machine has one for each lease, because any of them may be the one that sees the home boot. */
  #standbyOf(app: string): Promise<Standby> {
    const { machine, minuteMs, signal } = this.#context
    let seen = { index: 0, at: 0 }
    const isWatching = (): boolean => {
      const { index, lease } = this.#keys.knownLease(app)
      if (index !== seen.index) seen = { index, at: clock.now() }
      if (lease === undefined || lease.home.id === machine.id || lease.state === 'released') return false
      return (
        lease.on?.id === machine.id ||
        (lease.state !== 'doubted' && clock.now() - seen.at > LEASE_MINUTES * minuteMs)
      )
    }
    return this.#standbys.getOrInsertComputed(app, async () => {
      try {
        const standby = await openStandby(app, this.#sharedOf(app), this.#keys, this.#context)
        void standby.run(isWatching, signal)
        return standby
      } catch (error) {
        this.#standbys.delete(app)
        throw error
      }
    })
  }

  #sharedOf(app: string): Shared {
    const { machine, minuteMs, store, log } = this.#context
    return {
      ...{ machine, clock, minuteMs },
      readApp: () => store.read(app),
      readLease: () => this.#keys.readLease(app),
      writeLease: (before, lease) => this.#keys.writeLease(app, before, lease),
      reasonOf: error => reasonOf(error, this.#context),
      log: line => log(`${app}: ${line}`),
    }
  }
}
