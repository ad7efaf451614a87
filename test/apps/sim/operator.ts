import { UserError } from '#lib/errors.ts'
import { DRAINED_KEY } from '#lib/fleet/drain.ts'
import type { PlannedRestart } from '../../../daemons/apps/restart/restart.ts'
import { type Apps, attempt, DRAIN_LOOK_MS, Drain } from '../../../daemons/locksmith/core/apps.ts'
import type { Random } from '../../sim/world/random.ts'
import { isSlow } from './apps.ts'
import type { Judge } from './judge.ts'
import type { Host, World } from './world.ts'

/** The chance, in each second, of a drain by hand and of a restart for an update. */
const DRAIN_CHANCE = 0.01
const RESTART_CHANCE = 0.015
/** The chance, in each second of a slow job, that its own machine is to restart. */
const UNDER_JOB_CHANCE = 0.02
const DRAINED_MS_MAX = 120_000
const BOOT_MS_MAX = 70_000

/** `Operator` drains machines by hand, and restarts them as locksmith does: one at a time, and drained first. */
export class Operator {
  readonly #world: World
  readonly #judge: Judge
  readonly #random: Random
  readonly #isActive: boolean
  /** By machine, when its drain by hand ends. */
  readonly #drained = new Map<string, number>()
  #isRestarting = false
  /** Work that lets time pass, and so must wait for `tick`. */
  #due: { at: number; work: () => Promise<void> | void }[] = []

  constructor(world: World, judge: Judge, random: Random) {
    this.#world = world
    this.#judge = judge
    this.#random = random
    this.#isActive = random.chance(0.4)
  }

  /** A drain by hand may outlast this, so that an app is also judged at rest beside a drained machine. */
  get isOver(): boolean {
    return !this.#isRestarting && this.#due.length === 0
  }

  /** Call it each second. Drains begin and end only while `isOn`. */
  async tick(isOn: boolean): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    const due = this.#due.filter(({ at }) => at <= world.now)
    this.#due = this.#due.filter(({ at }) => at > world.now)
    for (const { work } of due) await work()
    const busy = world.hosts.values().find(runsSlowJob)
    if (busy !== undefined && !this.#isRestarting && random.chance(UNDER_JOB_CHANCE))
      this.begin('restart', busy)
    if (!isOn) return
    for (const [id, endAt] of this.#drained) if (endAt <= world.now) this.#mark(id, undefined)
    if (!this.#isActive) return
    if (random.chance(DRAIN_CHANCE)) this.begin('drain')
    if (random.chance(RESTART_CHANCE)) this.begin('restart')
  }

  /** Drains or restarts a machine now; without `chosen`, any. */
  begin(work: 'drain' | 'restart', chosen?: Host): void {
    const [world, random] = [this.#world, this.#random]
    const host = chosen ?? random.pick([...world.hosts.values()])
    if (work === 'drain') this.#mark(host.machine.id, random.between(5_000, DRAINED_MS_MAX))
    if (work === 'drain' || this.#isRestarting || host.appd === undefined) return
    this.#isRestarting = true
    this.#restart(host)
      .catch(error => {
        world.failure ??= error
      })
      .finally(() => (this.#isRestarting = false))
  }

  #mark(id: string, forMs: number | undefined): void {
    const { fleet, drained, faults, log, now } = this.#world
    fleet.etcd.write(fleet.keys.metadata(id, DRAINED_KEY), forMs === undefined ? '' : 'yes')
    log(`${forMs === undefined ? 'undrain' : 'FAULT drain'} ${id}`)
    this.#world.drainsChangedAt = now
    if (forMs === undefined) return void [this.#drained.delete(id), drained.delete(id)]
    faults.push('machine-drained')
    drained.add(id)
    this.#drained.set(id, now + forMs)
  }

  async #restart(host: Host): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    const { id, boot } = host.machine
    const [apps, beganAt] = [appsOf(host), world.now]
    const drain = new Drain(apps, () => world.now)
    const cancelAt = random.chance(0.2) ? beganAt + random.below(20_000) : Number.POSITIVE_INFINITY
    world.log(`FAULT ${id} is to restart`)
    let look = await drain.look()
    for (; !look.isOver && world.now < cancelAt && host.machine.boot === boot; look = await drain.look())
      await world.fleet.clock.sleep(DRAIN_LOOK_MS)
    // A power cut has ended locksmith too.
    if (host.machine.boot !== boot) return
    if (world.now >= cancelAt) {
      world.faults.push('restart-cancelled')
      // If appd does not hear it, it has died, and the next one ends the drain.
      return void (await attempt(() => apps.stay()))
    }
    await attempt(() => apps.leave())
    world.log(`${id} restarts: ${look.line}`)
    const isBack = Promise.withResolvers<void>()
    this.#due.push({ at: 0, work: () => this.#goDown(host, beganAt, isBack.resolve) })
    await isBack.promise
  }

  async #goDown(host: Host, beganAt: number, onBack: () => void): Promise<void> {
    const world = this.#world
    const { machine } = host
    if (host.illUntil > world.now || world.storeIllUntil > world.now) {
      host.appd?.restart.stay()
      return onBack()
    }
    this.#judge.restarts(host, beganAt)
    world.faults.push('machine-restarted')
    host.illUntil = Number.POSITIVE_INFINITY
    world.killAppd(host)
    await world.fleet.stop(machine)
    await world.fleet.crash(machine)
    const work = (): void => {
      world.fleet.start(machine)
      host.illUntil = world.now
      world.startAppd(host)
      onBack()
    }
    this.#due.push({ at: world.now + this.#random.between(5_000, BOOT_MS_MAX), work })
  }
}

function runsSlowJob({ machine: { systemd } }: Host): boolean {
  return systemd.alive.some(
    unit => systemd.units.get(unit)?.active === 'activating' && isSlow(systemd.files.get(unit) ?? ''),
  )
}

/** `appsOf` is a machine's appd as locksmith sees it: each failure is an answer that does not come. */
function appsOf(host: Host): Apps {
  const ask = async <T>(call: (restart: PlannedRestart) => Promise<T> | T): Promise<T> => {
    try {
      return await call(host.appd!.restart)
    } catch (error) {
      throw new UserError(`appd does not answer: ${(error as Error).message}`)
    }
  }
  return {
    areDeployed: async () => true,
    serving: async () => undefined,
    work: () => ask(restart => restart.work()),
    drain: () => ask(async restart => (await restart.drain()).join(', ')),
    leave: () => ask(restart => restart.leave()),
    stay: () => ask(restart => restart.stay()),
  }
}
