// A simulated cluster with one app, `shop`: etcd, fleet, the leader and the user. Its machines decide all else.

import { encodeManifest, POINT_FILE } from '#lib/apps/backup/manifest.ts'
import { tagsOf } from '#lib/apps/backup/points.ts'
import { backupTroubles } from '#lib/apps/backup/troubles.ts'
import { describeFailure } from '#lib/errors.ts'
import { CLUSTER } from '../../../daemons/apps/backup/host/places.ts'
import { Lease } from '../../../daemons/apps/leader/lease.ts'
import { SiteAway } from '../../../daemons/apps/world.ts'
import { revisionOf, volume } from '../../lib/apps/revisions.ts'
import { KEY, Machine, PLACE } from './machine.ts'
import { Store } from './restic.ts'
import { MINUTE, pass, trueNow } from './time.ts'
import type { World } from './world.ts'

export const OFFSITE = { url: 'rest:http://offsite.test/shop', variables: {} }
export const KIT = { format: 1, password: 'password', offsite: OFFSITE }
export const [ROWS, PICTURE] = [`/${PLACE}/rows`, `/${PLACE}/picture`]
/** A privileged service is not started by a test of a restore, which so needs no Docker. */
const REVISION = revisionOf({ db: { volumes: [volume('db', '/data')], privileged: true } })
const TASKS = ['maker', 'keeper', 'tester', 'verify', 'cleanUp']

// Each machine may do the work of a lease's holder. A test chooses the one that does.
Object.defineProperty(Lease.prototype, 'isHeld', { get: () => true })
Lease.prototype.tend = async () => 0

/** `Cluster` has the records and heads that etcd would hold, and acts for the leader and the user. */
export class Cluster {
  readonly world: World
  readonly name: string
  readonly machines: Machine[]
  hasQuorum = true
  app
  readonly #values = new Map<string, object>()
  readonly #listeners = new Set<() => void>()

