import type { Offer } from '../../../update-engine/agent/offer.ts'
import type { Asked, FleetEvent } from '../../../update-engine/server/rollout/fleet.ts'
import type { Actor, Storm } from './storm.ts'

const HOUR = 3_600_000
/** The longest soak of the storm's rules, the time after which a download is given up, and two rounds of checks. */
const STILL_MS = (2 + 6 + 2) * HOUR
/** An update may wait for its restart for a day before the roll-out has to speak. */
const WAITING_MS = STILL_MS + 24 * HOUR

/** The promises that a storm checks. A planted mistake names the one that it breaks. */
export const PROMISES = {
  revoked: 'a machine restarted into a version that it had heard to be revoked',
  halted: 'a machine restarted into a version that it had heard to be halted',
  blamed: 'outside trouble halted a good version',
  still: 'a roll-out stood still without saying so',
  untrue: 'a stall blamed machines that are all heard',
  twice: 'a stall was told twice',
  heldUp: 'an absent server held up a restart',
  unreached: 'a good version did not reach all that may take it',
  unfinished: 'a roll-out that reached all is not done',
  stopped: 'a stopped or revoked version was offered',
  dropped: 'a waiting update was withdrawn, though nothing was decided',
  left: 'a version that a person had left was offered or installed',
  back: 'a group was not taken back',
} as const

/** `StormJudge` checks the promises against what the machines did and heard, not against the server's counters. */
export class StormJudge {
  readonly broken = new Map<keyof typeof PROMISES, string>()
  readonly #storm: Storm
  /** The last progress, or the last moment at which the server could not be expected to make any. */
  #movedAt = 0
  #disturbedAt = 0
  #waitedAt = 0
  #tickedAt = 0
  #toldCause: string | undefined
  /** Versions whose roll-out was past its first stage, and not stopped, at its last event. */
  readonly #tested = new Set<string>()

  constructor(storm: Storm) {
    this.#storm = storm
  }

  break(promise: keyof typeof PROMISES, detail: string): void {
    const at = new Date(this.#storm.now).toISOString()
    if (!this.broken.has(promise)) this.broken.set(promise, `${PROMISES[promise]}: ${detail} at ${at}`)
  }

  moved(): void {
    this.#movedAt = this.#storm.now
  }

  /** The server started, or its clock stepped. */
  disturbed(): void {
    this.#disturbedAt = this.#movedAt = this.#storm.now
  }

  heard({ kind, text, version, machine }: FleetEvent): void {
    const { rollout } = this.#storm.server
    if (rollout?.isBack) this.#tested.clear()
    else if (rollout?.state === 'paused' || rollout?.state === 'halted') this.#tested.delete(rollout.version)
    else if (rollout !== undefined && rollout.stage > 0) this.#tested.add(rollout.version)
    if (kind === 'stalled' && this.#toldCause === rollout!.stall!.cause) this.break('twice', text)
    if (kind === 'stalled' && rollout!.stall!.cause === 'no-machines' && this.#isAllHeard())
      this.break('untrue', text)
    if (kind === 'stalled') this.#toldCause = rollout!.stall!.cause
    else if (['moving', 'began', 'paused', 'halted', 'done'].includes(kind)) this.#toldCause = undefined
    if (machine === undefined && kind !== 'moving' && kind !== 'stalled') this.moved()
    if (kind === 'halted' && rollout!.isSelfHalted && this.#storm.isGood(version!)) this.#judgeHalt(text)
  }

  #isAllHeard(): boolean {
    const { actors, now, server } = this.#storm
    const isHeard = ({ machine, reachedAt }: Actor) =>
      now - reachedAt < HOUR && server.fleet.machines.has(machine.id)
    return actors.every(isHeard)
  }

  /**
   * A machine that installs a version and is never heard again looks like one that the version has killed. That alone
   * may halt a good version, and only if the server was there to listen.
   */
  #judgeHalt(text: string): void {
    const { server, actors, now } = this.#storm
    for (const { id, state, grant } of server.fleet.machines.values()) {
      if (grant?.rollout !== server.rollout!.version) continue
      if (state === 'failed') this.break('blamed', text)
      const own = actors.filter(({ machine }) => machine.id === id)
      if (state === 'silent' && own.some(({ reachedAt }) => now - reachedAt < HOUR))
        this.break('blamed', text)
    }
    const isNew = this.#storm.news.some(({ kind, at }) => kind === 'silent' && at === now)
    if (isNew && now - this.#disturbedAt < HOUR) this.break('blamed', text)
  }

  answered({ machine, left }: Actor, asked: Asked, answer: Offer): void {
    const rollout = this.#storm.server.rollout
    if (rollout === undefined) return
    const { version, state } = rollout
    const isStopped = state === 'paused' || state === 'halted' || this.#storm.isKnownRevoked(version)
    if ('version' in answer && answer.version !== version) {
      const isByHand = state === 'paused' || (state === 'halted' && !rollout.isSelfHalted)
      const offer = `${answer.version} to ${machine.name}`
      if (isByHand || !this.#tested.has(answer.version) || this.#storm.isKnownRevoked(answer.version))
        this.break('stopped', offer)
      if (left.has(answer.version) && !machine.isOld) this.break('left', offer)
      if (!isStopped && asked.waiting === version) this.break('dropped', offer)
    } else if ('version' in answer) {
      if (isStopped) this.break('stopped', `${version} to ${machine.name}`)
      if (left.has(version) && !machine.isOld) this.break('left', `${version} to ${machine.name}`)
    } else if (!isStopped && asked.waiting === version && machine.pin === undefined)
      this.break('dropped', `${machine.name} heard "${answer.reason}"`)
  }

  restarts({ machine, heardRevoked, heardNo }: Actor): void {
    const { waiting, isOld, name, memory } = machine
    if (waiting === undefined || isOld) return
    if (heardRevoked.has(waiting)) this.break('revoked', `${name} into ${waiting}`)
    if (heardNo === waiting && memory.installed!.wish !== 'version')
      this.break('halted', `${name} into ${waiting}`)
  }

  tick(): void {
    const { server, actors, now } = this.#storm
    const { rollout } = server
    const passedMs = now - this.#tickedAt
    this.#tickedAt = now
    if (rollout?.state !== 'running') return
    // The time of a stall that was told does not count, but its end is not progress.
    if (rollout.stall !== undefined) {
      this.#movedAt = Math.min(now, this.#movedAt + passedMs)
      this.#waitedAt = Math.min(now, this.#waitedAt + passedMs)
      return
    }
    const isWaiting = actors.some(({ machine }) => machine.waiting !== undefined)
    if (isWaiting) this.#waitedAt = now
    const isStill =
      now - Math.max(this.#movedAt, this.#waitedAt) > STILL_MS || now - this.#movedAt > WAITING_MS
    if (isStill) this.break('still', `${rollout.version} in stage ${rollout.stage + 1}`)
  }
}
