import type { Traffic, TrafficParts } from '../../subject.ts'
import type { Random } from '../../world/random.ts'
import { US_PER_MS } from '../../world/schedule.ts'
import { CallChecker } from '../check/calls.ts'
import type { HashChecker } from '../check/hashes.ts'
import { LeaseChecker, type Reign } from '../check/leases.ts'
import type { Ledger } from '../check/ledger.ts'
import { LockChecker } from '../check/locks.ts'
import { Client } from '../client/client.ts'
import type { Scene } from '../client/scene.ts'
import { type Story, tell } from '../client/story.ts'
import { TICK_MS } from '../options.ts'
import type { Paths } from '../paths.ts'
import { examine } from './closing.ts'
import { compactor, controller, informer } from './kubernetes.ts'
import { auditor, caretaker, updater } from './operator.ts'
import { watcher, writer } from './random.ts'
import { sessions } from './sessions.ts'
import { administrator, GUEST, guest } from './users.ts'

const LOOK_MS = 100

/** `Books` holds the checkers that members and clients both report to. */
export interface Books {
  readonly paths: Paths
  readonly ledger: Ledger
  readonly hashes: HashChecker
}

/** `V3Traffic` runs the v3 clients of one run. At the end it waits for all leases to expire, and audits each member. */
export class V3Traffic implements Traffic {
  readonly paths: Paths
  readonly #scene: Scene
  readonly #random: Random
  readonly #running = new Set<string>()

  constructor({ schedule, random, cluster, options, log }: TrafficParts, books: Books) {
    const { paths, ledger } = books
    const timing = {
      nowMs: () => schedule.nowUs / US_PER_MS,
      electionMs: options.subject.electionTicks * TICK_MS,
      clockDrift: options.clockDrift,
    }
    const { v3 } = options.subject
    this.paths = paths
    this.#random = random
    this.#scene = {
      ...books,
      schedule,
      cluster,
      log,
      options: v3,
      calls: new CallChecker(ledger, paths),
      leases: new LeaseChecker(ledger, timing, paths),
      locks: new LockChecker(ledger, paths),
      isCalm: false,
      isOn: true,
      serial: 0,
    }
    if (options.founders === 1) paths.fired('cluster-of-one')
    this.#start(controller, v3.controllers)
    this.#start(informer, v3.informers)
    this.#start(writer, v3.writers)
    this.#start(watcher, v3.watchers)
    this.#start(sessions, v3.sessions)
    this.#start(guest, v3.guests, GUEST)
    this.#start(administrator, Math.min(1, v3.guests))
    this.#start(updater, v3.stopMsMean > 0 ? 1 : 0)
    for (const story of [compactor, auditor, caretaker]) this.#start(story, 1)
  }

  get unfinished(): string[] {
    return [...this.#running]
  }

  heal(): void {
    this.#scene.isCalm = true
  }

  stop(): void {
    this.#scene.isOn = false
    this.#start(this.#close, 1)
  }

  #start(story: (client: Client) => Story, count: number, user?: string): void {
    for (let number = 1; number <= count; number++) {
      const name = `${story.name} ${number}`
      this.#running.add(name)
      const client = new Client(this.#scene, this.#random.stream(name), user)
      tell(this.#begin(story, client), () => this.#running.delete(name))
    }
  }

  *#begin(story: (client: Client) => Story, client: Client): Story {
    const { isOn, options } = this.#scene
    if (isOn) yield* client.sleep(client.random.below(2 * options.beginMsMean))
    yield* story.call(this, client)
  }

  *#close(client: Client): Story {
    const { cluster, leases, ledger } = this.#scene
    while (this.#running.size > 1 || ledger.state.leases.size > 0) {
      leases.look(this.#reign())
      yield* client.sleep(LOOK_MS)
    }
    for (const node of cluster.nodes.values()) yield* examine(client, node)
  }

  #reign(): Reign | undefined {
    const seen = this.#scene.cluster.leader()?.seen
    if (seen === undefined || seen.applied < seen.snapshotIndex) return undefined
    return seen.termAt(seen.applied) === seen.term ? seen : undefined
  }
}
