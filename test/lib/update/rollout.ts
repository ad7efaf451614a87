import { createHash } from 'node:crypto'
import { seeded } from '#lib/seeded.ts'
import { placeInLine } from '../../../update-engine/release/choice.ts'
import type { Policy } from '../../../update-engine/server/api.ts'
import { FakeMachine, type Fate } from '../../../update-engine/server/fake/machine.ts'
import { command } from '../../../update-engine/server/rollout/command.ts'
import { Fleet, type FleetEvent } from '../../../update-engine/server/rollout/fleet.ts'
import { DEFAULT_POLICY } from '../../../update-engine/server/rollout/model.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const BEGIN = Date.parse('2026-12-21T00:00:00Z')
const GROUP = 'stable'
/** `NOTICED_MS` allows for the ticks and counting that the server needs to notice a failed or silent machine. */
const NOTICED_MS = 5 * MINUTE

export interface Play {
  seed: number
  machines: number
  /** `fate` maps a random number between 0 and 1 to the update's outcome on a machine. */
  fate: (drawn: number) => Fate
  hours: number
  policy?: Partial<Policy>
}

/** `Played` holds a simulation's result. `broken` describes each violated guarantee, and must be empty. */
export interface Played {
  broken: string[]
  /** Machines that were offered the version, and those that run it. */
  offered: number
  good: number
  state: string | undefined
  news: FleetEvent[]
}

interface Actor {
  machine: FakeMachine
  /** `offeredAt` says when it was offered the version, and how that ended. */
  offeredAt?: number
  endedAt?: number
  outcome?: Fate
}

/**
 * `RolloutWorld` rolls version 2.0.0 out to machines that run 1.0.0, in simulated time. It checks the guarantees from
 * outside, against the machines' own state rather than the fleet's counters.
 */
export class RolloutWorld {
  readonly #play: Play
  readonly #actors = new Map<string, Actor>()
  /** `#offered` holds the machines that were offered the version, in order of the offers. */
  readonly #offered = new Set<Actor>()
  readonly #queue = new Map<number, Actor[]>()
  readonly #fleet: Fleet
  readonly #policy: Policy
  readonly #broken = new Set<string>()
  readonly #news: FleetEvent[] = []
  #now = BEGIN
  #halted = false
  #stageAt = BEGIN
  #endedAt: number | undefined

  constructor(play: Play) {
    this.#play = play
    this.#policy = { ...DEFAULT_POLICY, ...play.policy }
    const news = (one: FleetEvent): void => this.#hear(one)
    this.#fleet = new Fleet({ machine: () => {}, group: () => {}, news })
  }

  run(): Played {
    this.#fill()
    this.#fleet.setPolicy(this.#fleet.group(GROUP)!, this.#policy, 'a test')
    const end = BEGIN + this.#play.hours * HOUR
    let isBegun = false
    for (; this.#now < end; this.#now += MINUTE) {
      // The roll-out starts after all machines have checked in.
      if (!isBegun && this.#now >= BEGIN + HOUR) {
        isBegun = true
        this.#stageAt = this.#now
        command(this.#fleet, this.#fleet.group(GROUP)!, { action: 'target', version: '2.0.0' }, undefined, {
          who: 'a test',
          now: this.#now,
        })
      }
      const turn = this.#queue.get(this.#now) ?? []
      this.#queue.delete(this.#now)
      for (const actor of turn) this.#speak(actor)
      if (this.#now % (2 * MINUTE) === 0) this.#fleet.tick(this.#now)
      if (this.#now % (5 * MINUTE) === 0) this.#judgeHalt()
      if (this.#isOver()) break
    }
    return this.#conclude()
  }

  /** The simulation continues for two hours after the roll-out ends, to catch late events. */
  #isOver(): boolean {
    const state = this.#fleet.groups.get(GROUP)?.rollout?.state
    if (state !== 'halted' && state !== 'done') return false
    this.#endedAt ??= this.#now
    return this.#now - this.#endedAt > 2 * HOUR
  }

  #fill(): void {
    const random = seeded(this.#play.seed)
    for (let count = 0; count < this.#play.machines; count++) {
      const id = createHash('md5').update(`${this.#play.seed} ${count}`).digest('hex')
      const drawn = random()
      const settings = {
        random,
        fate: () => this.#play.fate(drawn),
        pollMs: 45 * MINUTE,
        downloadMs: 5 * MINUTE,
        restartMs: 10 * MINUTE,
      }
      this.#later({ machine: new FakeMachine(id, '1.0.0', settings) }, random() * 45 * MINUTE)
    }
  }

  #later(actor: Actor, ms: number): void {
    this.#actors.set(actor.machine.id, actor)
    const at = this.#now + Math.ceil(ms / MINUTE) * MINUTE
    const turn = this.#queue.get(at)
    if (turn === undefined) this.#queue.set(at, [actor])
    else turn.push(actor)
  }

