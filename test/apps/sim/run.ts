import { decodeHead, decodeRevision, partsOf } from '../../../daemons/apps/store/codec.ts'
import { APPS_KEY } from '../../../daemons/apps/store/store.ts'
import { StoreError } from '../../../daemons/etcd/store/errors.ts'
import { hashText, Random } from '../../sim/world/random.ts'
import { APP, Clients, type Command } from './clients.ts'
import { Judge } from './judge.ts'
import { Nemesis } from './nemesis.ts'
import { Operator } from './operator.ts'
import { misplacedAtRest, mistakesAtRest } from './oracle.ts'
import { ACTS_DEFAULT, type Outcome } from './report.ts'
import { type Watcher, World } from './world.ts'

const SECOND_MS = 1_000
/** Faults begin only in the first part of a roll-out, so that it can end. */
const STORM_MS = 60_000
/** Two deadlines of ten minutes, there and back, four slow jobs in a row, and time for faults. */
const END_MS_MAX = 115 * 60_000
/** At rest and without faults, fleet and the leader have so long to put each unit in its place. */
const SETTLE_MS_MAX = 400_000
/** An app at rest gets faults for this long, after some of its roll-outs. */
const REST_MS = 60_000
/** After this time, earlier faults excuse nothing. */
const CALM_MS = 50_000
const TRACE_LINES_MAX = 80
const COMMANDS: readonly Command[] = [...Array<Command>(8).fill('deploy'), 'rollback', 'undeploy']
const FOLDER = `${APPS_KEY}/${APP}`
const HEAD = `${FOLDER}/head`

export interface RunRequest {
  seed: number
  /** The number of commands. */
  acts?: number | undefined
  /** Gets each line of the trace as it happens. */
  verbose?: ((line: string) => void) | undefined
}

/** `runApps` runs one seed: command after command on one app, under faults. It never throws for what it finds. */
export async function runApps(request: RunRequest): Promise<Outcome> {
  return await new Run(request).run()
}

class Run {
  readonly #request: RunRequest
  readonly #random: Random
  readonly #world: World
  readonly #judge: Judge
  readonly #nemesis: Nemesis
  readonly #operator: Operator
  readonly #clients: Clients
  readonly #beganAt: number
  readonly #trace: string[] = []
  #hash = 0
  #kept: readonly string[] = []
  #headText: string | undefined

