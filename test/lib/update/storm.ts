import { createHash } from 'node:crypto'
import { seeded } from '#lib/seeded.ts'
import type { Trouble } from '../../../update-engine/agent/decide.ts'
import type { Offer } from '../../../update-engine/agent/offer.ts'
import type { Channel } from '../../../update-engine/release/channel.ts'
import { CODES } from '../../../update-engine/release/failure.ts'
import { compareVersions } from '../../../update-engine/release/version.ts'
import type { BackCommand, Policy, RolloutCommand } from '../../../update-engine/server/api.ts'
import type { Asked, FleetEvent } from '../../../update-engine/server/rollout/fleet.ts'
import { DEFAULT_POLICY } from '../../../update-engine/server/rollout/model.ts'
import { type AILMENTS, FAULTS } from './storm-faults.ts'
import { type PROMISES, StormJudge } from './storm-judge.ts'
import { ASKING_AGENT, StormMachine, type Surroundings } from './storm-machine.ts'
import { StormServer } from './storm-server.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const STEP_MS = 4 * MINUTE
const BEGIN = Date.parse('2026-12-21T00:00:00Z')
const STORM_MS = 96 * HOUR
/** A retired machine holds up the end for a day, and the limits let few machines update at once. */
const CALM_MS = 96 * HOUR
const VERSIONS = ['1.0.0', '1.1.0', '1.2.0', '1.3.0', '1.4.0', ASKING_AGENT]
const STAGES = [
  { permyriad: 100, soakMinutes: 60 },
  { permyriad: 3000, soakMinutes: 120 },
  { permyriad: 10_000, soakMinutes: 0 },
]
const RULES: readonly Partial<Policy>[] = [
  {},
  { concurrentMax: 2 },
  { periodLimit: { machines: 2, minutes: 90 } },
  { window: { days: [0, 1, 2, 3, 4, 5, 6], from: '03:00', to: '01:00', timeZone: 'UTC' } },
]

/** Everything that a campaign of storms has to see happen. */
export const HAPPENINGS: readonly string[] = [
  ...Object.keys(FAULTS),
  'lostRequest',
  'lostAnswer',
  'oldAgentPings',
  'fallback',
  'restartWithoutServer',
  'withdrawal',
  'takenBack',
  ...['unavailable', 'trouble', 'restart', 'blocked', 'no-machines'].map(cause => `stalled: ${cause}`),
]

/** A machine, and what the simulation knows about it. */
export interface Actor {
  machine: StormMachine
  /** Each lasts until the given time. */
  ailments: Map<(typeof AILMENTS)[number], number>
  isRetired: boolean
  /** How long an update waits for its restart. */
  delayMs: number
  checkAt: number
  installedAt: number
  /** When a request of it last reached the server. */
  reachedAt: number
  left: Set<string>
  heardRevoked: Set<string>
  /** The waiting version that the server's last answer spoke against. */
  heardNo: string | undefined
}

/** The result of a storm. `broken` must be empty. */
export interface Weathered {
  broken: Map<keyof typeof PROMISES, string>
  fired: Set<string>
}

/**
 * `Storm` plays four days of faults and decisions on a small fleet, with the agent's and the server's real decisions.
 * Then the faults heal, a good version must reach everybody, and the group is taken back.
 */
export class Storm {
  readonly random: () => number
  readonly actors: Actor[] = []
  readonly news: (FleetEvent & { at: number })[] = []
  readonly judge = new StormJudge(this)
  readonly server: StormServer
  now = BEGIN
  downUntil = 0
  cutOffUntil = 0
  readonly #seed: number
  readonly #fired = new Set<string>()
  readonly #bad: Set<string>
  /** Every edition of the channel, the latest last. */
  readonly #channels = [channelOf([])]
  /** Without folders of releases, the server does not know the channel. */
  readonly #knowsChannel: boolean
  readonly #of = new Map<StormMachine, Actor>()
  #isCalm = false
  #wasUp = true
  /** When the operator last had nothing to do. */
  #contentAt = BEGIN