  #speak(actor: Actor): void {
    const { machine } = actor
    let waitMs: number | undefined = 0
    while (waitMs === 0) {
      const request = machine.request()
      const asked = { ...request, machineId: machine.id, alias: '', group: GROUP, isOnDemand: false }
      const before = this.#fleet.groups.get(GROUP)?.rollout?.stage ?? 0
      if (request.events.some(({ result }) => result === 0)) this.#end(actor, 'fell-back')
      const answer = this.#fleet.ask(asked, this.#now)
      const offer = typeof answer === 'object' && 'offer' in answer ? answer.offer : undefined
      if (offer !== undefined) this.#judgeOffer(actor, before)
      waitMs = machine.answered(offer)
      if (machine.version === '2.0.0') this.#end(actor, 'good')
    }
    if (waitMs === undefined) this.#end(actor, 'vanished')
    else this.#later(actor, waitMs)
  }

  #end(actor: Actor, outcome: Fate): void {
    if (actor.outcome !== undefined) return
    actor.outcome = outcome
    actor.endedAt = this.#now
  }

  #judgeOffer(actor: Actor, stage: number): void {
    const { id } = actor.machine
    const { permyriad } = this.#policy.stages[stage]!
    const isFirst = stage === 0 && this.#offered.size === 0
    if (placeInLine(id, '2.0.0') >= permyriad && !isFirst) this.#broken.add('offered outside of the stage')
    if (this.#halted) this.#broken.add('offered after the halt')
    if (actor.outcome === 'fell-back') this.#broken.add('offered where it has failed')
    this.#judgeLimits()
    actor.offeredAt = this.#now
    this.#offered.add(actor)
  }

  #judgeLimits(): void {
    const { periodLimit, concurrentMax } = this.#policy
    if (concurrentMax !== undefined) {
      const open = [...this.#offered].filter(({ outcome }) => outcome === undefined)
      if (open.length >= concurrentMax) this.#broken.add('too many at once')
    }
    if (periodLimit === undefined) return
    const since = this.#now - periodLimit.minutes * MINUTE
    const begun = [...this.#offered].filter(({ offeredAt }) => offeredAt! > since)
    if (begun.length >= periodLimit.machines) this.#broken.add('too many in the period')
  }

  #hear(news: FleetEvent): void {
    this.#news.push(news)
    if (news.kind === 'halted') this.#halted = true
    if (news.kind !== 'stage') return
    const stage = this.#fleet.groups.get(GROUP)!.rollout!.stage
    const { soakMinutes } = this.#policy.stages[stage - 1]!
    const ends = [...this.#offered].filter(({ outcome }) => outcome === 'good').map(({ endedAt }) => endedAt!)
    const last = Math.max(this.#stageAt, ...ends)
    // The fleet counts a machine as good only when it reports so, which can be up to one reboot later.
    if (ends.length === 0 || this.#now - last < soakMinutes * MINUTE)
      this.#broken.add('a stage began too early')
    this.#stageAt = this.#now
  }

  /** `#judgeHalt` checks that the roll-out has halted, counting only failures that must have been noticed by now. */
  #judgeHalt(): void {
    const ended = [...this.#offered]
    const isKnown = ({ outcome, endedAt }: Actor): boolean => {
      const noticed = outcome === 'vanished' ? this.#policy.silentMinutes * MINUTE : 0
      return outcome !== undefined && this.#now - endedAt! > noticed + NOTICED_MS
    }
    const failed = ended.filter(one => isKnown(one) && one.outcome !== 'good').length
    const good = ended.filter(({ outcome }) => outcome === 'good').length
    const isFirstStage = this.#fleet.groups.get(GROUP)!.rollout?.stage === 0
    const { failures, ratio } = isFirstStage ? { failures: 1, ratio: 0 } : this.#policy.limit
    if (failed >= failures && failed / (failed + good) >= ratio && failed > 0 && !this.#halted)
      this.#broken.add('not halted')
  }

  #conclude(): Played {
    const actors = [...this.#actors.values()]
    const state = this.#fleet.groups.get(GROUP)!.rollout?.state
    const good = actors.filter(({ machine }) => machine.version === '2.0.0').length
    if (
      !this.#halted &&
      good <
        actors.length -
          actors.filter(({ outcome }) => outcome === 'fell-back' || outcome === 'vanished').length
    )
      this.#broken.add('a good version did not reach all')
    const offered = actors.filter(({ offeredAt }) => offeredAt !== undefined).length
    return { broken: [...this.#broken], offered, good, state, news: this.#news }
  }
}