  constructor(request: RunRequest) {
    this.#request = request
    const random = new Random(request.seed)
    this.#random = random
    const world = new World(random.stream('world'), line => this.#log(line))
    this.#world = world
    this.#beganAt = world.now
    this.#judge = new Judge(world)
    this.#nemesis = new Nemesis(world, random.stream('nemesis'))
    this.#operator = new Operator(world, this.#judge, random.stream('operator'))
    this.#clients = new Clients(world, random.stream('clients'), revision => this.#judge.accepted(revision))
    world.fleet.etcd.observer = {
      asked: (client, wanted) => {
        if (wanted.kind !== 'write' || !('path' in wanted.operation)) return
        if (wanted.operation.path.endsWith(HEAD)) this.#writesHead(client)
      },
      changed: () => {},
      heard: () => {},
      answered: () => {},
      wiped: () => {},
    }
    // The observer hears of fleet's keys only.
    const wake = (): void =>
      queueMicrotask(() => {
        while (!(watcher instanceof StoreError) && watcher.take() !== undefined) this.#changed()
      })
    const watcher = world.fleet.etcd.replicas.truth.watch(`/1${FOLDER}`, true, true, 0, { wake })
    world.open(random.pick([1, 2, 3, 3]), this.#watcher())
  }

  async run(): Promise<Outcome> {
    const { seed, acts = ACTS_DEFAULT } = this.#request
    const world = this.#world
    const judge = this.#judge
    await this.#until(() => false, 2 * SECOND_MS)
    for (let left = acts; left > 0 && judge.finding === undefined; left--) {
      await (judge.head?.good && this.#random.chance(0.25) ? this.#rollOutBesideDrain() : this.#rollOut())
      // The next command may also meet the faults of this one.
      if (left === 1 || this.#nemesis.isOver || this.#random.chance(0.6)) await this.#settle()
    }
    const { finding, endings } = judge
    const traceHash = this.#hash.toString(16).padStart(8, '0')
    const trace = [...this.#trace]
    const outcome = { seed, worldMs: world.now - this.#beganAt, traceHash, faults: world.faults, endings }
    await world.close()
    return { ...outcome, finding, trace }
  }

  async #rollOut(): Promise<void> {
    const random = this.#random
    const clients = this.#clients
    const judge = this.#judge
    const isOver = (): boolean => clients.pending === 0 && judge.isAtRest
    this.#nemesis.isOn = true
    clients.give(judge.head?.good ? random.pick(COMMANDS) : 'deploy', random.chance(0.08))
    if (random.chance(0.15)) {
      this.#world.faults.push('clients-raced')
      clients.give(random.pick(COMMANDS))
    }
    if (random.chance(0.2) && !(await this.#until(isOver, random.between(1_000, 20_000))))
      clients.give(random.pick(['rollback', 'rollback', 'undeploy', 'deploy']))
    await this.#until(isOver, STORM_MS)
    if (random.chance(0.25)) await this.#until(() => false, REST_MS)
    this.#nemesis.isOn = false
    if (!(await this.#until(isOver, END_MS_MAX)))
      judge.find('ends', `the phase is still ${judge.head?.phase}`)
  }

  /** Other faults excuse much, so here a deploy and a drain or restart meet in a cluster that has been calm. */
  async #rollOutBesideDrain(): Promise<void> {
    const [random, operator] = [this.#random, this.#operator]
    await this.#until(() => this.#nemesis.isOver && operator.isOver, END_MS_MAX)
    await this.#until(() => false, CALM_MS)
    const steps = [
      () => this.#clients.give('deploy'),
      () => operator.begin(random.pick(['drain', 'restart', 'restart'])),
    ]
    for (const step of random.chance(0.5) ? steps : steps.toReversed()) {
      step()
      await this.#until(() => false, random.below(10_000))
    }
    if (!(await this.#until(() => this.#clients.pending === 0 && this.#judge.isAtRest, END_MS_MAX)))
      this.#judge.find('ends', `the phase is still ${this.#judge.head?.phase}`)
  }

  async #settle(): Promise<void> {
    await this.#until(() => this.#nemesis.isOver && this.#operator.isOver, END_MS_MAX)
    const mistakes = (): string[] => mistakesAtRest(this.#world, this.#judge)
    if (!(await this.#until(() => mistakes().length === 0, SETTLE_MS_MAX)))
      this.#judge.find('one-revision', mistakes().join('; '))
    const misplaced = (): string[] => misplacedAtRest(this.#world, this.#judge)
    if (!(await this.#until(() => misplaced().length + mistakes().length === 0, SETTLE_MS_MAX)))
      this.#judge.find('placed', [...misplaced(), ...mistakes()].join('; '))
  }

  /** Lets time pass until the condition holds. Returns false after `maxMs`, or after a finding. */
  async #until(holds: () => boolean, maxMs: number): Promise<boolean> {
    const world = this.#world
    for (const end = world.now + maxMs; !holds();) {
      if (world.now >= end || this.#judge.finding !== undefined) return false
      await world.fleet.clock.advance(SECOND_MS)
      await this.#nemesis.tick()
      await this.#operator.tick(this.#nemesis.isOn)
      if (world.failure !== undefined) this.#judge.find('exception', `${(world.failure as Error).stack}`)
    }
    return true
  }

  #writesHead(client: string): void {
    const host = this.#world.hosts.get(client.replace('appd ', ''))
    if (host === undefined) this.#clients.writesHead(client)
    else this.#nemesis.atStep(host)
  }

  #changed(): void {
    const { etcd } = this.#world.fleet
    const text = etcd.peek(HEAD)
    const { head, kept = [] } = text === undefined ? {} : decodeHead(text)
    const valuesOf = (id: string) => partsOf(id).map(part => etcd.peek(`${FOLDER}/revisions/${part}`) ?? '')
    const missing = kept.filter(id => valuesOf(id).includes(''))
    const fresh = kept.filter(id => !missing.includes(id) && !this.#kept.includes(id))
    this.#judge.stored(
      fresh.map(id => decodeRevision(id, valuesOf(id))),
      missing,
    )
    this.#kept = kept
    if (text === this.#headText) return
    this.#headText = text
    this.#log(`head ${JSON.stringify(head) ?? 'is gone'}`)
    this.#judge.headChanged(head)
  }

  #watcher(): Watcher {
    const judge = this.#judge
    return {
      acts: host => this.#nemesis.atStep(host),
      makes: (host, key) => judge.makes(host, key),
      deletes: (_, key) => judge.deletes(key),
      witnessOf: id => ({
        starts: unit => {
          this.#log(`${unit} starts on ${id}`)
          judge.starts(this.#world.hosts.get(id)!, unit)
        },
        passed: unit => {
          this.#log(`${unit} has passed on ${id}`)
          judge.passed(unit)
        },
        stops: unit => {
          this.#log(`${unit} stops on ${id}`)
          judge.stops(unit)
        },
      }),
    }
  }

  #log(line: string): void {
    if (this.#judge.finding !== undefined) return
    const text = `${((this.#world.now - this.#beganAt) / SECOND_MS).toFixed(3)} s  ${line}`
    this.#hash = hashText(text, this.#hash)
    this.#request.verbose?.(text)
    this.#trace.push(text)
    if (this.#trace.length > TRACE_LINES_MAX) this.#trace.shift()
  }
}
