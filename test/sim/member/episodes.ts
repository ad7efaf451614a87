import { Failure } from '../../../daemons/etcd/member/service.ts'
import type { Operation } from '../../../daemons/etcd/store/operation.ts'
import { Violation } from '../check/violation.ts'
import type { Cluster, Node } from '../cluster.ts'
import { HANGS } from '../world/disk.ts'
import type { FaultCounts } from '../world/faults.ts'
import type { Random } from '../world/random.ts'
import { type Schedule, US_PER_MS } from '../world/schedule.ts'
import { type Leases, serviceOf } from './leases.ts'

const STEP_MS_MAX = 3_600_000
/** After an episode, the cluster gets this long to elect a leader and catch up. */
const CALM_MS = 6000
/** A cluster must have dealt with a disk within this time after a call began to hang. */
const NOTICE_MS = 8000
/** A write or a check of health must be answered within this time. */
const PROBE_MS = 1500
const PROBE: Operation = {
  type: 'set',
  path: '/1/probe',
  dir: false,
  value: '',
  expiresAtMs: 0,
  refresh: false,
}

/** A `Story` yields the milliseconds that pass before it goes on. */
type Story = Generator<number, void>

/** `EpisodesParts` holds the dependencies of `Episodes`. */
export interface EpisodesParts {
  schedule: Schedule
  random: Random
  cluster: Cluster
  faults: FaultCounts
  leases: Leases
  log: (line: () => string) => void
}

/** `Episodes` lets disks hang and clocks step, one episode after another, and checks what the cluster makes of each. */
export class Episodes {
  readonly #parts: EpisodesParts
  readonly #nodes: readonly Node[]
  /** The most members that may fail together. */
  readonly #spare: number
  readonly #story: Story
  /** The error that most wall clocks have. */
  #offsetMs = 0

  constructor(parts: EpisodesParts) {
    this.#parts = parts
    this.#nodes = [...parts.cluster.nodes.values()]
    this.#spare = Math.floor((this.#nodes.length - 1) / 2)
    for (const fault of ['disk-hung', 'disks-slow', 'all-clocks-stepped'] as const) parts.faults.enable(fault)
    if (this.#spare > 0) parts.faults.enable('machine-suspended')
    this.#story = this.#all()
    this.#goOn()
  }

  /** `end` breaks the current episode off. The nemesis heals what it leaves. */
  end(): void {
    this.#story.return()
  }

  #goOn(): void {
    const { done, value } = this.#story.next()
    if (done !== true) this.#parts.schedule.after(value * US_PER_MS, undefined, 'episode', () => this.#goOn())
  }

  *#all(): Story {
    const { random, leases } = this.#parts
    const episodes = [this.#hang, this.#hang, this.#slow, this.#stepAll, this.#stepAll, this.#restartAll]
    if (this.#spare > 0) episodes.push(this.#stepOne, this.#suspend, this.#restartOne)
    for (;;) {
      yield CALM_MS
      leases.checkRemaining()
      yield* this.#probe(this.#nodes, [])
      yield* random.pick(episodes).call(this)
    }
  }

  /** `#some` picks members, and the leader more often than the others. */
  #some(count: number): Node[] {
    const { random, cluster } = this.#parts
    const picked = new Set<Node>()
    const leader = cluster.leader()
    if (leader !== undefined && random.chance(0.6)) picked.add(leader)
    while (picked.size < count) picked.add(random.pick(this.#nodes))
    return [...picked]
  }

  /** `#probe` asserts that the members of `well` take a write and are healthy, and that those of `ill` are not. */
  *#probe(well: readonly Node[], ill: readonly Node[]): Story {
    const written = new Set<Node>()
    const health = new Map<Node, boolean>()
    for (const node of [...well, ...ill]) {
      serviceOf(node)?.checkHealth(1000, isHealthy => health.set(node, isHealthy))
      serviceOf(node)?.write(PROBE, result => {
        if (!(result instanceof Failure)) written.add(node)
      })
    }
    yield PROBE_MS
    for (const node of well) {
      if (!written.has(node)) throw new Violation('progress', `${node.id} takes no write, though it could`)
      if (health.get(node) !== true) throw new Violation('health', `${node.id} is well and says otherwise`)
    }
    for (const node of ill)
      if (health.get(node) !== false)
        throw new Violation('health', `${node.id} is stalled and does not say so`)
  }

  *#hang(): Story {
    const { random, cluster, log } = this.#parts
    const isMinority = this.#spare > 0 && random.chance(0.75)
    const hung = this.#some(isMinority ? random.between(1, this.#spare) : this.#spare + 1)
    // Without a majority of disks nothing may be written, so there the log itself must hang.
    const kinds = isMinority ? random.pick(HANGS) : /^sync$/
    log(() => `the disks of ${hung.map(({ id }) => id)} hang at ${kinds}`)
    for (const { machine } of hung) machine.disk.hang(kinds)
    serviceOf(cluster.leader()!)!.write(PROBE, () => {})
    for (const node of hung) cluster.request(node, { kind: 'compact' }, () => {})
    yield 500
    const holding = hung.filter(({ machine }) => machine.disk.isHolding)
    yield NOTICE_MS
    const others = this.#nodes.filter(node => !hung.includes(node))
    // A disk may also begin to hold a call later, and the cluster cannot have dealt with that one yet.
    if (hung.every(node => node.machine.disk.isHolding === holding.includes(node))) {
      if (!isMinority) yield* this.#probe([], holding.length === hung.length ? this.#nodes : [])
      else if (holding.includes(cluster.leader()!))
        throw new Violation('progress', `${cluster.leader()!.id} leads, though its disk hangs`)
      else if (holding.length === hung.length) yield* this.#probe(others, hung)
    }
    for (const { machine } of hung) machine.disk.release()
  }

