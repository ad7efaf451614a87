import { CHANNEL_NAME } from '../../release/channel.ts'
import type { Policy } from '../api.ts'
import { limitOf, nextStageAt } from './advance.ts'
import { acquitted, forgiven, reconsidered, rolloutSetBack, setBack, withOffer, withReason } from './amend.ts'
import { CommandError } from './command.ts'
import { GroupCount } from './count.ts'
import { afterFalseAlarm, afterStall, nextTurn, type Turn } from './course.ts'
import { type Decision, decide, type Question, reasonOf } from './decide.ts'
import type { FleetEvent, FleetEvents } from './events.ts'
import { Hearing } from './hearing.ts'
import { afterSilence, hear, type MachineEvent, type Told } from './life.ts'
import {
  DEFAULT_POLICY,
  type Floors,
  type Group,
  type Machine,
  type Obstacles,
  type Rollout,
  type Tally,
  UNDER_WAY,
} from './model.ts'
import { afterPassed, offerPassed } from './passed.ts'
import { productOfGroup } from './product.ts'
import { named, stallOf } from './stall.ts'

export type { FleetEvent, FleetEvents }

export interface Asked extends Told {
  isOnDemand: boolean
  /** Returns the reason why this machine's architecture cannot get a version, if there is one. */
  obstacle?: (version: string) => string | undefined
}

