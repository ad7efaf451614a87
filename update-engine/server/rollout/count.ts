import { placeInLine } from '../../release/choice.ts'
import type { MachineState } from '../api.ts'
import { type Census, emptyCensus, type Rules, takeCensus } from './census.ts'
import { isUntried } from './decide.ts'
import { type Group, hasTurn, type Machine, type Tally, UNDER_WAY } from './model.ts'

const MINUTE_MS = 60_000

/** Counts the machines of a group as they change, so that no decision has to look at all of them. */
export class GroupCount {
  readonly machines = new Set<string>()
  readonly states = new Map<MachineState, number>()
  readonly versions = new Map<string, number>()
  /** The result of the last `survey`. */
  census: Census = emptyCensus()
  /** `#begun` holds the times at which machines got an offer, in ascending order. */
  #begun: number[] = []
  /** How many of those times lie before the period. */
  #gone = 0
  #placesOf = ''
  readonly #places = new Map<string, number>()
  #underWay = 0
  #good = 0
  #failed = 0
  #first: { id: string; place: number } | undefined

  /** Counts from scratch, for example after the target version changed. */
  recount(group: Group, machines: Iterable<Machine>): void {
    this.machines.clear()
    this.states.clear()
    this.versions.clear()
    this.#underWay = this.#good = this.#failed = 0
    for (const machine of machines) this.add(machine, group)
  }

  /**
   * Takes the census and finds the first in line. Both change without any request, as machines get switched off.
   *
   * @param now the time up to which silence counts
   */
  survey(
    group: Group,
    machines: ReadonlyMap<string, Machine>,
    now: number,
    rules: Partial<Rules> = {},
  ): void {
    const members = this.machines.values().map(id => machines.get(id)!)
    this.#first = undefined
    this.census = takeCensus(group, members, { floors: new Map(), now, heardUntil: now, ...rules }, machine =>
      this.#findFirst(group, machine),
    )
  }

  /** Returns a machine's place in the line. The hash is cached because every check needs it. */
  place(id: string, version: string): number {
    if (this.#placesOf !== version) this.#places.clear()
    this.#placesOf = version
    const known = this.#places.get(id)
    if (known !== undefined) return known
    const place = placeInLine(id, version)
    this.#places.set(id, place)
    return place
  }

  add(machine: Machine, group: Group): void {
    this.machines.add(machine.id)
    this.#change(machine, group, 1)
  }

  remove(machine: Machine, group: Group): void {
    this.machines.delete(machine.id)
    this.#change(machine, group, -1)
  }

  /** Counts a change of a member. Deleting and adding it would rebuild the set of members every few thousand checks. */
  replace(before: Machine, machine: Machine, group: Group): void {
    const { state, version, grant } = before
    if (machine.state === state && machine.version === version && machine.grant === grant) return
    this.#change(before, group, -1)
    this.#change(machine, group, 1)
  }

  /** Records an offer for the rate limit. */
  begin(now: number): void {
    this.#begun.push(now)
  }

  /** Clamps the offer times to `now` after the clock was set back. */
  setBack(now: number): void {
    this.#begun = this.#begun.map(at => Math.min(at, now))
  }

  tally({ policy }: Group, now: number, listeningSince: number): Tally {
    const since = now - (policy.periodLimit?.minutes ?? 0) * MINUTE_MS
    while (this.#gone < this.#begun.length && this.#begun[this.#gone]! <= since) this.#gone += 1
    // Old times are dropped in bulk, so that a check does not copy the list.
    if (this.#gone * 2 > this.#begun.length) {
      this.#begun = this.#begun.slice(this.#gone)
      this.#gone = 0
    }
    const { able, trouble, blocked, absent, exact, current, unreachable } = this.census
    const isCovered = exact > 0 || (current > 0 && blocked.count === 0)
    return {
      underWay: this.#underWay,
      troubled: trouble.count,
      good: this.#good,
      failed: this.#failed,
      begun: this.#begun.length - this.#gone,
      first: this.#first?.id,
      waiting: able,
      // Machines that are off for the night must not come back to a roll-out that has skipped its stages.
      isNeedless: this.#good === 0 && isCovered && absent.count + unreachable === 0,
      isIncomplete: absent.count + unreachable > 0 || (this.#good === 0 && !isCovered),
      listeningSince,
    }
  }

  /** Counts a machine that joined, or lost its pin, after the last `survey`. */
  joined(machine: Machine, group: Group): void {
    if (machine.state !== 'waiting') return
    this.census.able += 1
    this.#findFirst(group, machine)
  }

  /** Tracks the first machine in line, but only until the first offer, because it costs a hash for each machine. */
  #findFirst({ rollout }: Group, machine: Machine): void {
    if (rollout?.state !== 'running' || !isUntried({ underWay: this.#underWay, good: this.#good })) return
    const { id } = machine
    // A machine that kept its turn through a pause stays ahead, or two would go first.
    const place = hasTurn(machine, rollout.version) ? -1 : this.place(id, rollout.version)
    const first = this.#first
    if (first === undefined || place < first.place || (place === first.place && id < first.id))
      this.#first = { id, place }
  }

  #change({ state, version, grant }: Machine, { rollout }: Group, by: 1 | -1): void {
    addTo(this.states, state, by)
    addTo(this.versions, version, by)
    if (rollout === undefined || grant?.rollout !== rollout.version) return
    if (UNDER_WAY.has(state)) this.#underWay += by
    else if (state === 'current') this.#good += by
    else if (state === 'failed' || state === 'silent') this.#failed += by
  }
}

function addTo<K>(counts: Map<K, number>, key: K, by: number): void {
  const count = (counts.get(key) ?? 0) + by
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}