  *#slow(): Story {
    const { random, cluster, log } = this.#parts
    const syncMs = random.between(300, 3000)
    const { term } = cluster.leader()!.seen!
    log(() => `each sync of each disk takes ${syncMs} ms`)
    for (const { machine } of this.#nodes) machine.disk.slowSyncMs = syncMs * (0.9 + random.next() / 5)
    yield 15_000
    if (cluster.leader()?.seen?.term !== term)
      throw new Violation('steady-leader', `term ${term} has ended, though all disks were equally slow`)
    for (const { machine } of this.#nodes) machine.disk.slowSyncMs = 0
    yield syncMs
  }

  /** `#stepAll` sets all clocks within seconds. In the middle of that, a member may fail. */
  *#stepAll(): Story {
    const { random, faults, cluster, log } = this.#parts
    const failing = this.#spare > 0 && random.chance(0.5) ? this.#some(1)[0] : undefined
    const failsAt = random.pick(this.#nodes)
    const stepMs = (random.next() * 2 - 1) * STEP_MS_MAX
    this.#offsetMs += stepMs
    for (const node of this.#nodes) {
      log(() => `${node.id}: the clock steps to ${Math.round(this.#offsetMs)} ms`)
      node.machine.clock.wallOffsetMs = this.#offsetMs
      if (node === failsAt && failing !== undefined) cluster.stop(failing, 'process')
      yield random.between(0, 700)
    }
    faults.fired('all-clocks-stepped')
    yield 3000
    if (failing !== undefined) cluster.start(failing)
  }

  /** `#stepOne` leaves one clock wrong for a while, also over a change of leader. */
  *#stepOne(): Story {
    const { random, faults, leases, log } = this.#parts
    const { id, machine } = this.#some(1)[0]!
    log(() => `${id}: the clock steps alone`)
    machine.clock.wallOffsetMs += random.pick([STEP_MS_MAX, -STEP_MS_MAX])
    faults.fired('wall-clock-jumped')
    yield 2000
    leases.checkRemaining()
    yield* this.#restartOne()
    yield CALM_MS
    leases.checkRemaining()
    machine.clock.wallOffsetMs = this.#offsetMs
  }

  /** `#suspend` may let the leader fail just as the suspended member wakes up, before it has heard the time. */
  *#suspend(): Story {
    const { random, faults, cluster, log } = this.#parts
    const { id, machine } = this.#some(1)[0]!
    log(() => `${id} is suspended`)
    faults.fired('machine-suspended')
    const resume = machine.suspend()
    try {
      yield random.between(3000, 10_000)
    } finally {
      resume()
    }
    const leader = cluster.leader()
    if (leader !== undefined && random.chance(0.5)) yield* this.#restart([leader])
  }

  #restartOne(): Story {
    return this.#restart(this.#some(1))
  }

  #restartAll(): Story {
    return this.#restart(this.#nodes)
  }

  *#restart(nodes: readonly Node[]): Story {
    const { random, cluster, log } = this.#parts
    log(() => `${nodes.map(({ id }) => id)} go down`)
    for (const node of nodes) cluster.stop(node, random.pick(['process', 'machine'] as const))
    yield random.between(100, 5000)
    for (const node of nodes) cluster.start(node)
  }
}