/** The most machines and groups that a server tracks. It refuses requests that would add more. */
export const FLEET_MAX = { machines: 200_000, groups: 100 }
const SURVEY_MS = 60_000
const NAMES_MAX = 5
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
  #obstacles: Obstacles | undefined
  #surveyedAt = 0
  readonly #hearing = new Hearing()

  constructor(events: FleetEvents) {
    this.#events = events
  }

  /** Loads the stored state. */
  load(groups: Iterable<Group>, machines: Iterable<Machine>, now: number): void {
    let heardAt = 0
    for (const group of groups) this.groups.set(group.id, group)
    for (const stored of machines) {
      const machine = acquitted(stored)
      // An import could once exceed the limit of groups, and no machine may be left without one.
      if (this.group(machine.group) === undefined)
        this.groups.set(machine.group, { id: machine.group, policy: DEFAULT_POLICY })
      this.machines.set(machine.id, machine)
      this.count(machine.group).add(machine, this.groups.get(machine.group)!)
      if (machine !== stored) this.#events.machine(machine, stored, true)
      this.#notePassed(machine)
      heardAt = Math.max(heardAt, machine.lastSeen)
    }
    this.#hearing.start(heardAt, now)
    const granted = [...this.machines.values()].filter(({ grant }) => grant !== undefined)
    for (const { group, grant } of granted.toSorted((a, b) => a.grant!.at - b.grant!.at))
      this.count(group).begin(grant!.at)
    this.#setBack(now)
    for (const id of this.groups.keys()) this.#survey(id, now)
  }

  /** Clamps future times to `now`. They come from a wrong clock, and nothing may wait for them. */
  #setBack(now: number): void {
    for (const machine of this.machines.values()) this.#amend(machine, setBack(machine, now), false)
    for (const { id, rollout } of this.groups.values()) {
      this.count(id).setBack(now)
      const earlier = rollout && rolloutSetBack(rollout, now)
      if (earlier !== rollout) this.#setRollout(id, earlier!)
    }
  }

  /** Sets the minimum version that each release requires. */
  setFloors(floors: Floors): void {
    this.#floors = floors
  }

  /** Sets the function that knows which versions cannot be given out. It is called at each check. */
  setObstacles(obstacles: Obstacles): void {
    this.#obstacles = obstacles
  }

  /** Returns a group, and creates it if needed. Undefined when there are too many. */
  group(id: string): Group | undefined {
    const known = this.groups.get(id)
    if (known !== undefined || this.groups.size >= FLEET_MAX.groups) return known
    const made: Group = { id, policy: DEFAULT_POLICY }
    this.groups.set(id, made)
    this.#events.group(made)
    return made
  }

  /** Makes a group before its first machine asks. @throws CommandError */
  prepare(id: string, who: string): Group {
    if (!CHANNEL_NAME.test(id))
      throw new CommandError('invalid group name; use a name like stable or web-2', 'id')
    if (this.groups.has(id)) throw new CommandError(`group ${id} exists already`, 'id')
    const group = this.group(id)
    if (group === undefined)
      throw new CommandError(`a server has at most ${FLEET_MAX.groups} groups; remove one`)
    this.#events.news({ kind: 'prepared', text: `${who} prepared the group`, group: id })
    return group
  }

  /** Removes a group without machines. @throws CommandError */
  removeGroup(id: string, who: string): void {
    const group = this.groups.get(id)
    if (group === undefined) throw new CommandError(`there is no group ${id}`)
    if (this.count(id).machines.size > 0)
      throw new CommandError(`group ${id} has machines; remove them first`)
    this.groups.delete(id)
    this.#counts.delete(id)
    this.#events.removedGroup?.(group)
    this.#events.news({ kind: 'removed', text: `${who} removed the group`, group: id })
  }

  /** Forgets machines until they check in again, and returns how many were known. */
  remove(ids: Iterable<string>, who: string, now: number): number {
    const known = [...new Set(ids)].flatMap(id => this.machines.get(id) ?? [])
    for (const [group, machines] of Map.groupBy(known, machine => machine.group)) {
      for (const machine of machines) {
        this.count(group).remove(machine, this.groups.get(group)!)
        this.machines.delete(machine.id)
        this.#events.removed?.(machine)
      }
      const names = machines.slice(0, NAMES_MAX).map(({ alias, id }) => alias || id)
      this.#events.news({
        kind: 'removed',
        text: `${who} removed ${named({ count: machines.length, names })}`,
        group,
      })
      // The next tick takes the census, so that many removals in a row share one.
      this.#surveyedAt = now - SURVEY_MS
    }
    return known.length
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
    this.#hearing.hear(now)
    const { machine, news } = hear(known, asked, now)
    const isDurable = news.some(({ kind }) => !CASUAL.has(kind))
    this.#put(machine, known, isDurable)
    this.#tell(machine, news)
    const isNewcomer = known?.group !== group.id || known.pin !== machine.pin
    if (isNewcomer && 'offer' in this.#decide(machine, now, { isOnDemand: true }))
      this.count(group.id).joined(machine, group)
    if (known?.state === 'silent' && machine.state === 'installed' && known.grant?.bootId === asked.bootId)
      this.#take(
        group.id,
        afterFalseAlarm(this.groups.get(group.id)!, this.#tally(group.id, now), machine),
        now,
      )
    const { rollout } = this.groups.get(group.id)!
    if (rollout && machine.grant?.rollout === rollout.version && news.some(({ kind }) => kind === 'good'))
      this.#setRollout(group.id, { ...rollout, goodAt: now })
    if (isDurable || known?.state === 'silent') this.#proceed(group.id, now)
    return asked.isCheck ? this.#answer(this.machines.get(machine.id)!, asked, now) : 'heard'
  }

  #answer(machine: Machine, asked: Asked, now: number): Decision {
    const decision = this.#decide(machine, now, asked)
    const { rollout } = this.groups.get(machine.group)!
    if ('reason' in decision) {
      this.#amend(machine, withReason(machine, decision.reason, rollout, asked.waiting), false)
      return decision
    }
    const heard = withOffer(machine, decision, decision.passed ?? rollout!.version, { told: asked, now })
    this.#amend(machine, heard.machine, heard.news.length > 0)
    if (heard.news.some(({ kind }) => kind === 'offered')) this.count(machine.group).begin(now)
    this.#tell(machine, heard.news)
    return decision
  }

  #decide(
    machine: Machine,
    now: number,
    asked?: Pick<Asked, 'isOnDemand' | 'waiting' | 'obstacle'>,
  ): Decision {
    const group = this.groups.get(machine.group)!
    const { floors, obstacle } = this.#rules(group.id)
    const question: Question = {
      group,
      machine,
      place: group.rollout === undefined ? 0 : this.count(group.id).place(machine.id, group.rollout.version),
      tally: this.#tally(group.id, now),
      floors,
      obstacle: version => obstacle(version) ?? asked?.obstacle?.(version),
      now,
      isOnDemand: asked?.isOnDemand ?? false,
      pin: machine.pin,
      waiting: asked?.waiting,
    }
    const decision = decide(question)
    return offerPassed(question, decision, this.count(group.id).states) ?? decision
  }

  #rules(id: string) {
    // Floors come from our channels, so other systems have none.
    const floors = productOfGroup(id) === 'orlop' ? this.#floors : NO_FLOORS
    return { floors, obstacle: (version: string) => this.#obstacles?.(id, version) }
  }

  #tally(id: string, now: number): Tally {
    return this.count(id).tally(this.groups.get(id)!, now, this.#hearing.since(now))
  }

  /** Applies the changes that depend on time alone: silent machines, stages and stalls. Call it every few seconds. */
  tick(now: number): void {
    if (this.#hearing.tick(now)) this.#setBack(now)
    const isSurvey = now - this.#surveyedAt >= SURVEY_MS || now < this.#surveyedAt
    if (isSurvey) {
      this.#surveyedAt = now
      this.#listen(now)
    }
    for (const id of this.groups.keys()) {
      if (isSurvey) this.#survey(id, now)
      this.#proceed(id, now)
      if (isSurvey) this.#watch(id, now)
    }
  }

  #listen(now: number): void {
    const hearing = this.#hearing
    hearing.consult(this.machines.values(), now)
    const time = { now: hearing.reachedAt(now), since: hearing.since(now) }
    for (const machine of this.machines.values()) {
      if (!UNDER_WAY.has(machine.state)) continue
      const { silentMinutes } = this.groups.get(machine.group)!.policy
      const heard = afterSilence(machine, hearing.patience(silentMinutes), time)
      if (heard === undefined) continue
      this.#put(heard.machine, machine, true)
      this.#tell(heard.machine, heard.news)
    }
  }

  #survey(id: string, now: number): void {
    const rules = { ...this.#rules(id), heardUntil: this.#hearing.until(now) }
    this.count(id).survey(this.groups.get(id)!, this.machines, now, rules)
  }

  /** Advances or halts the roll-out of a group. */
  #proceed(id: string, now: number): void {
    const { rollout } = this.groups.get(id)!
    if (rollout === undefined) return
    // An excuse ends with its failure, or it would cover a new one.
    const { failed } = this.#tally(id, now)
    if (rollout.excused > failed) this.#setRollout(id, { ...rollout, excused: failed })
    const due = () => nextTurn(this.groups.get(id)!, this.#tally(id, now), this.#members(id), now)
    const kind = due()?.news?.kind
    if (kind === undefined) return
    if (kind !== 'halted' && this.#obstacles?.(id, rollout.version) !== undefined) return
    // The census may be a minute old.
    this.#survey(id, now)
    this.#take(id, due(), now)
  }

  /** Tells when a roll-out stalls or moves again. It needs a fresh census. */
  #watch(id: string, now: number): void {
    const group = this.groups.get(id)!
    if (group.rollout?.state !== 'running') return
    const { census } = this.count(id)
    const obstacle = this.#obstacles?.(id, group.rollout.version)
    const deafMs = this.#hearing.deafMs(now)
    const found = stallOf(group, { tally: this.#tally(id, now), census, obstacle, deafMs, now })
    const turn = afterStall(group.rollout, found, now)
    if (turn === undefined) return
    this.#setRollout(id, turn.rollout)
    if (turn.news !== undefined) this.#events.news({ ...turn.news, version: turn.rollout.version, group: id })
  }

  #take(id: string, turn: Turn | undefined, now: number): void {
    if (turn?.news !== undefined) this.change(this.groups.get(id)!, turn.rollout, turn.news, now)
    else if (turn !== undefined) this.#setRollout(id, turn.rollout)
  }

  *#members(id: string): Generator<Machine> {
    for (const machine of this.count(id).machines) yield this.machines.get(machine)!
  }

  /** Replaces the roll-out of a group, emits the event, and gives its waiting machines their new reasons. */
  change({ id }: Group, rollout: Rollout, news: Omit<FleetEvent, 'group'>, now: number): void {
    const before = this.groups.get(id)!.rollout
    const { stall: _, ...unstalled } = rollout
    const changed = this.#setRollout(id, rollout.state === 'running' ? rollout : unstalled)
    this.#events.news({ version: rollout.version, ...news, group: id })
    if (before?.version !== rollout.version || before.isBack !== rollout.isBack) {
      this.count(id).recount(changed, [...this.#members(id)])
      for (const machine of [...this.#members(id)])
        this.#amend(machine, reconsidered(machine, rollout), false)
    }
    this.#survey(id, now)
    for (const machine of [...this.#members(id)]) {
      if (machine.state !== 'waiting' || machine.sharedAt !== undefined) continue
      this.#put({ ...machine, reason: reasonOf(this.#decide(machine, now)) }, machine, false)
    }
  }

  /** Lets a version be tried again where it has failed. */
  forgive({ id }: Group, version: string): void {
    for (const machine of [...this.#members(id)]) this.#amend(machine, forgiven(machine, version), true)
  }

  /** Sets a group's policy. New stages apply from the next roll-out, and everything else at once. */
  setPolicy({ id }: Group, policy: Policy, who: string): void {
    const group = { ...this.groups.get(id)!, policy }
    this.groups.set(id, group)
    this.#events.group(group)
    this.#events.news({ kind: 'policy', text: `${who} changed the rules of the group`, group: id })
  }

  /** The current failure limit, and when the next stage begins. */
  outlook({ id, rollout, policy }: Group, now: number) {
    if (rollout === undefined) return undefined
    const tally = this.#tally(id, now)
    return { tally, limit: limitOf(rollout, policy), nextAt: nextStageAt(rollout, tally) }
  }

  #setRollout(id: string, rollout: Rollout): Group {
    const changed = { ...this.groups.get(id)!, rollout }
    this.groups.set(id, changed)
    this.#events.group(changed)
    return changed
  }

  #amend(before: Machine, machine: Machine, isDurable: boolean): void {
    if (machine !== before) this.#put(machine, before, isDurable)
  }

  #put(machine: Machine, before: Machine | undefined, isDurable: boolean): void {
    const group = this.groups.get(machine.group)!
    if (before?.group === group.id) this.count(group.id).replace(before, machine, group)
    else {
      if (before !== undefined) this.count(before.group).remove(before, this.groups.get(before.group)!)
      this.count(group.id).add(machine, group)
    }
    this.machines.set(machine.id, machine)
    this.#events.machine(machine, before, isDurable)
    this.#notePassed(machine)
  }

  #notePassed(machine: Machine): void {
    const { id, rollout } = this.groups.get(machine.group)!
    const next = afterPassed(rollout, machine, this.count(id).versions)
    if (next !== undefined) this.#setRollout(id, next)
  }

  #tell({ id, group }: Machine, news: readonly MachineEvent[]): void {
    for (const one of news) this.#events.news({ ...one, group, machine: id })
  }
}
