import { compareVersions } from '../../release/version.ts'
import type { Policy, Reason } from '../api.ts'
import { advance, limitOf, nextStageAt } from './advance.ts'
import { GroupCount } from './count.ts'
import { type Decision, decide } from './decide.ts'
import { afterSilence, hear, type MachineEvent, type Told } from './life.ts'
import {
  DEFAULT_POLICY,
  type Floors,
  type Group,
  type Machine,
  orderable,
  type Rollout,
  UNDER_WAY,
} from './model.ts'
import { productOfGroup } from './product.ts'

/** The callbacks for every change. They run before the request is answered. */
export interface FleetEvents {
  /** @param isDurable the change must not be lost once it is acknowledged, unlike a mere check time */
  machine(machine: Machine, before: Machine | undefined, isDurable: boolean): void
  group(group: Group): void
  news(news: FleetEvent): void
}

/** Something that happened. */
export interface FleetEvent extends Omit<MachineEvent, 'kind'> {
  kind: MachineEvent['kind'] | 'began' | 'stage' | 'halted' | 'done' | 'paused' | 'resumed' | 'policy'
  group: string
  machine?: string
}

/** A request of a machine. */
export interface Asked extends Told {
  isOnDemand: boolean
  pin?: string
}

/** The most machines and groups that a server tracks. It refuses requests that would add more. */
export const FLEET_MAX = { machines: 200_000, groups: 100 }
const SURVEY_MS = 60_000
/** A gap of this length between ticks, which are normally a second apart, counts as an interruption. */
const BREAK_MS = 5 * 60_000
const REASON_MACHINES_MAX = 5
const NO_FLOORS: Floors = new Map()
/** These events need not be durable: if one is lost, the machine's next request causes it again. */
const CASUAL: ReadonlySet<FleetEvent['kind']> = new Set(['joined', 'moved', 'heard'])

/** `Fleet` holds all machines and roll-outs in memory. It does no I/O, and callers pass in the time. */
export class Fleet {
  readonly machines = new Map<string, Machine>()
  readonly groups = new Map<string, Group>()
  readonly #counts = new Map<string, GroupCount>()
  readonly #events: FleetEvents
  #floors: Floors = new Map()
  #surveyedAt = 0
  #tickedAt = 0
  #listeningSince = 0

  constructor(events: FleetEvents) {
    this.#events = events
  }

  /** Loads the stored state. */
  load(groups: Iterable<Group>, machines: Iterable<Machine>, now: number): void {
    this.#listeningSince = this.#tickedAt = now
    for (const group of groups) this.groups.set(group.id, group)
    for (const machine of machines) {
      this.machines.set(machine.id, machine)
      // An import could once exceed the limit of groups, and no machine may be left without one.
      if (this.group(machine.group) === undefined)
        this.groups.set(machine.group, { id: machine.group, policy: DEFAULT_POLICY })
    }
    this.#recount()
    this.#survey(now)
    const granted = [...this.machines.values()].filter(({ grant }) => grant !== undefined)
    for (const { group, grant } of granted.toSorted((a, b) => a.grant!.at - b.grant!.at))
      this.count(group).begin(grant!.at)
    this.#setBack(now)
  }

