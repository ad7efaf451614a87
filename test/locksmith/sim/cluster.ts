import type { EtcdClient } from '#lib/etcd/host/client.ts'
import { decide } from '../../../daemons/locksmith/core/decide.ts'
import { decodeSemaphore } from '../../../daemons/locksmith/core/semaphore.ts'
import { lookAtWindow, type RebootWindow } from '../../../daemons/locksmith/core/window.ts'
import { VirtualClock } from '../../fleet/lib/clock.ts'
import { FakeEtcd } from '../../fleet/lib/etcd.ts'
import { Random } from '../../sim/world/random.ts'
import { SimMachine } from './machine.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const KEY = '/coreos.com/updateengine/rebootlock/semaphore'
/** `BAD` is the version that fails. The good version follows it. */
const BAD = '2'
const LAST = '3'
const CHAOS_MS = 30 * HOUR
/** Each machine has its window once a day, and may miss it for the others' sake. */
const CALM_MS_MAX = 8 * 24 * HOUR
const LOOK_MS = 10_000
/** `LOSS` is the share of answers to writes that are lost. */
const LOSS = 0.1
/** A machine may hold the lock this long after its window closes, to allow for a crash or an etcd outage. */
const LET_GO_MS_MAX = 15 * MINUTE

/**
 * Some machines and their lock, for as long as two updates take: the first one is bad. Rules:
 *
 * 1. No more machines restart at once than the lock allows. A restart lasts until the machine's apps serve.
 * 2. A machine that waits for its window does not hold the lock.
 * 3. The bad version costs as many restarts as the lock has places.
 * 4. A machine is drained, and its proxy has stopped, when it restarts.
 * 5. When all is well again every machine gets the good version, and nobody has the lock.
 */
export class SimCluster {
  readonly clock = new VirtualClock()
  readonly random: Random
  readonly machines: SimMachine[] = []
  readonly bad: ReadonlySet<string> = new Set([BAD])
  /** Gives the decisions of one daemon. */
  readonly decision: () => typeof decide
  /** Nothing more goes wrong. */
  isCalm = false
  readonly problems: string[] = []
  /** `story` logs all messages and actions in order of time. */
  readonly story: string[] = []
  readonly #etcd: FakeEtcd
  readonly #clients = new Map<string, ReturnType<FakeEtcd['connect']>>()
  readonly #max: number
  readonly #away = new Set<string>()
  readonly #heldIdly = new Map<string, number>()
  #intoBad = 0

