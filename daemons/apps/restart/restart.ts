// This machine's part in its planned restart: docs/protocols/apps-rollout.md, "Planned restarts".

import { type Absence, encodeAbsence, runningAtHome, stillAway } from '#lib/apps/drain/holds.ts'
import { DrainWatch } from '#lib/apps/drain/plan.ts'
import { workNeeding } from '#lib/apps/drain/work.ts'
import { describeFailure } from '#lib/errors.ts'
import { storeSentence } from '#lib/etcd/errors.ts'
import { isRestarting, RESTARTING_KEY } from '#lib/fleet/drain.ts'
import type { Clock } from '#lib/time/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import type { KeyFolder } from '../store/folder.ts'
import { type AppStore, StoreAway } from '../store/store.ts'
import type { Dns, Fleet } from '../world.ts'

/** A restart is called off if its caller is silent for this long. It may have been killed. */
const SILENCE_MS_MAX = 5 * 60_000
/** Requests for an app wait no longer for its home. */
const ABSENCE_SECONDS_MAX = 20 * 60
/** The other proxies get this long to begin holding requests. */
const HOLDING_MS = 2_000
const POLL_MS = 5_000

export interface RestartOptions {
  machineId: string
  /** The ID of this boot. */
  boot: string
  store: Pick<AppStore, 'apps'>
  fleet: Pick<Fleet, 'view'> & Required<Pick<Fleet, 'setMetadata'>>
  absences: Pick<KeyFolder<Absence>, 'values' | 'write' | 'remove'>
  proxy: { stop(): Promise<void>; resume(): void }
  dns?: Pick<Dns, 'awaited'>
  clock: Clock
  timeFactor?: number | undefined
  log(line: string): void
}

/**
 * `PlannedRestart` drains this machine and stops its proxy, when locksmith asks. The plan is in memory only: a daemon
 * that has none undoes whatever it finds, so neither a crash nor a change of mind leaves the machine drained.
 */
export class PlannedRestart {
  readonly #options: RestartOptions
  readonly #wakeup = new Wakeup()
  #plan: { watch: DrainWatch; beganAt: number; askedAt: number } | undefined

  constructor(options: RestartOptions) {
    this.#options = options
  }

  /** Names the work that a restart would cut off. It changes nothing. @throws StoreAway */
  work(): string[] {
    const { machineId, store, fleet } = this.#options
    const [apps, view] = [store.apps(), fleet.view()]
    if (apps === undefined || view === undefined) throw new StoreAway('etcd does not answer')
    return workNeeding(machineId, apps.values(), view)
  }

  /** Drains the machine, and names what has yet to move. The caller asks again. @throws StoreAway, UserError */
  async drain(): Promise<string[]> {
    const { machineId, store, fleet, dns, clock } = this.#options
    const { watch, beganAt } = this.#renew()
    await this.#mark()
    const [apps, view] = [store.apps(), fleet.view()]
    if (apps === undefined || view === undefined) throw new StoreAway('etcd does not answer')
    return [...watch.pending(apps.values(), view), ...(dns?.awaited(machineId, clock.now() - beganAt) ?? [])]
  }

  /** Stops the proxy, and has the other proxies hold the requests for apps whose home this is. */
  async leave(): Promise<void> {
    const { machineId, store, fleet, absences, proxy, clock, timeFactor = 1 } = this.#options
    this.#renew()
    // The proxy must finish its requests even without etcd.
    await proxy.stop()
    await this.#mark()
    const [apps, view] = [store.apps(), fleet.view()]
    if (apps === undefined || view === undefined || view.machines.size < 2) return
    const services = runningAtHome(machineId, apps.values(), view)
    if (services.length === 0) return
    await absences.write(machineId, encodeAbsence(services), { ttlSeconds: ABSENCE_SECONDS_MAX })
    await clock.sleep(HOLDING_MS * timeFactor)
  }

  /** Calls the restart off. */
  stay(): void {
    if (this.#plan !== undefined) this.#options.log('the restart is called off')
    this.#plan = undefined
    this.#options.proxy.resume()
    this.#wakeup.request()
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    for (let trouble = ''; !signal.aborted; await this.#wakeup.wait(clock, POLL_MS, signal)) {
      if (this.#plan !== undefined && clock.now() - this.#plan.askedAt > SILENCE_MS_MAX) this.stay()
      if (this.#plan !== undefined) continue
      const line = await this.#tidy().then(
        () => '',
        error => describeFailure(error) ?? storeSentence(error) ?? String(error),
      )
      if (line !== '' && line !== trouble && !signal.aborted) log(`cannot end the drain: ${line}`)
      trouble = line
    }
  }

  #renew(): { watch: DrainWatch; beganAt: number } {
    const { machineId, clock, log } = this.#options
    if (this.#plan === undefined) log('draining this machine for a restart')
    const { watch = new DrainWatch(machineId), beganAt = clock.now() } = this.#plan ?? {}
    this.#plan = { watch, beganAt, askedAt: clock.now() }
    return this.#plan
  }

  async #mark(): Promise<void> {
    const { machineId, boot, fleet } = this.#options
    const machine = fleet.view()?.machines.get(machineId)
    if (machine !== undefined && !isRestarting(machine))
      await fleet.setMetadata(machineId, RESTARTING_KEY, boot)
  }

  async #tidy(): Promise<void> {
    const { machineId, store, fleet, absences } = this.#options
    const [apps, view] = [store.apps(), fleet.view()]
    const machine = view?.machines.get(machineId)
    if (apps === undefined || view === undefined || machine === undefined) return
    if (isRestarting(machine)) return await fleet.setMetadata(machineId, RESTARTING_KEY, undefined)
    const absence = absences.values.get(machineId)
    if (absence !== undefined && stillAway(machineId, absence, apps.values(), view).length === 0)
      await absences.remove(machineId)
  }
}