  readonly records = {
    cluster: this,
    get isFresh() {
      return this.cluster.hasQuorum
    },
    get: name => this.#values.get(name),
    apps: () => (this.#values.has('home.shop') ? ['shop'] : []),
    put: async (name, value) => void this.#values.set(name, value),
    remove: async name => void this.#values.delete(name),
    flush: async () => {},
    settings: async () => this.#values.get('settings') ?? (await this.records.change(same => same)),
    change: async change => {
      const first = {
        password: this.name === 'a' ? KIT.password : this.name,
        generation: 0,
        since: trueNow(),
        all: {},
        apps: {},
      }
      return this.#values.set('settings', change(this.#values.get('settings') ?? first)).get('settings')
    },
  }

  readonly store = {
    apps: () => new Map(this.app ? [['shop', this.app]] : []),
    read: async () => this.app,
    unreadable: () => new Map(),
    onChange: listener => {
      this.#listeners.add(listener)
      return () => this.#listeners.delete(listener)
    },
    write: async (_name, _old, head, revision) => this.setHead(head, revision),
  }

  constructor(world: World, name: string, size: number) {
    this.world = world
    this.name = name
    this.machines = Array.from({ length: size }, (_, at) => new Machine(this, at + 1))
  }

  get home(): Machine | undefined {
    return this.machines.find(({ id }) => id === this.app?.head.home?.id)
  }

  get keeper(): Machine | undefined {
    return this.machines.find(({ id }) => id === this.records.get('home.shop')?.on?.id)
  }

  view() {
    const machines = new Map(this.machines.filter(({ isUp }) => isUp).map(one => [one.id, one]))
    return { machines, units: new Map(), states: new Map() }
  }

  setHead(head, revision?) {
    const revisions = new Map([
      ...(this.app?.revisions ?? []),
      ...(revision ? [[revision.number, revision]] : []),
    ])
    this.app = { name: 'shop', index: (this.app?.index ?? 0) + 1, head, revisions }
    for (const listener of [...this.#listeners]) listener()
    return this.app
  }

  /** Deploys the app on the first machine, and returns when the daemons have been up for a while. */
  async deploy({ hasOffsite = true } = {}): Promise<this> {
    const [home] = this.machines
    const lists = { touched: [], jobsDone: [], made: [KEY], dataPaths: [] }
    const head = { phase: 'running', target: 1, good: 1, before: 0, last: 1, ...lists }
    this.setHead({ ...head, home: { id: home.id, name: home.name } }, REVISION)
    Object.assign(home, { runs: true, data: {} })
    this.write(PICTURE, ROWS)
    await this.records.settings()
    if (hasOffsite) await this.ask('/offsite', { offsite: OFFSITE })
    await pass(2 * MINUTE)
    return this
  }

  /** Gives files of the running app a new content. */
  write(...paths: string[]): void {
    const { home, world } = this
    if (!home?.isUp || !home.runs) return
    const writer = this.records.get('settings')?.isTrial ? 'drill' : 'real'
    home.data = {
      ...home.data,
      ...Object.fromEntries(paths.map(path => [path, `${writer} ${world.nextNumber()}`])),
    }
  }

  /** Lets each machine do its timed work once, or only these parts of it. */
  async runTasks(...names: string[]): Promise<void> {
    for (const name of names.length > 0 ? names : TASKS)
      for (const machine of this.machines) await machine.runTasks(name)
  }

  /** Asks as fleetctl does. */
  ask(path: string, body?: object) {
    return this.machines.find(({ isUp }) => isUp).ask(path, body)
  }

  async troubles(): Promise<Record<string, string>> {
    return Object.fromEntries(
      backupTroubles(await this.ask(''), trueNow()).flatMap(({ key, why }) =>
        key.endsWith('the cluster') ? [] : [[key, why]],
      ),
    )
  }

  /** Leaves a backup of the cluster's keys off-site, as the holder of the lease would. */
  saveKeys(): void {
    const places = this.world.offsiteAt(OFFSITE.url)
    if (!places.has(CLUSTER)) places.set(CLUSTER, new Store())
    const manifest = encodeManifest({
      apps: [{ name: 'shop', hasData: true }],
      units: [],
      keys: {},
      policies: { all: {}, apps: {} },
    })
    const { generation } = this.records.get('settings')
    const tags = tagsOf({ number: this.world.nextNumber(), generation, revision: 0, cause: 'timer' }).split(
      ',',
    )
    const files = { [`/${POINT_FILE}`]: `${manifest}${' '.repeat(places.get(CLUSTER).snapshots.size)}` }
    places
      .get(CLUSTER)
      .save({ time: new Date(trueNow()).toISOString(), tree: `${tags}`, tags: [...tags, 'whole'], files })
  }

  /** Restores or moves as fleetctl does, and returns the reason of a failure. */
  async transfer(verb: 'restore' | 'move', request: object = {}): Promise<string | undefined> {
    return await reasonOf(async () => {
      const { order, refusals } = await this.ask(`/apps/shop/${verb}`, request)
      if (refusals.length > 0) return refusals.join('; ')
      await this.ask(`/apps/shop/${verb}`, order)
      return await this.lead()
    })
  }

  /** Recovers as fleetctl does, and returns the reason of a failure. */
  async recover(isTrial: boolean): Promise<string | undefined> {
    return await reasonOf(async () => {
      const request = { kit: KIT, homes: {}, isTrial, isPlan: false }
      const { failures, isStillTrial } = await this.ask('/recover', request)
      const failure = failures[0] ?? (await this.lead())
      if (failure !== undefined || !isStillTrial) return failure
      return (await this.ask('/recover', { ...request, isSequel: true })).isStillTrial
        ? 'still a trial'
        : undefined
    })
  }

  /** Takes the steps of a transfer as the leader does (rollout/transfer.ts, which has a simulation of its own). */
  async lead(): Promise<string | undefined> {
    while (this.app.head.transfer !== undefined) {
      const { transfer, newHome, ...head } = this.app.head
      const { kind, step } = transfer
      const target = this.machines.find(({ id }) => id === newHome.id)
      const machine = step === 'copy' || step === 'save' ? this.home : target
      if (step === 'save' && this.home && !this.world.stopFails) this.home.runs = false
      let point: string | undefined
      const failure = await reasonOf(async () => {
        if (machine !== undefined)
          ({ point } = await machine.ask('/site/shop/transfer', { generation: head.generation, step }))
      })
      if (failure !== undefined && !(kind === 'restore' && step === 'save')) {
        this.setHead({ ...head, phase: head.good === 0 ? 'failed' : 'running' })
        if (this.home) this.home.runs = true
        return failure
      }
      if (step !== 'swap') {
        const next = { copy: 'unpack', unpack: 'save', save: 'swap' }[step]
        this.setHead({
          ...this.app.head,
          transfer: { ...transfer, step: next, ...(kind === 'move' && point && { point }) },
        })
        continue
      }
      if (this.home !== target) this.home?.setAside(head.generation)
      const generations = { generation: head.generation + 1, transferredIn: head.generation }
      this.setHead({
        ...head,
        ...generations,
        phase: 'running',
        good: head.target,
        home: newHome,
        made: [KEY],
      })
      target.runs = true
    }
    return undefined
  }
}

/** `reasonOf` returns the line that a user would see for a failure. A bug is thrown. */
export async function reasonOf(work: () => Promise<unknown>): Promise<string | undefined> {
  try {
    const result = await work()
    return typeof result === 'string' ? result : undefined
  } catch (error) {
    return describeFailure(error) ?? (error instanceof SiteAway ? error.message : Promise.reject(error))
  }
}
