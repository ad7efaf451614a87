import type { Event } from '../../../daemons/etcd/store/event.ts'
import type { KeysRequest } from '../../../daemons/etcd/store/request.ts'
import type { StoreObserver } from '../lib/etcd.ts'
import type { TestFleet, TestMachine } from '../lib/fleet.ts'
import { FLEET_ROOT } from '../lib/replicas.ts'
import type { SystemdVerb } from '../lib/systemd.ts'
import type { Truth, Version } from './truth.ts'
import type { Wishes } from './units.ts'

/** `Finding` describes a violated invariant. */
export interface Finding {
  checker: string
  message: string
}

/** A daemon may act on a view of the registry that is at most `VIEW_MS` old, by its own clock. */
const VIEW_MS = 4_000
/** `SLACK_MS` allows for the clocks of daemon and store, and one turn of each. */
const SLACK_MS = 2_000
/** A unit may run on two machines for so long when both daemons and the store are well. */
export const DOUBLE_MS_MAX = 20_000
/** A machine counts as healthy `WELL_MS` after a fault, which covers the longest pause before a retry. */
const WELL_MS = 90_000
/** A daemon that dies during a start may repeat it. A repeat after `NEEDLESS_MS` counts as needless. */
const NEEDLESS_MS = 60_000

const JOBS = `${FLEET_ROOT}/job`
const LEASE = `${FLEET_ROOT}/lease/engine-leader`
const TARGET = /\/job\/[^/]+\/target$/
const SIGN = /\/machines\/[^/]+\/object$/
const WENT_AWAY = /^unscheduled Unit\((.*)\) from Machine\((.*)\): target Machine\(.*\) went away$/

/** `Ear` records what one daemon has received, timed by its own clock. */
interface Ear {
  /** Views of the units that it was given: each holds from its time on. */
  views: { at: number; moment: number }[]
  answeredAt: number
  /** `memberAt` says when its sign of life was last in the registry. */
  memberAt: number
  /** `launched` says when each unit was started here, and not stopped since. */
  launched: Map<string, { at: number; hash: string }>
  /** Units that ended by themselves since. */
  ended: Set<string>
}

/** `Weather` gives the lookout the state of the nemesis's faults. */
export interface Weather {
  /** `wellSince` returns the time since which the store and this machine have been free of faults. */
  wellSince(machine: TestMachine): number
  /**
   * `backFor` returns the time since the store accepts writes again, if this machine has been healthy since before the
   * outage. Otherwise it returns undefined.
   */
  backFor(machine: TestMachine): number | undefined
  /** The machine stood still without knowing it, and may not have noticed yet. */
  isDazed(machine: TestMachine): boolean
  /** The daemon leaves in order: it stops what it has, whatever the registry says. */
  isLeaving(machine: TestMachine): boolean
  /** The store lost everything just now, the leases with it. */
  isJustWiped(): boolean
}

/**
 * `Lookout` watches a running fleet and reports forbidden actions. It judges a daemon by what it could know: each
 * action is compared with all states of the registry that the daemon has seen recently.
 */
export class Lookout implements StoreObserver {
  finding: Finding | undefined
  /** Leases that were taken. */
  leaderships = 0
  /** Units given to machines. */
  placings = 0
  /** Calls to systemd that were looked at. */
  acts = 0
  /** `#ttlMs` is the time to live of a heartbeat. */
  readonly #ttlMs: number
  readonly #fleet: TestFleet
  readonly #truth: Truth
  readonly #wishes: Wishes
  readonly #weather: Weather
  readonly #ears = new Map<string, Ear>()
  readonly #doubleSince = new Map<string, number>()

  constructor(parts: { fleet: TestFleet; truth: Truth; wishes: Wishes; weather: Weather; ttlMs: number }) {
    this.#fleet = parts.fleet
    this.#truth = parts.truth
    this.#wishes = parts.wishes
    this.#weather = parts.weather
    this.#ttlMs = parts.ttlMs
  }

  /** Looks at a machine from now on. */
  attach(machine: TestMachine): void {
    // A call is judged when the daemon makes it. It may take effect later, for example after a pause.
    machine.systemd.onAsk = (verb, name) => this.#asked(machine, verb, name)
    machine.systemd.onCall = (verb, name) => this.#called(machine, verb, name)
    this.#earOf(machine.name)
  }

  /** The machine reboots, and nothing of it is left but its disk. */
  rebooted(machine: TestMachine): void {
    this.#ears.delete(machine.name)
    this.#earOf(machine.name)
  }

