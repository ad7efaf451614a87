import { placeInLine } from '../../release/choice.ts'
import type { MachineState } from '../api.ts'
import { LIVE_MS } from './life.ts'
import { type Group, type Machine, type Tally, UNDER_WAY } from './model.ts'

const MINUTE_MS = 60_000

/** Counts the machines of a group as they change, so that no decision has to look at all of them. */
export class GroupCount {
  readonly machines = new Set<string>()
  readonly states = new Map<MachineState, number>()
  readonly versions = new Map<string, number>()
  /** `#begun` holds the times at which machines got an offer, in ascending order. */
  #begun: number[] = []
  #placesOf = ''
  readonly #places = new Map<string, number>()
  #underWay = 0
  #good = 0
  #failed = 0
  #first: { id: string; place: number } | undefined
  #waiting = 0

  /** Counts from scratch, for example after the target version changed. */
  recount(group: Group, machines: Iterable<Machine>): void {
    this.machines.clear()
    this.states.clear()
    this.versions.clear()
    this.#underWay = this.#good = this.#failed = 0
    for (const machine of machines) this.add(machine, group)
  }

  /**
   * Recounts the waiting machines and finds the first in line. Both change without any request, as machines get
   * switched off.
   */
  survey(group: Group, machines: ReadonlyMap<string, Machine>, now: number): void {
    const version = group.rollout?.version
    this.#waiting = 0
    this.#first = undefined
    for (const id of this.machines) {
      const { state, lastSeen, failed } = machines.get(id)!
      if (state !== 'waiting' || now - lastSeen >= LIVE_MS) continue
      if (version !== undefined && failed.includes(version)) continue
      this.#waiting += 1
      this.#findFirst(group, id)
    }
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

  /** A machine was offered something. */
  begin(now: number): void {
    this.#begun.push(now)
  }

  /** Clamps the offer times to `now` after the clock was set back. */
  setBack(now: number): void {
    this.#begun = this.#begun.map(at => Math.min(at, now))
  }

  /** Returns the counts on which decisions are based. */
  tally({ policy }: Group, now: number, listeningSince: number): Tally {
    const since = now - (policy.periodLimit?.minutes ?? 0) * MINUTE_MS
    const gone = this.#begun.findIndex(at => at > since)
    this.#begun = gone < 0 ? [] : gone === 0 ? this.#begun : this.#begun.slice(gone)
    return {
      underWay: this.#underWay,
      good: this.#good,
      failed: this.#failed,
      begun: this.#begun.length,
      first: this.#first?.id,
      waiting: this.#waiting,
      listeningSince,
    }
  }

  /** Counts a machine that joined after the last `survey`. */
  joined({ id, state }: Machine, group: Group): void {
    if (state !== 'waiting') return
    this.#waiting += 1
    this.#findFirst(group, id)
  }

  /**
   * Tracks the first machine in line, but only until the first offer, because it costs a hash for each of many
   * machines.
   */
  #findFirst({ rollout }: Group, id: string): void {
    const isUntried = this.#underWay + this.#good + this.#failed === 0
    if (rollout?.stage !== 0 || rollout.state !== 'running' || !isUntried) return
    const place = this.place(id, rollout.version)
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
