import type { Random } from '../../sim/world/random.ts'
import type { Fault } from './report.ts'
import type { Host, World } from './world.ts'

/** Longer than a machine's heartbeat and the leader's lease, and far shorter than the deadline of a roll-out. */
const FAULT_MS_MAX = 70_000
const RESTART_MS_MAX = 10_000
/** The mesh calls a silent machine unreachable after this long. */
const MESH_MS = 9_000
const AT_STEPS: readonly Fault[] = ['leader-killed', 'leader-paused', 'machine-crashed', 'link-cut']
const AT_TIMES: readonly Fault[] = [
  'machine-crashed',
  'machine-paused',
  'link-cut',
  'answers-lost',
  'mesh-wrong',
  'store-away',
]
/** The chance of a fault at each step of a leader, and in each second. */
const STEP_CHANCE = 0.06
const SECOND_CHANCE = 0.012

/** `Nemesis` injects faults at random times and at the leader's steps, and ends them. */
export class Nemesis {
  /** No new fault begins while this is false. */
  isOn = true
  readonly #world: World
  readonly #random: Random
  readonly #kinds: readonly Fault[]
  /** Work that lets time pass, and so must wait for `tick`. */
  #due: { at: number; work: () => Promise<void> | void }[] = []

  constructor(world: World, random: Random) {
    this.#world = world
    this.#random = random
    // Faults of machines excuse much, so some runs have none.
    const kinds = [...new Set([...AT_STEPS, ...AT_TIMES])].filter(() => random.chance(0.6))
    this.#kinds = random.chance(0.3) ? ['leader-killed', 'answers-lost', 'mesh-wrong'] : kinds
  }

  /** A leader is about to take a step. */
  atStep(leader: Host): void {
    if (this.#random.chance(STEP_CHANCE)) this.#strike(AT_STEPS, leader)
  }

  /** Call it each second. */
  async tick(): Promise<void> {
    const { now, hosts } = this.#world
    if (this.#random.chance(SECOND_CHANCE)) this.#strike(AT_TIMES, this.#random.pick([...hosts.values()]))
    const due = this.#due.filter(({ at }) => at <= now)
    this.#due = this.#due.filter(({ at }) => at > now)
    for (const { work } of due) await work()
  }

  /** Whether all faults have ended. */
  get isOver(): boolean {
    return this.#due.length === 0
  }

  #strike(faults: readonly Fault[], host: Host): void {
    const world = this.#world
    const fault = this.#random.pick(faults)
    if (!this.isOn || !this.#kinds.includes(fault)) return
    if (host.illUntil > world.now || world.storeIllUntil > world.now) return
    const ms = this.#random.between(1_000, fault === 'leader-killed' ? RESTART_MS_MAX : FAULT_MS_MAX)
    world.log(`FAULT ${fault} ${host.machine.id} for ${ms} ms`)
    world.faults.push(fault)
    const end = this.#begin(fault, host)
    this.#due.push({ at: world.now + ms, work: end })
  }

  /** Begins a fault, and returns the function that ends it. */
  #begin(fault: Fault, host: Host): () => void {
    const world = this.#world
    const { etcd } = world.fleet
    if (fault === 'leader-killed') {
      world.killAppd(host)
      return () => host.illUntil > world.now || world.startAppd(host)
    }
    if (fault === 'answers-lost') {
      const link = host.appd?.link ?? { loss: 0 }
      link.loss = 0.3
      return () => Object.assign(link, { loss: 0 })
    }
    if (fault === 'mesh-wrong') {
      world.setReachable(host, false)
      return () => host.illUntil > world.now || world.setReachable(host, true)
    }
    if (fault === 'store-away') {
      etcd.isDown = true
      world.storeIllUntil = Number.POSITIVE_INFINITY
      return () => {
        etcd.isDown = false
        world.storeIllUntil = world.now
      }
    }
    host.illUntil = Number.POSITIVE_INFINITY
    const end = this.#befall(fault, host)
    const notice = (): void => void (host.illUntil > world.now && world.setReachable(host, false))
    this.#due.push({ at: world.now + MESH_MS, work: notice })
    return () => {
      end()
      world.setReachable(host, true)
      host.illUntil = world.now
      world.startAppd(host)
    }
  }

  #befall(fault: Fault, host: Host): () => void {
    const world = this.#world
    const { machine } = host
    if (fault === 'machine-crashed') {
      world.killAppd(host)
      this.#due.push({ at: world.now, work: () => world.fleet.crash(machine) })
      return () => world.fleet.start(machine)
    }
    if (fault === 'link-cut') {
      const cut = (isCut: boolean): void => {
        for (const link of [machine.link, host.appd?.link]) if (link !== undefined) link.isCut = isCut
      }
      cut(true)
      return () => cut(false)
    }
    machine.clock.stop(true)
    return () => machine.clock.goOn()
  }
}
