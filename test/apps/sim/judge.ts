import type { Head } from '#lib/apps/head.ts'
import { instanceOf, unitName } from '#lib/apps/names.ts'
import type { Revision, Service } from '#lib/apps/revision.ts'
import { brokenIn, flawOf } from './apps.ts'
import type { Ending, Finding } from './report.ts'
import type { AppSystemd } from './systemd.ts'
import type { Host, World } from './world.ts'

/** For so long after a fault has ended, fleet may still move units or show old states because of it. */
const AFTERMATH_MS = 45_000
const AT_REST: ReadonlySet<string> = new Set(['running', 'failed', 'removed'])

/** `Rollout` holds what was seen since the head last left its rest. */
interface Rollout {
  beganAt: number
  /** The passed instances of each service at that time. */
  passed: Map<string, number>
  /** All its instances at that time. */
  alive: Map<string, number>
  jobs: Set<string>
  isTurnedBack: boolean
}

/**
 * `Judge` holds what containers and disks do against the heads and revisions that the store commits. It uses no code of
 * the roll-out.
 */
export class Judge {
  finding: Finding | undefined
  head: Head | undefined
  readonly endings: Ending[] = []
  readonly #world: World
  readonly #revisions = new Map<number, Revision>()
  /** Each version of a service that a head has named, as `NAME SINCE`. */
  readonly #versions = new Map<string, Service>()
  readonly #everPassed = new Set<string>()
  readonly #startedAt = new Map<string, number>()
  #rollout: Rollout = {
    beganAt: 0,
    passed: new Map(),
    alive: new Map(),
    jobs: new Set(),
    isTurnedBack: false,
  }

  constructor(world: World) {
    this.#world = world
  }

  get isAtRest(): boolean {
    return this.head === undefined || AT_REST.has(this.head.phase)
  }

  revision(number: number): Revision | undefined {
    return this.#revisions.get(number)
  }

  find(checker: string, message: string): void {
    this.finding ??= { checker, message }
  }

  /** The store has changed the head or a revision. `revisions` are those that the head names for the first time. */
  stored(revisions: readonly Revision[], missing: readonly string[]): void {
    if (missing.length > 0) this.find('revision-kept', `the head names [${missing}], which is not stored`)
    for (const revision of revisions) {
      if (revision.number <= (this.head?.last ?? 0))
        this.find('revision-kept', `the head names another revision ${revision.number} than before`)
      this.#revisions.set(revision.number, revision)
    }
  }

  /** A client was told that its revision is rolled out. */
  accepted(revision: Revision): void {
    if (JSON.stringify(revision) !== JSON.stringify(this.#revisions.get(revision.number)))
      this.find('revision-kept', `a client's revision ${revision.number} was accepted, and another is stored`)
  }

  headChanged(head: Head | undefined): void {
    const before = this.head
    const wasAtRest = this.isAtRest
    this.head = head
    if (wasAtRest && !this.isAtRest) this.#begin()
    if (head?.phase === 'returning' && head.failure === undefined) this.#rollout.isTurnedBack = true
    if (!wasAtRest && this.isAtRest) this.endings.push(this.#endingOf(before!))
    for (const service of this.#revisions.get(head?.target ?? 0)?.services ?? [])
      this.#versions.set(`${service.name} ${service.since}`, service)
    this.#judgeData(before, head)
    if (head !== undefined) this.#judgeVerdict(before, head)
    if (head === undefined || head.phase === 'removed') this.#everPassed.clear()
  }

  starts(host: Host, unit: string): void {
    const service = this.#serviceOf(unit)
    if (service === undefined) return
    const { id } = host.machine
    // A machine that was cut off may act on old orders. appctl then refuses, for want of the data.
    if (service.data.length > 0 && this.#isWell(this.#world.now)) {
      if (id !== this.head?.home?.id) this.find('home', `${unit} starts on ${id}, which is not the home`)
      else if (service.data.some(key => !host.data.has(key)))
        this.find('home', `${unit} starts without its data`)
    } else if (service.data.some(key => this.#holderOf(key, host) !== undefined))
      this.find('home', `${unit} starts on ${id}, and its data is elsewhere`)
    if (this.#rollout.jobs.has(unit) && this.#isWell(this.#startedAt.get(unit) ?? 0))
      this.find('job-once', `${unit} runs again`)
    this.#startedAt.set(unit, this.#world.now)
    if (!this.#isWell(this.#rollout.beganAt)) return
    this.#judgeVersions(unit, service)
    this.#judgeOrder(unit, service)
    this.#judgePace(unit, service)
  }

  passed(unit: string): void {
    this.#everPassed.add(unit)
    if (this.#serviceOf(unit)?.kind === 'job') this.#rollout.jobs.add(unit)
  }

  /** An instance that had passed has begun to stop. */
  stops(unit: string): void {
    const { head } = this
    const name = instanceOf(unit)!.service
    if (head?.phase === 'running' && this.#isWell(this.#world.now)) this.#judgeMove(unit)
    if (head === undefined || head.phase === 'removing' || !this.#isWell(this.#rollout.beganAt)) return
    const versions = [head.good, head.target, head.last, head.before].map(number => this.#named(number, name))
    const known = [this.#serviceOf(unit), ...versions].filter(service => service !== undefined)
    const isKept = (service: Service): boolean =>
      service.kind === 'service' && service.stopsFirst === '' && flawOf(service) !== 'late'
    if (versions[1] === undefined || !known.every(isKept)) return
    const gap = Math.max(...known.map(({ stopsEach, parallelism = 1 }) => (stopsEach ? parallelism : 0)))
    const floor = Math.min(this.#rollout.passed.get(name) ?? 0, ...known.map(({ count }) => count)) - gap
    const left = this.#passedNow().get(name) ?? 0
    if (left < floor) this.find('start-first', `${unit} stops, and leaves ${left} of ${floor} instances`)
  }

  /** A planned restart takes its machine down. */
  restarts(host: Host, beganAt: number): void {
    const { hosts, drained, drainsChangedAt } = this.#world
    const others = [...hosts.values()].filter(other => other !== host)
    // A person who changes the drains meanwhile is on their own.
    const isDisturbed = drainsChangedAt >= beganAt || !this.#isWell(beganAt)
    if (isDisturbed || others.every(({ machine }) => drained.has(machine.id))) return
    if (this.head === undefined || ['failed', 'removing', 'removed'].includes(this.head.phase)) return
    for (const unit of host.machine.systemd.alive) {
      const service = this.#serviceOf(unit)
      const isAtWork = host.machine.systemd.units.get(unit)?.active === 'activating'
      if (service?.kind === 'job' && isAtWork && this.#startedAt.get(unit)! < this.#world.now - AFTERMATH_MS)
        this.find('job-cut', `${host.machine.id} restarts while ${unit} runs`)
    }
    const elsewhere = others
      .flatMap(({ machine }) => machine.systemd.running)
      .map(unit => instanceOf(unit)?.service)
    for (const unit of host.machine.systemd.running) {
      const service = this.#serviceOf(unit)
      if (
        service !== undefined &&
        isMovable(service) &&
        service.stopsFirst === '' &&
        !elsewhere.includes(service.name)
      )
        this.find(
          'drained',
          `${host.machine.id} restarts with ${unit}, and no other machine runs ${service.name}`,
        )
    }
  }

  makes(host: Host, key: string): void {
    const holder = this.#holderOf(key, host)
    if (holder !== undefined || this.head?.made.includes(key))
      this.find('data-once', `${key} is made again, on ${host.machine.id}`)
  }

  deletes(key: string): void {
    if (this.head?.phase !== 'removing' || this.head.deletesData !== true)
      this.find('data-kept', `${key} is deleted, and nobody asked for that`)
  }

  #begin(): void {
    this.#rollout = {
      beganAt: this.#world.now,
      passed: this.#passedNow(),
      alive: this.#passedNow('alive'),
      jobs: new Set(),
      isTurnedBack: false,
    }
  }

  #endingOf(before: Head): Ending {
    if (this.head === undefined || this.head.phase === 'removed') return 'removed'
    if (this.head.phase === 'failed') return 'failed'
    if (this.#rollout.isTurnedBack) return 'turned-back'
    return before.phase === 'returning' || this.head.failure !== undefined ? 'returned' : 'ran'
  }

  #judgeData(before: Head | undefined, head: Head | undefined): void {
    if (before === undefined || before.made.length === 0 || before.deletesData === true) return
    if (before.made.some(key => head?.made.includes(key) !== true) || before.home?.id !== head?.home?.id)
      this.find('data-kept', `the head forgets [${before.made}] on ${before.home?.id}`)
  }

  #judgeVerdict(before: Head | undefined, head: Head): void {
    const good = head.good === before?.good ? undefined : this.#revisions.get(head.good)
    const broken = good && brokenIn(good)
    // After a fault of its machine, an instance that fails late may be seen only while it runs.
    if (broken !== undefined && (flawOf(broken) !== 'late' || this.#isWell(this.#rollout.beganAt)))
      this.find('broken-good', `revision ${head.good} is good, although it has ${broken.image.name}`)
    const { failure } = head
    if (failure === undefined || JSON.stringify(failure) === JSON.stringify(before?.failure)) return
    const failed = this.#revisions.get(failure.revision)
    if (failed !== undefined && brokenIn(failed) === undefined)
      this.find('sound-failed', `revision ${failure.revision} failed: ${failure.service}: ${failure.reason}`)
  }

  /** An app at rest loses no instance to a move. */
  #judgeMove(unit: string): void {
    const service = this.#named(this.head!.good, instanceOf(unit)!.service)
    if (service === undefined || !isMovable(service) || service.since !== instanceOf(unit)!.since) return
    const [left, floor] = [
      this.#passedNow().get(service.name) ?? 0,
      service.count - (service.stopsFirst === '' ? 0 : 1),
    ]
    if (left < floor) this.find('start-first', `${unit} moves, and leaves ${left} of ${floor} instances`)
  }

  #judgeVersions(unit: string, service: Service): void {
    for (const { machine } of this.#world.hosts.values())
      for (const name of machine.systemd.alive) {
        const other = this.#serviceOf(name)
        if (other?.name !== service.name || other.since === service.since) continue
        if (other.stopsFirst !== '' || service.stopsFirst !== '')
          this.find('stop-first', `${unit} starts while ${name} runs on ${machine.id}`)
      }
  }

  /** Judges a start while an older version of the service still serves. */
  #judgePace(unit: string, service: Service): void {
    const { head } = this
    const { name, since, kind } = service
    const target = head?.phase === 'rolling' ? this.#named(head.target, name) : undefined
    if (target?.since !== since || kind !== 'service' || flawOf(service) !== 'sound') return
    const { count, parallelism = 1, stopsEach } = target
    const instances = [...this.#world.hosts.values()].flatMap(({ machine }) => {
      const { alive, units, reports } = machine.systemd as AppSystemd
      return alive
        .filter(other => other !== unit && instanceOf(other)?.service === name)
        .map(other => ({ ...instanceOf(other)!, ...units.get(other)!, ...reports.get(other) }))
    })
    if (
      instanceOf(unit)!.index > count ||
      !instances.some(one => one.since !== since && one.active === 'active')
    )
      return
    const starting = instances.filter(
      one => one.since === since && one.index <= count && one.active === 'activating' && !one.isServing,
    )
    if (starting.length >= parallelism) this.find('pace', `${unit} starts beside ${starting.length} others`)
    const surplus = stopsEach ? 0 : parallelism * Math.min(3, this.#world.hosts.size)
    const ceiling = Math.max(count + surplus, this.#rollout.alive.get(name) ?? 0)
    if (instances.length >= ceiling)
      this.find('pace', `${unit} starts, and ${instances.length} run for a count of ${count}`)
  }

  /** Judges the first start of a version that is new in this roll-out. */
  #judgeOrder(unit: string, { name, since }: Service): void {
    const { head } = this
    if (head?.phase !== 'rolling' || since !== head.target) return
    for (const other of this.#named(head.target, name)?.dependsOn ?? []) {
      const dependency = this.#named(head.target, other)!
      const isDue = dependency.kind === 'job' ? this.#rollout.jobs : this.#everPassed
      const late = unitsOf(instanceOf(unit)!.app, dependency).find(awaited => !isDue.has(awaited))
      if (late !== undefined) this.find('order', `${unit} starts before ${late} has passed`)
    }
  }

  /** Tells whether all machines and the store have been well since some time before `since`. */
  #isWell(since: number): boolean {
    const { hosts, storeIllUntil } = this.#world
    return Math.max(storeIllUntil, ...[...hosts.values()].map(host => host.illUntil)) < since - AFTERMATH_MS
  }

  #holderOf(key: string, besides: Host): Host | undefined {
    return [...this.#world.hosts.values()].find(host => host !== besides && host.data.has(key))
  }

  #passedNow(kind: 'running' | 'alive' = 'running'): Map<string, number> {
    const counts = new Map<string, number>()
    for (const { machine } of this.#world.hosts.values())
      for (const unit of machine.systemd[kind]) {
        const service = this.#serviceOf(unit)
        if (service?.kind === 'service') counts.set(service.name, (counts.get(service.name) ?? 0) + 1)
      }
    return counts
  }

  #named(number: number, name: string): Service | undefined {
    return this.#revisions.get(number)?.services.find(service => service.name === name)
  }

  #serviceOf(unit: string): Service | undefined {
    const instance = instanceOf(unit)
    return instance && this.#versions.get(`${instance.service} ${instance.since}`)
  }
}

/** `isMovable` tells whether a drain must move the instances of a service. */
export function isMovable(service: Service): boolean {
  return service.kind === 'service' && !service.isAtHome && flawOf(service) === 'sound'
}

/** `unitsOf` names the units of a service. */
export function unitsOf(app: string, { name: service, since, count }: Service): string[] {
  return Array.from({ length: count }, (_, at) => unitName({ app, service, since, index: at + 1 }))
}
