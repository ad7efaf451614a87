// A year of an app's backups under faults: README.md.

import { isDeepStrictEqual } from 'node:util'
import { Random } from '../../lib/random.ts'
import { type Cluster, PICTURE, ROWS, reasonOf } from './cluster.ts'
import { promised } from './promise.ts'
import type { Store } from './restic.ts'
import { DAY, HOUR, MINUTE, pass, trueNow } from './time.ts'
import { keyOf, World } from './world.ts'

/** Daemons run their tasks every 5 s. A simulation runs them a few times a day, and often in some hours. */
const GAPS = [15 * MINUTE, 15 * MINUTE, HOUR, 5 * HOUR, 11 * HOUR, 23 * HOUR]
/** The words for `--offsite-every`, which the seeds take in turn. */
const OFFSITE_INTERVALS = ['24h', '', '', '7h', '', '168h']
const EVENT_CHANCE = 0.25

export interface YearResult {
  violations: string[]
  /** The last lines of the daemons and of the faults. */
  lines: string[]
  counts: Record<string, number>
}

/** `runYear` stops at the first violation. */
export async function runYear(seed: number, days = 365): Promise<YearResult> {
  using world = new World()
  const year = new Year(world, new Random(seed))
  await year.run(days, OFFSITE_INTERVALS[seed % OFFSITE_INTERVALS.length])
  return {
    violations: world.violations,
    lines: world.lines,
    counts: { ...year.counts, points: world.made.length },
  }
}

class Year {
  readonly counts: Record<string, number> = {}
  readonly #world: World
  readonly #random: Random
  /** The ends of the faults that pass. */
  #ends: { at: number; end(): void }[] = []
  #real: Cluster
  #drill: Cluster | undefined
  #hasOffsite: boolean

  constructor(world: World, random: Random) {
    this.#world = world
    this.#random = random
  }

