// The network, etcd, fleet's list of machines and the leader of roll-outs.

import { seeded } from '#lib/seeded.ts'
import { Machine } from './machine.ts'
import { MINUTE, type Process, Time } from './time.ts'

const TIMEOUT_MS = 20_000
const FLEET_TTL_MS = 30_000
/** The calendar runs faster, so that one run can have several failovers. */
const CALENDAR_RATE = 1_000
const EVENTS_PER_MINUTE_MAX = 20_000
const TRACE_LINES = 60

/** `Violation` names the rule that was broken, and has the last lines of the run. */
export class Violation extends Error {
  readonly checker: string

  constructor(checker: string, message: string) {
    super(message)
    this.checker = checker
  }
}

/** `World` begins with the app on `a`, its backup machine `b`, and failover set. */
export class World {
  readonly time = new Time()
  readonly random: () => number
  readonly machines: Machine[]
  /** `FROM TO` for each direction that loses all packets. */
  readonly cuts = new Set<string>()
  /** etcd has no quorum, although the network works. */
  isEtcdDown = false
  /** The home holds the reboot lock. */
  isLocked = false
  /** The chance that an answer is lost, or a request arrives after its timeout. */
  loss = 0
  /** The chance that a restore fails. */
  failure = 0
  /** How long the plan of a restore takes. */
  planMs = 27_000
  settings = { waitMs: 3 * MINUTE, on: 'b' }
  app = { name: 'shop', index: 1, head: { phase: 'running', good: 1, home: { id: 'a', name: 'a' } } }
  lease = { index: 0, lease: undefined }
  areUnitsGone = false
  /** No fault may begin. */
  isCalm = false
  failovers = 0
  /** It is called before and after each effect of an appd. */
  onStep = (_machine: Machine, _step: string): void => {}
  readonly #boots = new Map<string, { boot: string; at: number }>()
  readonly #trace: string[] = []
  #index = 1
  #violation: Violation | undefined

  /** @param drift by how much of the time a clock may be wrong */
  constructor(seed: number, { size = 3, drift = 0.15 } = {}) {
    this.random = seeded(seed)
    const rate = (): number => 1 + drift * this.pick([-1, 1, 2 * this.random() - 1])
    this.machines = [...'abcde'.slice(0, size)].map(name => new Machine(this, name, rate()))
    for (const machine of this.machines) machine.powerOn()
    this.#lead()
  }

  get calendar(): number {
    return this.time.now * CALENDAR_RATE
  }

  get home(): Machine {
    return this.machineOf(this.app.head.home.id)
  }

  get running(): string[] {
    return this.machines.filter(({ runs }) => runs).map(({ name }) => name)
  }

  machineOf(id: string): Machine {
    return this.machines.find(machine => machine.id === id)!
  }

  pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.random() * items.length)]!
  }

  note(line: string): void {
    this.#trace.push(`${(this.time.now / 1000).toFixed(1)} ${line}`)
  }

  fail(checker: string, message: string): string {
    this.#violation ??= new Violation(checker, `${message}\n${this.#trace.slice(-TRACE_LINES).join('\n')}`)
    return message
  }

  /** Lets time pass, and checks the rule after each event. It ends early when `isDone` holds. @throws Violation */
  pass(minutes: number, isDone = () => false): Promise<boolean> {
    let events = 0
    return this.time.pass(minutes * MINUTE, () => {
      if (++events > EVENTS_PER_MINUTE_MAX * (1 + minutes)) this.fail('busy', 'a loop does not rest')
      if (this.running.length > 1) this.fail('two homes', `${this.running.join(' and ')} run at once`)
      // The model's restore takes seconds, which would hide a home that thaws just then. An older release is stopped by fleet.
      if (this.app.head.transfer && this.home.runs && !this.home.isOlder)
        this.fail('not frozen', 'the home runs during a failover')
      if (this.#violation !== undefined) throw this.#violation
      return isDone()
    })
  }

  isolate({ id }: Machine): void {
    for (const other of this.machines) this.cuts.add(`${id} ${other.id}`).add(`${other.id} ${id}`)
  }

  /** Ends every fault. */
  heal(): void {
    this.cuts.clear()
    Object.assign(this, { isEtcdDown: false, isLocked: false })
    for (const machine of this.machines) {
      machine.isDiskFull = false
      machine.hardware.resume()
      machine.powerOn()
      machine.startAppd()
    }
  }

  /** A machine has etcd if it is linked to the leader, which is the last that is linked to a majority. */
  hasEtcd(machine: Machine): boolean {
    const isLinked = (a: Machine, b: Machine) => this.#reaches(a, b) && this.#reaches(b, a)
    const leader = this.machines.findLast(
      one => 2 * this.machines.filter(other => isLinked(one, other)).length > this.machines.length,
    )
    return !this.isEtcdDown && leader !== undefined && isLinked(machine, leader)
  }

  /** Does something on a machine, with a moment for a fault before and after it. */
  async step<T>(machine: Machine, appd: Process, name: string, work: () => T): Promise<T> {
    this.onStep(machine, `before ${name}`)
    await appd.sleep(this.random() * 20)
    const result = work()
    this.onStep(machine, `after ${name}`)
    await appd.awake()
    return result
  }

  inEtcd<T>(machine: Machine, appd: Process, name: string, work: () => T): Promise<T> {
    const isLinked = () => this.hasEtcd(machine)
    return this.#call(machine, appd, name, { arrives: isLinked, returns: isLinked }, work)
  }

  ask(from: Machine, appd: Process, to: Machine) {
    const ways = {
      arrives: () => this.#reaches(from, to) && to.appd !== undefined,
      returns: () => this.#reaches(to, from),
    }
    return this.#call(from, appd, 'ask', ways, () =>
      to.isOlder ? 'older' : to.standby!.grant(from.id) ? 'granted' : 'refused',
    )
  }

  writeLease(before, lease): number | undefined {
    if (before.index !== this.lease.index) return undefined
    const words = one => `${one?.state} by ${one?.home.id} on ${one?.on?.id}`
    if (words(lease) !== words(this.lease.lease)) this.note(`the lease is ${words(lease)}`)
    this.lease = { index: lease === undefined ? 0 : ++this.#index, lease }
    return this.#index
  }

  writeHead(index: number, head): void {
    if (index !== this.app.index) throw new Error('the head has changed')
    if (head.transfer && !this.app.head.transfer) this.failovers++
    this.note(`the head is ${head.phase}, at home on ${head.home.id}`)
    this.app = { ...this.app, index: ++this.#index, head }
  }

  announce({ id, boot }: Machine): void {
    this.#boots.set(id, { boot: `${boot}`, at: this.time.now })
  }

  bootOf(id: string): string | undefined {
    const { boot, at = 0 } = this.#boots.get(id) ?? {}
    return this.time.now - at < FLEET_TTL_MS ? boot : undefined
  }

  #reaches(from: Machine, to: Machine): boolean {
    return from.isAwake && to.isAwake && (from === to || !this.cuts.has(`${from.id} ${to.id}`))
  }

  /** A request may be carried out although its caller has timed out, or is dead. */
  async #call(machine: Machine, appd: Process, name: string, { arrives, returns }, work) {
    this.onStep(machine, `before ${name}`)
    await appd.awake()
    const attempt = () =>
      Promise.try(work).then(
        value => ({ value }),
        error => ({ error }),
      )
    const isLate = this.random() < this.loss
    const isSent = arrives()
    const canArrive = name === 'ask' ? arrives : () => isSent && this.machines.some(one => this.hasEtcd(one))
    const { promise, resolve } = Promise.withResolvers()
    const timeOut = () => this.time.after(TIMEOUT_MS, () => resolve({ error: new Error('no answer') }))
    this.time.after(this.random() * (isLate ? 3 * MINUTE : 100), async () => {
      if (!isSent || !canArrive()) return timeOut()
      const outcome = await attempt()
      const isAnswered = returns() && this.random() >= this.loss
      if (!appd.isDead) this.onStep(machine, `after ${name}`)
      if (isAnswered) resolve(outcome)
      else timeOut()
    })
    if (isLate) timeOut()
    const { value, error } = await promise
    await appd.awake()
    if (error !== undefined) throw error
    return value
  }

  /** The leader waits for the old home's container only while fleet lists that machine. */
  #lead(): void {
    this.time.after(1_000 + this.random() * 20_000, () => this.#lead())
    const { index, head } = this.app
    const { transfer, newHome, generation, ...rest } = head
    if (transfer === undefined || !this.hasEtcd(this.machineOf(newHome.id))) return
    if (!this.areUnitsGone && this.random() < this.failure) {
      this.writeHead(index, { ...rest, generation, phase: 'running' })
      return
    }
    this.areUnitsGone = true
    if (this.bootOf(head.home.id) !== undefined && this.home.isOn && this.home.memory.hasContainer) return
    this.areUnitsGone = false
    this.writeHead(index, {
      ...rest,
      phase: 'running',
      home: newHome,
      generation: generation + 1,
      transferredIn: generation,
    })
    this.settings = {
      ...this.settings,
      on: this.pick(this.machines.filter(({ id }) => id !== newHome.id)).id,
    }
  }
}