  /** @param decision the real ones when it is left out */
  constructor(seed: number, decision: () => typeof decide = () => decide) {
    this.random = new Random(seed, 'locksmith')
    this.decision = decision
    this.#max = this.random.chance(0.75) ? 1 : 2
    this.#etcd = new FakeEtcd(this.clock, () => this.random.next(), this.random.pick([1, 3]))
    this.#etcd.close() // Nothing expires here.
    this.#etcd.write(KEY, `{"semaphore":${this.#max},"max":${this.#max},"holders":null}`)
    const count = this.random.between(2, 5)
    for (let at = 0; at < count; at++) this.machines.push(new SimMachine(`m${at}`, this, this.#window()))
  }

  /** `run` runs the whole simulation and returns the violations. */
  async run(): Promise<readonly string[]> {
    for (const machine of this.machines) {
      this.#later(0, () => machine.setNeed(BAD))
      this.#later(20 * HOUR, () => machine.setNeed(LAST))
    }
    await this.#pass(CHAOS_MS, () => this.#trouble())
    this.isCalm = true
    this.#etcd.isDown = false
    for (const machine of this.machines) machine.logins = 0
    await this.#pass(CALM_MS_MAX, () => this.#offer())
    if (this.problems.length === 0 && !this.#isDone()) {
      const states = this.machines.map(
        ({ id, version, isGood }) => `${id} has ${version}${isGood ? '' : ', not good'}`,
      )
      this.fail(`somebody waits for ever: ${states.join('; ')}; the lock is with ${this.#holders()}`)
    }
    return this.problems
  }

  /** `client` returns a machine's client of the store. */
  client(id: string): EtcdClient {
    const found = this.#clients.get(id) ?? this.#etcd.connect(id)
    this.#clients.set(id, found)
    // A write whose answer is lost is retried.
    found.link.loss = this.isCalm ? 0 : LOSS
    return found.client
  }

  /** `isLeaving` records that locksmithd restarts a machine. */
  isLeaving({ id }: SimMachine, version: string | undefined): void {
    this.log(id, `restarts into ${version}`)
    this.#away.add(id)
    if (this.#away.size > this.#max)
      this.fail(`away at once: ${[...this.#away].join(', ')}; ${this.#max} may be`)
    if (version !== BAD) return
    this.#intoBad += 1
    if (this.#intoBad > this.#max) this.fail(`${this.#intoBad} restarts into a version that is bad`)
  }

  /** `isBack` records that a machine is healthy again. */
  isBack({ id, version }: SimMachine): void {
    this.log(id, `is good again, with ${version}`)
    this.#away.delete(id)
  }

  /** A rule was broken. */
  fail(problem: string): void {
    this.log('!', problem)
    this.problems.push(problem)
  }

  /** `log` appends a line to `story`. */
  log(id: string, line: string): void {
    this.story.push(`${new Date(this.clock.now()).toISOString().slice(5, 19)} ${id} ${line}`)
  }

  #window(): RebootWindow | undefined {
    const window = { day: undefined, hour: this.random.below(24), minute: 0 }
    const lengthMs = this.random.between(10, 240) * MINUTE
    return this.random.chance(0.5) ? { ...window, lengthMs } : undefined
  }

  /** Lets time pass until a rule is broken, or in calm all is done. */
  async #pass(ms: number, act: () => void): Promise<void> {
    const end = this.clock.now() + ms
    while (this.clock.now() < end && this.problems.length === 0 && !(this.isCalm && this.#isDone())) {
      await this.clock.advance(LOOK_MS)
      act()
      this.#checkIdle()
    }
  }

  #later(afterMs: number, act: () => void): void {
    void this.clock.sleep(afterMs + this.random.below(6 * HOUR)).then(act)
  }

  /** `#trouble` injects occasional faults into machines. */
  #trouble(): void {
    const { random } = this
    const machine = random.pick(this.machines)
    if (random.chance(1 / 2000)) machine.cutPower()
    if (random.chance(1 / 1000)) machine.restartDaemon()
    if (random.chance(1 / 1500)) machine.restartByHand()
    if (random.chance(1 / 1000)) machine.logins = random.below(2)
    if (random.chance(1 / 3000)) machine.setNeed(undefined)
    if (random.chance(1 / 1500)) this.#etcd.isDown = true
    if (random.chance(1 / 30)) this.#etcd.isDown = false
  }

  /** The agents of machines that have missed the last version come with it again. */
  #offer(): void {
    for (const machine of this.machines)
      if (machine.isGood && machine.version !== LAST && machine.need?.version !== LAST) machine.setNeed(LAST)
  }

  #isDone(): boolean {
    if (this.#holders().length > 0 || this.#away.size > 0) return false
    return this.machines.every(({ version, isGood, holding }) => version === LAST && isGood && !holding)
  }

  #holders(): readonly string[] {
    return decodeSemaphore(this.#etcd.peek(KEY) ?? '', KEY).holders ?? []
  }

  /** `#checkIdle` checks rule 2. A timely warning to logged-in users may delay the restart a little past the window. */
  #checkIdle(): void {
    const holders = this.#holders()
    const now = new Date(this.clock.now())
    for (const { id, window, isGood, need } of this.machines) {
      const isClosed = window !== undefined && lookAtWindow(window, now).leftMs === undefined
      const isIdle = isClosed && isGood && need !== undefined && holders.includes(id) && !this.#etcd.isDown
      const ms = isIdle ? (this.#heldIdly.get(id) ?? 0) + LOOK_MS : 0
      this.#heldIdly.set(id, ms)
      if (ms > LET_GO_MS_MAX) this.fail(`${id} waits for its window and has the lock`)
    }
  }
}