  async run(days: number, offsiteEvery: string): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    this.#hasOffsite = random.chance(0.7)
    this.#real = await world.addCluster(random.pick([1, 2, 3, 3])).deploy({ hasOffsite: this.#hasOffsite })
    await this.#real.ask('/settings', { 'offsite-every': offsiteEvery })
    for (const endAt = trueNow() + days * DAY; trueNow() < endAt && world.violations.length === 0;) {
      await this.#live(random.pick(GAPS))
      if (random.chance(EVENT_CHANCE)) await random.pick([...this.#faults, ...this.#deeds])()
    }
    if (world.violations.length === 0) await this.#restoreAll()
  }

  async #live(ms: number): Promise<void> {
    const world = this.#world
    await pass(ms)
    for (const { at, end } of this.#ends) if (at <= trueNow()) end()
    this.#ends = this.#ends.filter(({ at }) => at > trueNow())
    for (const cluster of world.clusters) {
      cluster.write(ROWS, ...(this.#random.chance(0.005) ? [PICTURE] : []))
      await cluster.runTasks()
    }
    const drilled = world.offsite
      ?.listed()
      .find(({ files }) => files[ROWS]?.startsWith('drill') && !this.#adopted.has(files[ROWS]))
    if (drilled !== undefined) world.violate(`a drill's backup ${keyOf(drilled)} is off-site`)
  }

  /** The last writes of a drill that was made real when the real cluster had left nothing newer. */
  readonly #adopted = new Set<string>()

  #count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1
    this.#world.log(`* ${what}`)
  }

  #for(ms: number, end: () => void): void {
    this.#ends.push({ at: trueNow() + this.#random.below(ms), end })
  }

  #inStore(what: string, harm: (store: Store) => void) {
    return (): void => {
      const stores = this.#world
        .stores()
        .filter(({ snapshots, fault }) => snapshots.size > 0 && fault === undefined)
      if (stores.length === 0) return
      this.#count(`fault: ${what}`)
      harm(this.#random.pick(stores))
    }
  }

  #onMachine(what: string, msMax: number, begin: (machine) => () => void) {
    return (): void => {
      this.#count(`fault: ${what}`)
      this.#for(msMax, begin(this.#random.pick(this.#real.machines)))
    }
  }

  #passing(fault: Store['fault']) {
    return this.#inStore(`a place is ${fault}`, store => {
      store.fault = fault
      this.#for(4 * DAY, () => (store.fault = undefined))
    })
  }

  readonly #faults = [
    this.#inStore('a bit flips in a shared file', store =>
      store.damage([...store.snapshots.values()].at(-1).files[PICTURE]),
    ),
    this.#inStore(
      'a bit flips anywhere',
      store => store.index.size > 0 && store.damage(this.#random.pick([...store.index.keys()])),
    ),
    this.#inStore(
      'a pack is lost',
      store => store.packs.size > 0 && store.packs.delete(this.#random.pick([...store.packs.keys()])),
    ),
    this.#inStore('the index is damaged', store => (store.isIndexDamaged = true)),
    this.#inStore('a snapshot is damaged', store => {
      const snapshot = this.#random.pick([...store.snapshots.values()])
      snapshot.isUnreadable = true
      // The owner follows the alert.
      this.#for(20 * DAY, () => store.snapshots.delete(snapshot.id))
    }),
    ...(['down', 'garbage', 'append-only', 'mute'] as const).map(fault => this.#passing(fault)),
    this.#onMachine('a disk fills', 10 * DAY, machine => {
      machine.freePart = this.#random.pick([0.21, 0.1])
      return () => (machine.freePart = 1)
    }),
    this.#onMachine('a clock is wrong', 20 * HOUR, machine => {
      machine.skewMs ||=
        this.#random.pick([-1, 1]) * this.#random.pick([5 * HOUR, 3 * DAY, 70 * DAY, 4000 * DAY])
      return () => (machine.skewMs = 0)
    }),
    this.#onMachine('a machine dies', 6 * DAY, machine => {
      if (machine.cluster.machines.filter(({ isUp }) => isUp).length > 1) machine.isUp = false
      if (!machine.isUp && this.#random.chance(0.15)) machine.stores.clear()
      return () => {
        machine.isUp = true
        machine.runs = machine === machine.cluster.home
        machine.restart()
      }
    }),
    this.#onMachine('etcd has no quorum', DAY, ({ cluster }) => {
      cluster.hasQuorum = false
      return () => (cluster.hasQuorum = true)
    }),
  ]

  readonly #deeds = [
    () => this.#restore(),
    () => this.#restore(),
    () => this.#move(),
    () => this.#goOnDrilling(),
    () => this.#goOnDrilling(),
    async () => {
      if (!this.#real.hasQuorum) return
      this.#count('backups by hand')
      await reasonOf(() => this.#real.ask('/apps/shop/point', {}))
    },
    async () => {
      // The owner follows the alert, once in a while. That deletion is theirs.
      if (!this.#random.chance(0.3) || !this.#real.hasQuorum) return
      this.#count('deletions of damaged backups')
      this.#world.isJudging = false
      await reasonOf(() => this.#real.ask('/delete-damaged', { app: 'shop' }))
      this.#world.isJudging = true
    },
  ]

  /** Returns the backups that one place within reach can give whole right now. */
  #readable(): Set<string> {
    const stores = [
      ...this.#real.machines.flatMap(one => (one.isUp && one.stores.get('shop')) || []),
      this.#world.offsite ?? [],
    ].flat()
    const isWhole = (store: Store) => one =>
      one.tags.includes('whole') && Object.values(one.files).every(blob => store.reads(blob))
    return new Set(
      stores
        .filter(({ fault, isIndexDamaged }) => !fault && !isIndexDamaged)
        .flatMap(store => store.listed().filter(isWhole(store)).map(keyOf)),
    )
  }

  /** Restores any backup, also one that is due to be forgotten. Days pass while it is read, and it fills the disks. */
  async #restore(): Promise<void> {
    const [world, cluster] = [this.#world, this.#real]
    const readable = this.#readable()
    const points = world.made.filter(({ key }) => readable.has(key))
    if (points.length === 0 || !cluster.hasQuorum) return
    const hourOf = ({ at }) => Math.floor(at / HOUR)
    const due = points.filter(
      (one, at) => one.cause === 'timer' && points[at + 1] && hourOf(one) === hourOf(points[at + 1]),
    )
    const { key, files } = this.#random.pick(due.length > 0 ? due : points)
    this.#count('restores')
    world.beforeStep = async step => {
      if (!step.startsWith('restore at')) return
      world.beforeStep = undefined
      const parts = cluster.machines.map(({ freePart }) => freePart)
      for (const machine of cluster.machines) machine.freePart = Math.min(machine.freePart, 0.21)
      for (let rounds = 0; rounds < 3; rounds++)
        await pass(13 * HOUR).then(() => cluster.runTasks('keeper', 'tester'))
      for (const [at, machine] of cluster.machines.entries()) machine.freePart = parts[at]
    }
    const failure = await cluster.transfer('restore', { point: key.split(' ')[0] })
    world.beforeStep = undefined
    if (failure !== undefined) world.violate(`the restore of ${key} has failed: ${failure}`)
    else if (!isDeepStrictEqual(cluster.home.data, files))
      world.violate(`the restore of ${key} has brought other data`)
  }

  async #move(): Promise<void> {
    const cluster = this.#real
    const [{ data }, target] = [cluster.home, this.#random.pick(cluster.machines)]
    if (!cluster.hasQuorum || target === cluster.home) return
    this.#count('moves')
    await cluster.transfer('move', { home: target.name })
    if (!isDeepStrictEqual(cluster.home.data, data)) this.#world.violate('a move has changed the data')
  }

  /** Begins a drill, or ends it: mostly by destroying it, and else by making it real after the real cluster's end. */
  async #goOnDrilling(): Promise<void> {
    const [world, drill] = [this.#world, this.#drill]
    if (!this.#hasOffsite || world.offsite === undefined) return
    this.#real.saveKeys()
    if (drill === undefined) {
      this.#count('drills')
      this.#drill = world.addCluster(this.#random.pick([1, 2]))
      if ((await this.#drill.recover(true)) === undefined) return
    }
    const newest = world.made.findLast(({ key }) =>
      world.offsite.listed().some(one => one.tags.includes('whole') && keyOf(one) === key),
    )
    const isSound =
      !world.offsite.fault &&
      !world.offsite.isIndexDamaged &&
      world.offsite
        .listed()
        .some(
          one =>
            keyOf(one) === newest?.key && Object.values(one.files).every(blob => world.offsite.reads(blob)),
        )
    if (drill === undefined || !isSound || this.#random.chance(0.6)) {
      world.destroy(this.#drill)
      this.#drill = undefined
      return
    }
    this.#count('fault: the cluster is lost, and its drill is made real')
    world.destroy(this.#real)
    ;[this.#real, this.#drill] = [drill, undefined]
    const [{ data }, read] = [drill.home, drill.records.get('settings').recovery.read?.shop.point]
    const isBehind = !newest.key.startsWith(`${read} `)
    if (!isBehind) this.#adopted.add(data[ROWS])
    const failure = await drill.recover(false)
    if (failure !== undefined) world.violate(`a drill has not become real: ${failure}`)
    else if (!isDeepStrictEqual(drill.home.data, isBehind ? newest.files : data))
      world.violate(`a drill has become real without the data of ${newest.key}`)
  }

  /** Ends all faults, lets the checks heal, and restores each promised backup that no fault has destroyed everywhere. */
  async #restoreAll(): Promise<void> {
    const [world, cluster] = [this.#world, this.#real]
    for (const { end } of this.#ends.splice(0)) end()
    for (let days = 0; days < 2; days++) {
      await this.#live(DAY)
      await reasonOf(() => cluster.keeper?.ask('/site/shop/suspect', {}))
      await this.#live(15 * MINUTE)
    }
    if (this.#drill !== undefined) world.destroy(this.#drill)
    const due = new Map(
      promised(world.made, trueNow()).flatMap(point => (world.survives(point) ? [[point.key, point]] : [])),
    )
    if (!(trueNow() - world.made.at(-1)?.at < HOUR && due.has(world.made.at(-1).key)))
      return world.violate('backups have ceased')
    for (const { key, files, why } of due.values()) {
      const failure = await cluster.transfer('restore', { point: key.split(' ')[0] })
      if (failure !== undefined || !isDeepStrictEqual(cluster.home.data, files))
        return world.violate(
          `${key} (${why}) cannot be restored at the end: ${failure ?? 'it brings other data'}`,
        )
      this.counts['restored at the end'] = (this.counts['restored at the end'] ?? 0) + 1
    }
  }
}
