import {
  decide,
  type Facts,
  type Request,
  type Step,
  type Trouble,
} from '../../../update-engine/agent/decide.ts'
import { leftVersions, withLeft } from '../../../update-engine/agent/leaving.ts'
import { type Memory, NO_MEMORY, withFailed } from '../../../update-engine/agent/memory.ts'
import type { Offer } from '../../../update-engine/agent/offer.ts'
import { withRevoked } from '../../../update-engine/agent/revoked.ts'
import { eventOf, type OmahaEvent } from '../../../update-engine/omaha/events.ts'
import type { Channel } from '../../../update-engine/release/channel.ts'
import { CODES } from '../../../update-engine/release/failure.ts'
import { compareVersions } from '../../../update-engine/release/version.ts'
import type { Asked } from '../../../update-engine/server/rollout/fleet.ts'

/** What surrounds a simulated machine. */
export interface Surroundings {
  now(): number
  /** Returns undefined when request or answer is lost. */
  send(machine: StormMachine, asked: Asked): Offer | 'heard' | undefined
  look(machine: StormMachine): Channel | Trouble
  /** The trouble that an installation runs into, if any. */
  write(machine: StormMachine): Trouble | undefined
  installed(machine: StormMachine, version: string): void
}

/** The first version whose agent asks again while an update waits. */
export const ASKING_AGENT = '2.0.0'
const STEPS_MAX = 7
const AT = '2026-12-21T00:00:00Z'
const NO_ANSWER: Trouble = { trouble: 'the server does not answer', code: CODES.request }

/** `StormMachine` carries out the steps of the agent's real `decide`, with a few fields in place of disk and slots. */
export class StormMachine {
  readonly id: string
  readonly name: string
  running = '1.0.0'
  /** The version in the other slot, if a person could go back to it. */
  other: string | undefined
  pin: string | undefined
  memory: Memory = NO_MEMORY
  revoked: readonly string[] = []
  readonly #world: Surroundings
  readonly #isBornOld: boolean
  #boot = 0
  /** Events that the agent repeats until the server has answered them. */
  #outcome: OmahaEvent | undefined
  #cancelled: OmahaEvent | undefined

  constructor(id: string, name: string, isBornOld: boolean, world: Surroundings) {
    this.id = id
    this.name = name
    this.#isBornOld = isBornOld
    this.#world = world
  }

  /** It has the first released agent, which only pings while an update waits. */
  get isOld(): boolean {
    return this.#isBornOld && compareVersions(this.running, ASKING_AGENT) < 0
  }

  get waiting(): string | undefined {
    return this.memory.installed?.version
  }

  check(request: Request = { isOnDemand: false }): void {
    if (this.isOld) this.#checkAsOld()
    else this.#checkAsNew(request)
  }

  #checkAsNew(request: Request): void {
    const facts: Facts = {
      request,
      running: this.running,
      machineId: this.id,
      now: this.#world.now(),
      settings: { isDisabled: false, hasServer: true, hasMirror: true, target: this.pin },
      memory: this.memory,
      revoked: this.revoked,
      waiting: this.memory.installed,
    }
    for (let count = 0; count < STEPS_MAX; count++) if (this.#run(decide(facts), facts)) return
    throw new Error(`a check of ${this.name} has not ended after ${STEPS_MAX} steps`)
  }