  /** A unit ended by itself. */
  ended(machine: TestMachine, name: string): void {
    this.#earOf(machine.name).ended.add(name)
  }

  hasEnded(machine: TestMachine, name: string): boolean {
    return this.#earOf(machine.name).ended.has(name)
  }

  asked(client: string, request: KeysRequest): void {
    if (request.kind !== 'write') return
    const { operation } = request
    if (operation.type === 'sync' || !TARGET.test(operation.path)) return
    const machine = this.#fleet.machines.get(client)
    if (operation.type !== 'create' && operation.type !== 'compareAndDelete')
      this.#find('conditional', `${client} places a unit by ${operation.type}, whatever is there`)
    if (machine === undefined || this.#weather.isDazed(machine) || this.#weather.isJustWiped()) return
    const holder = this.#leaseHolder()
    const isLeaving = this.#weather.isLeaving(machine) && operation.type === 'compareAndDelete'
    if (holder !== machine.id && !isLeaving)
      this.#find('one-engine', `${client} places units, and the lease is ${holder ?? 'nobody'}'s`)
  }

  changed(event: Event): void {
    this.#truth.changed(event)
    const { action, path, node, prevNode } = event
    if (path === LEASE && action !== 'expire' && !action.endsWith('elete')) {
      this.leaderships++
      if (prevNode !== undefined && prevNode.value !== node.value)
        this.#find('lease-kept', `the lease of ${prevNode.value} is taken by ${node.value} while it lives`)
    }
    if (SIGN.test(path) && prevNode !== undefined && !action.endsWith('elete') && action !== 'expire') {
      const [was, is] = [ownerOf(prevNode.value), ownerOf(node.value)]
      if (was !== is) this.#find('sign-kept', `the sign of life of ${was} is taken by ${is} while it lives`)
    }
    if (action === 'create' && TARGET.test(path)) this.placings++
  }

  heard(client: string, path: string, index: number, life: number, askedIndex: number): void {
    if (path !== JOBS) return
    if (index < askedIndex)
      this.#find('stale', `${client} lists units as of ${index}, and the store was at ${askedIndex}`)
    const machine = this.#fleet.machines.get(client)
    if (machine === undefined) return
    const { views } = this.#earOf(client)
    const at = machine.clock.now()
    views.push({ at, moment: this.#truth.momentOf(index, life) })
    while (views.length > 1 && views[1]!.at < at - VIEW_MS) views.shift()
  }

  answered(client: string): void {
    const machine = this.#fleet.machines.get(client)
    if (machine !== undefined) this.#earOf(client).answeredAt = machine.clock.now()
  }

  wiped(): void {
    this.#truth.wiped()
  }

  /** A line of a daemon's log. The leader says there why it takes a unit away. */
  logged(leader: string, line: string): void {
    const [, unit, id] = WENT_AWAY.exec(line) ?? []
    const machine = [...this.#fleet.machines.values()].find(other => other.id === id)
    if (machine?.node === undefined) return
    // The machine was alive before the store's outage, is alive now, and has had no fault.
    const backMs = this.#weather.backFor(machine)
    if (backMs !== undefined)
      this.#find(
        'patience',
        `${leader} takes ${unit} from ${id}, which is well, ${backMs} ms after the store is back`,
      )
  }

  /** To be called each second. */
  tick(): void {
    const { machines, clock } = this.#fleet
    const places = new Map<string, TestMachine[]>()
    for (const machine of machines.values()) {
      this.#seeSign(machine)
      for (const name of machine.systemd.alive) places.set(name, [...(places.get(name) ?? []), machine])
    }
    for (const [name, where] of places) {
      const hash = this.#truth.now(name).hash
      const isDouble = where.length > 1 && hash !== undefined && !this.#wishes.of(hash).isGlobal
      const areWell = where.every(
        machine => machine.node !== undefined && this.#weather.wellSince(machine) + WELL_MS < clock.now(),
      )
      if (!isDouble || !areWell) this.#doubleSince.delete(name)
      else {
        const since = this.#doubleSince.get(name) ?? clock.now()
        this.#doubleSince.set(name, since)
        const ms = clock.now() - since
        if (ms > DOUBLE_MS_MAX)
          this.#find('once', `${name} runs on ${where.map(machine => machine.name)} for ${ms} ms`)
      }
    }
  }

  #seeSign(machine: TestMachine): void {
    const { etcd, keys } = this.#fleet
    const sign = etcd.peek(keys.machineObject(machine.id))
    const isOwn = sign?.includes(`"Boot":"${machine.boot}"`) === true
    if (isOwn) this.#earOf(machine.name).memberAt = machine.clock.now()
  }

  #asked(machine: TestMachine, verb: SystemdVerb, name: string): void {
    this.acts++
    if (verb === 'reload' || verb === 'resetFailed' || verb === 'link') return
    // Removing a unit that has ended belongs to an action that was judged earlier.
    const isOver = verb === 'disable' && !machine.systemd.alive.includes(name)
    if (!isOver && !this.#weather.isLeaving(machine))
      this.#judge(machine, this.#earOf(machine.name), verb, name)
  }

  #called(machine: TestMachine, verb: SystemdVerb, name: string): void {
    const ear = this.#earOf(machine.name)
    if (verb === 'start' || verb === 'restart') this.#started(machine, ear, verb, name)
    else if (verb === 'stop' || verb === 'disable') {
      ear.launched.delete(name)
      ear.ended.delete(name)
    }
  }

  #judge(machine: TestMachine, ear: Ear, verb: SystemdVerb, name: string): void {
    this.#seeSign(machine)
    const now = machine.clock.now()
    const isDazed = this.#weather.isDazed(machine)
    if (!isDazed && now - ear.answeredAt > this.#ttlMs + SLACK_MS)
      this.#find('alone', `${machine.name}: ${verb} ${name}, and the store has not answered for long`)
    if (!isDazed && now - ear.memberAt > this.#ttlMs + SLACK_MS)
      this.#find('member', `${machine.name}: ${verb} ${name}, and the machine is not a member of the cluster`)
    const { views } = ear
    const last = views.at(-1)?.moment ?? 0
    const first = Math.min(last, (views.findLast(({ at }) => at < now - VIEW_MS) ?? views[0])?.moment ?? 0)
    const versions = this.#truth.between(name, first, last)
    const isStart = verb === 'start' || verb === 'restart'
    const isRight = versions.some(version =>
      isStart ? this.#mayStart(machine, version) : this.#mayStop(machine, verb, version, last),
    )
    if (isRight) return
    const said = versions.map(({ hash, desired, target, isLost }) =>
      hash === undefined ? (isLost ? 'lost' : 'gone') : `${desired} on ${target}`,
    )
    this.#find(
      isStart ? 'start' : 'stop',
      `${machine.name}: ${verb} ${name}, which is ${said.join(', then ')}`,
    )
  }

  #mayStart({ id }: TestMachine, { hash, desired, target }: Version): boolean {
    if (hash === undefined || desired !== 'launched') return false
    return this.#wishes.of(hash).isGlobal || target === id
  }