  constructor(seed: number) {
    this.#seed = seed
    this.random = seeded(seed)
    this.#bad = new Set(VERSIONS.slice(2, -1).filter(() => this.random() < 0.3))
    this.#knowsChannel = this.random() < 0.5
    this.server = new StormServer(
      () => this.now,
      news => this.#hear(news),
      (_, version) => (this.isKnownRevoked(version) ? `version ${version} is revoked` : undefined),
    )
  }

  run(): Weathered {
    const group = this.server.fleet.prepare('stable', 'anna')
    this.server.fleet.setPolicy(group, { ...DEFAULT_POLICY, stages: STAGES, ...this.pick(RULES) }, 'anna')
    for (let count = this.pick([1, 3, 5, 12, 20]); count > 0; count--) this.add()
    // Each storm has only some kinds of fault, so that the others do not hide their effect.
    const faults = Object.entries(FAULTS).filter(() => this.random() < 0.4)
    this.#pass(HOUR)
    this.giveOutNext()
    this.#pass(STORM_MS, () => {
      if (faults.length > 0 && this.random() < STEP_MS / (3 * HOUR)) {
        const [name, fault] = this.pick(faults)
        if (fault(this, this.pick(this.actors))) this.#fired.add(name)
      }
      this.#operate()
    })
    this.#heal()
    if (this.judge.broken.size === 0) this.#takeBack()
    return { broken: this.judge.broken, fired: this.#fired }
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random() * choices.length)]!
  }

  get isUp(): boolean {
    return this.#wasUp && this.now >= this.downUntil
  }

  isGood(version: string): boolean {
    return !this.#bad.has(version) && !this.#channels.at(-1)!.revoked.includes(version)
  }

  isKnownRevoked(version: string): boolean {
    return this.#knowsChannel && this.#channels.at(-1)!.revoked.includes(version)
  }

  /** Adds a machine, perhaps with the ID of another. */
  add(id?: string): Actor {
    const name = `core-${this.actors.length}`
    id ??= createHash('md5').update(`${this.#seed} ${name}`).digest('hex')
    const actor: Actor = {
      machine: new StormMachine(id, name, this.random() < 0.2, this.#surroundings),
      ailments: new Map(),
      isRetired: false,
      delayMs: this.pick([8 * MINUTE, 8 * MINUTE, 8 * MINUTE, 2 * HOUR, 5 * HOUR, 60 * HOUR]),
      checkAt: this.now + this.random() * 45 * MINUTE,
      installedAt: 0,
      reachedAt: 0,
      left: new Set(),
      heardRevoked: new Set(),
      heardNo: undefined,
    }
    this.actors.push(actor)
    this.#of.set(actor.machine, actor)
    return actor
  }

  /** The machine on which the roll-out depends, where a fault hurts most. */
  foremost(): Actor | undefined {
    const { fleet, now } = this.server
    const first = fleet.outlook(fleet.groups.get('stable')!, now)?.tally.first
    return this.actors.find(
      ({ machine: { id } }) => id === first || fleet.machines.get(id)?.state === 'offered',
    )
  }

  order(command: RolloutCommand | BackCommand): boolean {
    return this.isUp && this.server.attempt(command)
  }

  revoke(version: string | undefined): boolean {
    const { revoked } = this.#channels.at(-1)!
    if (version === undefined || revoked.includes(version)) return false
    this.#channels.push(channelOf([...revoked, version]))
    return true
  }

  giveOutNext(): boolean {
    const version = VERSIONS[VERSIONS.indexOf(this.server.rollout?.version ?? '1.0.0') + 1]!
    return version !== ASKING_AGENT && this.order({ action: 'target', version })
  }

  /** Restarts a machine, without a last check. */
  boot(actor: Actor): void {
    const { machine } = actor
    this.judge.restarts(actor)
    if (machine.waiting !== undefined && this.#bad.has(machine.waiting)) this.#fired.add('fallback')
    else if (machine.waiting !== undefined && machine.waiting === this.server.rollout?.version)
      this.judge.moved()
    machine.restart(version => !this.#bad.has(version))
    actor.checkAt = this.now + STEP_MS
  }

  /** The operator looks every few hours: resumes a good version, and otherwise gives out the next. */
  #operate(): void {
    const { state, version } = this.server.rollout!
    const isOver = state === 'done' || !this.isGood(version)
    if (state === 'running' && !this.isKnownRevoked(version)) this.#contentAt = this.now
    else if (this.now - this.#contentAt > 4 * HOUR) {
      this.#contentAt = this.now
      if (isOver) this.giveOutNext()
      else this.order({ action: 'resume' })
    }
  }

  /** All faults end. If the version is good, Resume alone must do. */
  #heal(): void {
    this.#isCalm = true
    this.downUntil = this.cutOffUntil = 0
    for (const actor of this.actors) {
      actor.ailments.clear()
      actor.delayMs = 8 * MINUTE
    }
    this.#pass(2 * HOUR)
    if (this.isGood(this.server.rollout!.version)) this.#finish(this.server.rollout!.version)
    this.order({ action: 'target', version: ASKING_AGENT })
    this.#finish(ASKING_AGENT)
  }

  #finish(version: string): void {
    const lacking = () =>
      this.#able(version).filter(({ machine }) => compareVersions(machine.running, version) < 0)
    const isDone = () => this.server.rollout!.state === 'done'
    this.#settle(() => lacking().length === 0 && isDone())
    const names = lacking().map(({ machine }) => machine.name)
    const { stall, state } = this.server.rollout!
    // Machines with a shared ID wait for others to prove the version.
    const hasProof = this.#able(version).some(actor => !this.#isShared(actor))
    if (!hasProof) return
    if (names.length > 0) this.judge.break('unreached', `${names} lack ${version}; ${state}, ${stall?.text}`)
    else if (!isDone()) this.judge.break('unfinished', `${version} is ${state}, ${stall?.text}`)
  }

  #takeBack(): void {
    const version = this.server.rollout!.before
    if (version === undefined || !this.isGood(version)) return
    const able = this.#able(version).filter(actor => actor.machine.running === ASKING_AGENT)
    const lacking = () => able.filter(actor => !this.#isShared(actor) && actor.machine.running !== version)
    this.revoke(ASKING_AGENT)
    this.order({ action: 'back' })
    this.#settle(() => lacking().length === 0)
    if (lacking().length > 0) this.judge.break('back', `${lacking().map(({ machine }) => machine.name)}`)
    else if (able.length > 0) this.#fired.add('takenBack')
  }

  #settle(isSettled: () => boolean): void {
    for (const end = this.now + CALM_MS; this.now < end && !isSettled(); this.#pass(HOUR))
      if (this.server.rollout!.state !== 'running') this.order({ action: 'resume' })
  }

  #able(version: string): Actor[] {
    return this.actors.filter(
      ({ machine, isRetired, left }) => !isRetired && !machine.pin && !left.has(version),
    )
  }

  #isShared({ machine }: Actor): boolean {
    return this.actors.some(one => one.machine !== machine && one.machine.id === machine.id && !one.isRetired)
  }

  #pass(ms: number, each?: () => void): void {
    for (const end = this.now + ms; this.now < end; this.now += STEP_MS) {
      const isUp = this.now >= this.downUntil
      if (isUp && !this.#wasUp) this.server.start()
      if (!isUp || !this.#wasUp) this.judge.disturbed()
      this.#wasUp = isUp
      if (isUp) this.server.fleet.tick(this.server.now)
      if (isUp) this.judge.tick()
      for (const actor of this.actors) if (!actor.isRetired) this.#live(actor)
      each?.()
    }
  }

  #live(actor: Actor): void {
    const { machine } = actor
    const isDue = machine.waiting !== undefined && this.now - actor.installedAt >= actor.delayMs
    if (this.now < actor.checkAt && !isDue) return
    const version = machine.waiting
    actor.checkAt = this.now + (40 + this.random() * 6) * MINUTE
    if (!isDue || !machine.isOld) machine.check()
    if (version !== undefined && machine.waiting !== version) this.#fired.add('withdrawal')
    if (!isDue) return
    if (actor.reachedAt < this.now && !machine.isOld && !actor.heardRevoked.has(version!) && !machine.pin) {
      this.#fired.add('restartWithoutServer')
      if (machine.waiting !== version) this.judge.break('heldUp', machine.name)
    }
    if (machine.waiting === version) this.boot(actor)
  }

  #hear(news: FleetEvent): void {
    this.news.push({ ...news, at: this.now })
    if (news.kind === 'stalled') this.#fired.add(`stalled: ${this.server.rollout!.stall!.cause}`)
    this.judge.heard(news)
  }

  #has(actor: Actor, ailment: (typeof AILMENTS)[number]): boolean {
    const has = (actor.ailments.get(ailment) ?? 0) > this.now
    if (has) this.#fired.add(ailment)
    return has
  }

  #isLost(what: string): boolean {
    const isLost = !this.#isCalm && this.#seed % 3 === 0 && this.random() < 0.03
    if (isLost) this.#fired.add(what)
    return isLost
  }

  #send(actor: Actor, asked: Asked): Offer | 'heard' | undefined {
    if (!this.isUp || this.now < this.cutOffUntil || this.#has(actor, 'outOfReach')) return undefined
    if (this.#isLost('lostRequest')) return undefined
    actor.reachedAt = this.now
    if (!asked.isCheck && asked.events.length === 0) this.#fired.add('oldAgentPings')
    const decision = this.server.fleet.ask(asked, this.server.now)!
    if (decision === 'heard') return this.#isLost('lostAnswer') ? undefined : decision
    const answer: Offer =
      'reason' in decision
        ? { reason: decision.reason.text }
        : { version: decision.offer, base: undefined, isBack: decision.isBack === true }
    this.judge.answered(actor, asked, answer)
    if (this.#isLost('lostAnswer')) return undefined
    actor.heardNo = 'version' in answer && answer.version === asked.waiting ? undefined : asked.waiting
    return answer
  }

  #look(actor: Actor): Channel | Trouble {
    if (this.#has(actor, 'badMirror')) return { trouble: 'the mirror answered 403', code: 2403 }
    if (this.#has(actor, 'wrongClock'))
      return { trouble: 'the clock is wrong', code: this.pick([CODES.clock, CODES.expired]) }
    // The real agent would refuse an older edition of one channel. This stands for another channel, after GROUP changed.
    const channel = this.#has(actor, 'staleMirror') ? this.#channels[0]! : this.#channels.at(-1)!
    for (const version of channel.revoked) actor.heardRevoked.add(version)
    return channel
  }

  readonly #surroundings: Surroundings = {
    now: () => this.now,
    send: (machine, asked) => this.#send(this.#of.get(machine)!, asked),
    look: machine => this.#look(this.#of.get(machine)!),
    write: machine =>
      this.#has(this.#of.get(machine)!, 'fullDisk')
        ? {
            trouble: '/var/lib/update_engine: no space left',
            code: this.pick([CODES.stateFull, CODES.write]),
          }
        : undefined,
    installed: (machine, version) => {
      const actor = this.#of.get(machine)!
      if (actor.left.has(version) && !machine.isOld) this.judge.break('left', `${version} on ${machine.name}`)
      actor.installedAt = this.now
      actor.heardNo = undefined
      if (version === this.server.rollout?.version) this.judge.moved()
    },
  }
}

function channelOf(revoked: string[]): Channel {
  const releases = VERSIONS.map(version => ({ version, sha256: version, rollbackIndex: 0 }))
  const times = { created: '2026-12-21T00:00:00Z', expires: '2036-12-21T00:00:00Z' }
  const names = { type: 'channel', channel: 'stable', arch: 'amd64' } as const
  return { ...names, ...times, version: revoked.length + 1, minRollbackIndex: 0, releases, revoked }
}