  /** Returns whether the step ends the check. */
  #run(step: Step, facts: Facts): boolean {
    if (step.do === 'ask') facts.answer = this.#ask(facts.request.isOnDemand) ?? NO_ANSWER
    else if (step.do === 'look') {
      facts.channel = this.#world.look(this)
      if ('revoked' in facts.channel)
        facts.revoked = this.revoked = withRevoked(this.revoked, facts.channel.revoked)
    } else if (step.do === 'prepare') facts.prepared = 'ready'
    else if (step.do === 'withdraw') {
      facts.waiting = undefined
      this.#withdraw(step.why, step.tells)
    } else {
      if (step.do === 'install') this.#install(step.offered.version, step.wish)
      if (step.do === 'rest' && step.code !== undefined) this.#fail({ trouble: step.why, code: step.code })
      return true
    }
    return false
  }

  #checkAsOld(): void {
    if (this.waiting !== undefined) {
      this.#tell([])
      return
    }
    const offer = this.#ask(false)
    if (offer === undefined || 'reason' in offer) return
    const { version } = offer
    const channel = this.#world.look(this)
    const refuse = (code: number): void => this.#fail({ trouble: `${version} is not taken`, code })
    if ('trouble' in channel) this.#fail(channel)
    else if (compareVersions(version, this.running) < 0) refuse(CODES.offer)
    else if (!channel.releases.some(one => one.version === version)) refuse(CODES.offer)
    else if (channel.revoked.includes(version)) refuse(CODES.revoked)
    else if (this.memory.failed.some(one => one.version === version)) refuse(CODES.failedBefore)
    else this.#install(version, undefined)
  }

  #ask(isOnDemand: boolean): Offer | undefined {
    const news = this.#outcome ?? this.#cancelled
    const additions = this.isOld ? {} : { waiting: this.waiting, left: leftVersions(this.memory) }
    const check = {
      ...this.#request(news ? [news] : []),
      ...additions,
      isCheck: true,
      isOnDemand,
      pin: this.pin,
    }
    const answer = this.#world.send(this, check)
    if (answer === undefined || answer === 'heard') return undefined
    if (news === this.#outcome) this.#outcome = undefined
    this.#cancelled = undefined
    return answer
  }

  #request(events: OmahaEvent[]): Asked {
    const who = {
      machineId: this.id,
      alias: this.name,
      group: 'stable',
      bootId: `${this.name}-${this.#boot}`,
    }
    return { ...who, version: this.running, isCheck: false, isOnDemand: false, events }
  }

  #tell(events: OmahaEvent[]): boolean {
    return this.#world.send(this, this.#request(events)) !== undefined
  }

  #fail({ trouble, code }: Trouble): void {
    this.#tell([eventOf('failed', { errorCode: code, reason: trouble })])
  }

  #install(version: string, wish: 'now' | 'version' | undefined): void {
    if (wish !== 'version') this.#tell([eventOf('downloading')])
    this.other = undefined
    const trouble = this.#world.write(this)
    if (trouble !== undefined) {
      this.#fail(trouble)
      return
    }
    const installed = {
      version,
      slot: 'b',
      rootHash: '',
      rollbackIndex: 0,
      at: AT,
      previous: this.running,
    } as const
    const failed = this.memory.failed.filter(one => one.version !== version)
    this.#world.installed(this, version)
    this.memory = {
      ...this.memory,
      failed,
      installed: wish === undefined ? installed : { ...installed, wish },
    }
    if (wish !== 'version') this.#tell([eventOf('installed')])
  }

  #withdraw(reason: string, tells: boolean): void {
    const nextVersion = this.waiting!
    this.memory = { ...this.memory, installed: undefined }
    if (!tells) return
    const event = eventOf('failed', { errorCode: CODES.transfer, reason, isCancelled: true, nextVersion })
    this.#cancelled = this.#tell([event]) ? undefined : event
  }

  /** Restarts, into the update that waits if there is one. A version that is not healthy falls back. */
  restart(isHealthy: (version: string) => boolean): void {
    this.#boot += 1
    const version = this.waiting
    if (version === undefined) return
    if (!isHealthy(version)) {
      const reason = 'containerd.service is not active'
      this.memory = withFailed(this.memory, { version, at: AT, reason })
      const named = this.isOld ? {} : { nextVersion: version }
      this.#outcome = eventOf('failed', { errorCode: CODES.fellBack, reason, ...named })
      return
    }
    this.other = compareVersions(this.running, version) < 0 ? this.running : undefined
    this.memory = { ...this.memory, installed: undefined, previous: this.other }
    this.#outcome = eventOf('good', { previousVersion: this.running })
    this.running = version
  }

  /** A person runs `-reset_status`. The old agent tells nobody. */
  reset(): void {
    if (!this.isOld) this.memory = withLeft(this.memory, this.waiting!, 'cancelled', AT)
    this.#withdraw('it was reset by hand', !this.isOld)
  }

  /** A person chooses the other slot, and restarts. */
  goBack(): void {
    const left = this.running
    this.running = this.other!
    this.other = undefined
    this.#boot += 1
    if (!this.isOld) this.memory = withLeft(this.memory, left, 'went-back', AT)
  }
}