  #mayStop({ id }: TestMachine, verb: SystemdVerb, version: Version, last: number): boolean {
    const { hash, desired, target, isLost, moment } = version
    // A wipe of the store is not a reason to stop a unit. The registry counts again only once it has units.
    if (hash === undefined) return !isLost || this.#truth.inhabitedAfter(moment) <= last
    if (desired === 'inactive' || (verb === 'stop' && desired === 'loaded')) return true
    // Which global units a machine has depends on the others: the oracle looks at that in the end.
    if (this.#wishes.of(hash).isGlobal) return true
    return target !== id
  }

  #started(machine: TestMachine, ear: Ear, verb: SystemdVerb, name: string): void {
    const at = machine.clock.now()
    const hash = machine.systemd.files.get(name) ?? ''
    const before = ear.launched.get(name)
    const isNeedless = before !== undefined && before.hash === hash && at - before.at > NEEDLESS_MS
    if (verb === 'start' && isNeedless)
      this.#find('needless-start', `${machine.name}: start ${name}, which was started and not stopped`)
    ear.launched.set(name, { at, hash })
    ear.ended.delete(name)
  }

  #leaseHolder(): string | undefined {
    const value = this.#fleet.etcd.peek(this.#fleet.keys.lease)
    return value === undefined ? undefined : (JSON.parse(value) as { MachineID: string }).MachineID
  }

  #earOf(client: string): Ear {
    let ear = this.#ears.get(client)
    if (ear === undefined) {
      const never = Number.NEGATIVE_INFINITY
      ear = { views: [], answeredAt: never, memberAt: never, launched: new Map(), ended: new Set() }
      this.#ears.set(client, ear)
    }
    return ear
  }

  #find(checker: string, message: string): void {
    this.finding ??= { checker, message }
  }
}

/** The machine that wrote a sign of life, whichever boot of it. */
function ownerOf(sign = ''): string | undefined {
  return /"Boot":"([^"]*)-1/.exec(sign)?.[1]
}