  /** Clamps future times to `now`. They come from a wrong clock, and nothing may wait for them. */
  #setBack(now: number): void {
    for (const machine of this.machines.values())
      if (machine.lastSeen > now) this.#put({ ...machine, lastSeen: now }, machine, false)
    for (const group of this.groups.values()) {
      this.count(group.id).setBack(now)
      const { rollout } = group
      if (rollout === undefined || Math.max(rollout.stageAt, rollout.goodAt) <= now) continue
      const [stageAt, goodAt] = [Math.min(rollout.stageAt, now), Math.min(rollout.goodAt, now)]
      this.#setRollout(group, { ...rollout, stageAt, goodAt })
    }
  }

  /** Sets the minimum version that each release requires. */
  setFloors(floors: Floors): void {
    this.#floors = floors
  }

  /** The group of that name, made when it is new. Undefined when there are too many. */
  group(id: string): Group | undefined {
    const known = this.groups.get(id)
    if (known !== undefined || this.groups.size >= FLEET_MAX.groups) return known
    const made: Group = { id, policy: DEFAULT_POLICY }
    this.groups.set(id, made)
    this.#events.group(made)
    return made
  }

  count(group: string): GroupCount {
    const known = this.#counts.get(group)
    if (known !== undefined) return known
    const made = new GroupCount()
    this.#counts.set(group, made)
    return made
  }

  /**
   * Applies a machine's report and answers its update check, if any. Returns undefined when there are too many machines
   * or groups.
   */
  ask(asked: Asked, now: number): Decision | 'heard' | undefined {
    const known = this.machines.get(asked.machineId)
    if (known === undefined && this.machines.size >= FLEET_MAX.machines) return undefined
    const group = this.group(asked.group)
    if (group === undefined) return undefined
    const { machine, news } = hear(known, asked, now)
    this.#put(
      machine,
      known,
      news.some(({ kind }) => !CASUAL.has(kind)),
    )
    if (known === undefined) this.count(group.id).joined(machine, group)
    this.#tell(machine, news)
    if (news.some(({ kind }) => kind === 'failed' || kind === 'good')) this.#proceed(group.id, now, news)
    if (!asked.isCheck) return 'heard'
    return this.#answer(machine, asked, now)
  }

  #answer(machine: Machine, asked: Asked, now: number): Decision {
    const decision = this.#decide(machine, now, asked)
    if ('reason' in decision) {
      const version = this.groups.get(machine.group)!.rollout?.version
      this.#put(withReason(machine, decision.reason, version), machine, false)
      return decision
    }
    const version = decision.offer
    const rollout = this.groups.get(machine.group)!.rollout!.version
    const { grant, state } = machine
    if (grant?.version === version && grant.rollout === rollout && UNDER_WAY.has(state)) return decision
    const offered: Machine = {
      ...machine,
      state: 'offered',
      reason: undefined,
      grant: { version, rollout, at: now },
    }
    this.#put(offered, machine, true)
    this.count(machine.group).begin(now)
    this.#tell(machine, [{ kind: 'offered', text: `was offered ${version}`, version }])
    return decision
  }

  #decide(machine: Machine, now: number, asked?: Asked): Decision {
    const group = this.groups.get(machine.group)!
    const count = this.count(group.id)
    return decide({
      group,
      machine,
      place: group.rollout === undefined ? 0 : count.place(machine.id, group.rollout.version),
      tally: count.tally(group, now, this.#listeningSince),
      // Floors come from our channels, so other systems have none.
      floors: productOfGroup(group.id) === 'orlop' ? this.#floors : NO_FLOORS,
      now,
      isOnDemand: asked?.isOnDemand ?? false,
      ...(asked?.pin === undefined ? {} : { pin: asked.pin }),
    })
  }

  /** Applies the changes that depend on time alone: silent machines and stages. Call it every few seconds. */
  tick(now: number): void {
    // The process stood still, or the clock was set: either way it is not known what was missed.
    if (Math.abs(now - this.#tickedAt) > BREAK_MS) this.#listeningSince = now
    if (now < this.#tickedAt) this.#setBack(now)
    this.#tickedAt = now
    if (now - this.#surveyedAt >= SURVEY_MS || now < this.#surveyedAt) {
      this.#listen(now)
      this.#survey(now)
    }
    for (const id of this.groups.keys()) this.#proceed(id, now, [])
  }

  #listen(now: number): void {
    for (const machine of this.machines.values()) {
      const { silentMinutes } = this.groups.get(machine.group)!.policy
      const heard = afterSilence(machine, silentMinutes, { now, since: this.#listeningSince })
      if (heard === undefined) continue
      this.#put(heard.machine, machine, true)
      this.#tell(heard.machine, heard.news)
    }
  }

  #recount(): void {
    const byGroup = Map.groupBy(this.machines.values(), ({ group }) => group)
    for (const group of this.groups.values()) this.count(group.id).recount(group, byGroup.get(group.id) ?? [])
  }

  #survey(now: number): void {
    this.#surveyedAt = now
    for (const group of this.groups.values()) this.count(group.id).survey(group, this.machines, now)
  }

  /** Advances or halts the roll-out of a group. */
  #proceed(id: string, now: number, news: readonly MachineEvent[]): void {
    const group = this.groups.get(id)!
    let { rollout } = group
    if (rollout === undefined) return
    if (news.some(({ kind }) => kind === 'good')) rollout = { ...rollout, goodAt: now }
    const tally = this.count(id).tally(group, now, this.#listeningSince)
    const next = advance(rollout, tally, group.policy, now)
    if (next === undefined) {
      if (rollout !== group.rollout) this.#setRollout(group, rollout)
      return
    }
    const { version, stage, stages } = rollout
    if (next === 'halt') {
      const why = this.#whyHalted(group, tally.failed - rollout.excused, tally.good)
      this.change(
        group,
        { ...rollout, state: 'halted', why },
        { kind: 'halted', text: `halted: ${why}` },
        now,
      )
    } else if (next === 'done') {
      const text = `version ${version} runs on all machines that can have it`
      this.change(group, { ...rollout, state: 'done' }, { kind: 'done', text }, now)
    } else {
      const share = stages[stage + 1]!.permyriad / 100
      const text = `stage ${stage + 2} of ${stages.length} of version ${version} begins, for ${share} % of the machines`
      this.change(group, { ...rollout, stage: stage + 1, stageAt: now }, { kind: 'stage', text }, now)
    }
  }

  #whyHalted({ id, rollout }: Group, failed: number, good: number): string {
    const { version } = rollout!
    const names: string[] = []
    let last = ''
    for (const machineId of this.count(id).machines) {
      const { state, grant, alias, reason } = this.machines.get(machineId)!
      if (grant?.rollout !== version || (state !== 'failed' && state !== 'silent')) continue
      names.push(alias || machineId)
      // Those whose state changed last come last.
      if (reason !== undefined) last = `; ${names.at(-1)} ${reason.text}`
    }
    const more = names.length - REASON_MACHINES_MAX
    const shown = names.slice(-REASON_MACHINES_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '')
    return `${failed} of ${failed + good} machines failed with version ${version}: ${shown}${last}`
  }

  /** Replaces the roll-out of a group, emits the event, and gives its waiting machines their new reasons. */
  change(group: Group, rollout: Rollout, news: Omit<FleetEvent, 'group'>, now: number): void {
    const isOther = group.rollout?.version !== rollout.version
    const changed = this.#setRollout(group, rollout)
    this.#events.news({ version: rollout.version, ...news, group: group.id })
    const members = [...this.count(group.id).machines].map(id => this.machines.get(id)!)
    if (isOther) {
      for (const machine of members) this.#reconsider(machine, rollout.version)
      this.#recount()
      this.#survey(now)
    }
    for (const { id } of members) {
      const machine = this.machines.get(id)!
      if (machine.state !== 'waiting') continue
      const decision = this.#decide(machine, now)
      const reason = 'reason' in decision ? decision.reason : itsTurn(decision.offer)
      this.#put({ ...machine, reason }, machine, false)
    }
    this.#events.group(changed)
  }

  /** Updates a machine's state after its group's target version changed. */
  #reconsider(machine: Machine, version: string): void {
    const { grant, state } = machine
    // A machine that is updating to another version is reconsidered at its next request.
    if (UNDER_WAY.has(state) || state === 'silent') return
    if (grant?.rollout === version && state !== 'waiting') return
    const isCurrent = compareVersions(orderable(machine.version), version) >= 0
    const next = isCurrent ? 'current' : 'waiting'
    if (state !== next)
      this.#put({ ...machine, state: next, reason: undefined, grant: undefined }, machine, false)
  }

  /** Lets a version be tried again where it has failed. */
  forgive(group: Group, version: string): void {
    for (const id of this.count(group.id).machines) {
      const machine = this.machines.get(id)!
      if (!machine.failed.includes(version)) continue
      const failed = machine.failed.filter(one => one !== version)
      this.#put({ ...machine, failed, state: 'waiting', grant: undefined }, machine, true)
    }
  }

  /** Sets a group's policy. New stages apply from the next roll-out, and everything else at once. */
  setPolicy({ id }: Group, policy: Policy, who: string): void {
    const group = { ...this.groups.get(id)!, policy }
    this.groups.set(id, group)
    this.#events.group(group)
    this.#events.news({ kind: 'policy', text: `${who} changed the rules of the group`, group: id })
  }

  /** The limit that holds now, and when the next stage begins. */
  outlook({ id, rollout, policy }: Group, now: number) {
    if (rollout === undefined) return undefined
    const tally = this.count(id).tally(this.groups.get(id)!, now, this.#listeningSince)
    return { tally, limit: limitOf(rollout, policy), nextAt: nextStageAt(rollout, tally) }
  }

  #setRollout(group: Group, rollout: Rollout): Group {
    const changed = { ...group, rollout }
    this.groups.set(group.id, changed)
    this.#events.group(changed)
    return changed
  }

  #put(machine: Machine, before: Machine | undefined, isDurable: boolean): void {
    if (before !== undefined) this.count(before.group).remove(before, this.groups.get(before.group)!)
    this.machines.set(machine.id, machine)
    this.count(machine.group).add(machine, this.groups.get(machine.group)!)
    this.#events.machine(machine, before, isDurable)
  }

  #tell({ id, group }: Machine, news: readonly MachineEvent[]): void {
    for (const one of news) this.#events.news({ ...one, group, machine: id })
  }
}

function withReason(machine: Machine, reason: Reason, version: string | undefined): Machine {
  const hasIt = version === undefined || compareVersions(orderable(machine.version), version) >= 0
  // A machine may already have the version even though the roll-out is paused.
  if (hasIt || reason.code === 'current') return { ...machine, state: 'current', reason: undefined }
  // A failed machine keeps its failure reason, and an installed version will still be booted.
  if (machine.state === 'failed') return machine
  if (machine.state === 'installed') return { ...machine, reason }
  return { ...machine, state: 'waiting', reason, grant: undefined }
}

function itsTurn(version: string): Reason {
  return { code: 'stage', text: `it has its turn, and gets version ${version} when it asks next` }
}
