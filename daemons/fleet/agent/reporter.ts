import type { UnitState } from '#lib/fleet/model.ts'
import { encodeState } from '#lib/fleet/registry/codec.ts'
import { KEPT_SECONDS } from '#lib/fleet/registry/keeping.ts'
import type { Registry } from '#lib/fleet/registry/registry.ts'
import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'
import { reason } from '../registry/mirror.ts'
import type { UnitManager } from '../systemd/manager.ts'
import { Wakeup } from '../wakeup.ts'
import type { Held } from './steps.ts'
import type { Troubles } from './troubles.ts'

/** `ReporterOptions` is what a reporter needs. */
export interface ReporterOptions {
  registry: Registry
  systemd: UnitManager
  clock: Clock
  log: Log
  machineId: string
  ttlMs: number
  held: () => ReadonlyMap<string, Held>
  /** Whether a unit is placed here: of one that is not, others may say by now that they have launched it. */
  isPlaced: (name: string) => boolean
  /** Units of which the registry says that this machine has launched them. */
  heartbeats: () => string[]
  troubles: () => Troubles
  /** Whether the store answers, and all that is asked for here is known; while that is not so, nothing is tried. */
  isOnline: () => boolean
  /**
   * By what the leader keeps alive what this machine says; undefined while the machine has to do it. When it is another
   * one, what was said before is lost (see #lib/fleet/registry/keeping.ts).
   */
  keeping: () => string | undefined
}

/** systemd tells when something changed; it is asked as well, in case it did not. */
const ASK_MS = 5_000
/** Changes that come together are told together. */
const GATHER_MS = 100
const RETRY_MS = 1_000
/** Of a reason that is told with a state. */
const REASON_CHARS_MAX = 400
/** Writes that are under way at once. */
const WRITES_MAX = 32
/**
 * A key that lives longer is renewed after 0.8 of its life, and not after half (docs/protocols/fleet.md, "Signs of
 * life").
 */
const LONG_TTL_MS = 10_000
/** What is kept is not renewed, and so not seen to be gone when somebody has deleted it: it is looked for so often. */
const LOOK_MS = 60 * 60_000

/** `renewalMs` says how long after a write the key is given new time: 0.8 of its life, or half of a short one. */
export function renewalMs(ttlMs: number): number {
  return ttlMs > LONG_TTL_MS ? ttlMs * 0.8 : ttlMs / 2
}

/**
 * `Published` is what was published of a unit, or may have been: it is noted before it is written, as a write whose answer is
 * lost may have been done all the same.
 */
interface Published {
  readonly name: string
  readonly value: string
  /** Whether all of it was written. */
  isWhole: boolean
  /** Whether the place of old may have it, too. */
  hasLegacy: boolean
  hasHeartbeat: boolean
  renewAt: number
  /** By what it was kept when it was written. */
  keeping: string | undefined
}

/** `Life` says how long something that is written now lives. */
interface Life {
  seconds: number
  renewAt: number
  keeping: string | undefined
}

/** Publishes what systemd has of the units that the agent holds: each change at once, and else only new life. */
export class Reporter {
  readonly #options: ReporterOptions
  readonly #wakeup = new Wakeup()
  readonly #published = new Map<string, Published>()
  /** When the registry was last asked what it has of this machine. */
  #askedAt = Number.NEGATIVE_INFINITY

  constructor(options: ReporterOptions) {
    this.#options = options
  }

  /** Units have changed, or the store has lost what was published. */
  wake(): void {
    this.#wakeup.request()
  }

  /**
   * Takes what was published for unsure.
   *
   * @param isLost whether the sign of life of this machine had ended, and others may have taken away what it has said
   */
  forget(isLost: boolean): void {
    this.#askedAt = Number.NEGATIVE_INFINITY
    for (const entry of this.#published.values()) if (isLost || entry.keeping === undefined) entry.renewAt = 0
    this.#wakeup.request()
  }

  /** Runs until the signal ends it. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, systemd } = this.#options
    const forget = systemd.onChange(() => this.#wakeup.request())
    while (!signal.aborted) {
      let pauseMs = RETRY_MS
      try {
        if (this.#options.isOnline()) {
          await this.report()
          pauseMs = this.#nextMs()
        }
      } catch (error) {
        log.debug(`states were not published: ${reason(error)}`)
      }
      await this.#wakeup.wait(clock, pauseMs, signal)
      await clock.sleep(GATHER_MS, signal)
    }
    forget()
  }

  /** Publishes what is new and renews what is due. Rejects when a write failed; the others are done. */
  async report(): Promise<void> {
    const { clock } = this.#options
    // The agent goes on while systemd is asked. What it did since then is not in the answer: it is told the next time.
    const held = new Map(this.#options.held())
    const states = await this.#states(held)
    const now = clock.now()
    if (now - this.#askedAt >= LOOK_MS && this.#options.isOnline()) await this.#recall(now)
    const keeping = this.#options.keeping()
    // What is kept is not renewed: a machine that did not know yet that it lost the unit may have written over it.
    const said = keeping === undefined ? undefined : new Set(this.#options.heartbeats())
    const work: (() => Promise<void>)[] = []
    for (const published of this.#published.values()) {
      if (!states.has(published.name)) work.push(() => this.#takeBack(published))
    }
    for (const state of states.values()) {
      const published = this.#published.get(state.name)
      if (!published?.isWhole || published.value !== encodeState(state)) work.push(() => this.#publish(state))
      else if (
        published.renewAt <= now ||
        published.keeping !== keeping ||
        published.hasHeartbeat !== this.#beats(state) ||
        (said?.has(state.name) === false && this.#beats(state))
      )
        work.push(() => this.#renew(published, state))
    }
    await allOf(work)
  }

  /**
   * Reads what the registry has of this machine. What is kept does not end with the daemon that said it: the next one
   * takes back what is not so any more, and says again what is missing.
   */
  async #recall(now: number): Promise<void> {
    const { registry, machineId } = this.#options
    const said = await registry.statesSaidBy(machineId)
    const heartbeats = new Set(this.#options.heartbeats())
    for (const published of this.#published.values())
      if (said.get(published.name) !== published.value) published.isWhole = false
    for (const name of new Set([...said.keys(), ...heartbeats])) {
      const published = this.#published.get(name)
      if (published === undefined) this.#published.set(name, foundOf(name, said.get(name)))
      if (heartbeats.has(name)) this.#published.get(name)!.hasHeartbeat = true
    }
    this.#askedAt = now
  }

  /** Time until something is to be renewed, or systemd to be asked. */
  #nextMs(): number {
    const now = this.#options.clock.now()
    let ms = ASK_MS
    for (const { renewAt } of this.#published.values()) ms = Math.min(ms, renewAt - now)
    return Math.max(ms, GATHER_MS)
  }

  async #states(held: ReadonlyMap<string, Held>): Promise<Map<string, UnitState>> {
    const { systemd, machineId } = this.#options
    const states = new Map<string, UnitState>()
    if (held.size > 0) {
      for (const { name, load, active, sub, problem: reason = '' } of await systemd.statuses([
        ...held.keys(),
      ])) {
        const entry = held.get(name)
        if (entry === undefined || entry.hash === '') continue
        const { hash, restart, state: agentState } = entry
        states.set(name, { name, machineId, hash, load, active, sub, restart, agentState, reason })
      }
    }
    // What could not be loaded or started has failed, though systemd does not know it: it is not to be waited for.
    for (const { name, hash, message } of this.#options.troubles().entries()) {
      const reason = message.slice(0, REASON_CHARS_MAX)
      const failure = { active: 'failed', sub: 'failed', agentState: '', reason } as const
      const state = states.get(name)
      if (state === undefined)
        states.set(name, { name, machineId, hash, load: 'error', restart: '', ...failure })
      else if (state.active === 'inactive') states.set(name, { ...state, ...failure })
      // What runs goes on, and has not done what was asked of it.
      else states.set(name, { ...state, reason })
    }
    return states
  }

  /**
   * Whether the agent says of a unit that it has launched it, and the state to go with that is from after it. Global units
   * have no one machine to say so.
   */
  #beats({ name, agentState }: UnitState): boolean {
    const held = this.#options.held().get(name)
    const isLaunched = held?.state === 'launched' && agentState !== 'loaded'
    return isLaunched && !held.isGlobal && this.#options.isPlaced(name)
  }

  async #publish(state: UnitState): Promise<void> {
    const { name } = state
    const before = this.#published.get(name)
    const life = this.#life()
    const published: Published = {
      name,
      value: encodeState(state),
      isWhole: false,
      hasLegacy: before?.hasLegacy === true || life.keeping === undefined,
      hasHeartbeat: before?.hasHeartbeat ?? false,
      renewAt: life.renewAt,
      keeping: life.keeping,
    }
    this.#published.set(name, published)
    await this.#write(state, life)
    await this.#heartbeat(published, state, life)
    published.isWhole = true
  }

  async #renew(published: Published, state: UnitState): Promise<void> {
    const { registry, machineId } = this.#options
    const { name, value, keeping } = published
    const life = this.#life()
    // Before it is written: it may be told meanwhile that the store has lost it.
    published.renewAt = life.renewAt
    published.keeping = life.keeping
    try {
      const isAlone = life.keeping !== undefined
      // What was kept has no second place that could be renewed.
      const isThere =
        (isAlone || keeping === undefined) &&
        (await registry.prolong(registry.keys.state(name, machineId), value, life.seconds))
      if (!isThere) await this.#write(state, life)
      else if (!isAlone) await registry.prolong(registry.keys.legacyState(name), value, life.seconds)
      published.hasLegacy ||= !isAlone
      await this.#heartbeat(published, state, life)
    } catch (error) {
      published.renewAt = 0
      throw error
    }
  }

  async #write(state: UnitState, { seconds, keeping }: Life): Promise<void> {
    const { registry } = this.#options
    if (keeping === undefined) await registry.setState(state, seconds)
    else await registry.setKeptState(state)
  }

  /** The agent may let go of the unit meanwhile: what counts is what was written. */
  async #heartbeat(published: Published, state: UnitState, life: Life): Promise<void> {
    const { registry, machineId } = this.#options
    const { name } = published
    if (!this.#beats(state)) {
      if (published.hasHeartbeat) await registry.clearHeartbeat(name, machineId)
      published.hasHeartbeat = false
      return
    }
    const key = registry.keys.jobKey(name, 'job-state')
    if (published.hasHeartbeat && (await registry.prolong(key, machineId, life.seconds))) return
    published.hasHeartbeat = true
    await registry.setHeartbeat(name, machineId, life.seconds)
  }

  /** Of what is written now. */
  #life(): Life {
    const { clock, ttlMs } = this.#options
    const keeping = this.#options.keeping()
    const lifeMs = keeping === undefined ? ttlMs : KEPT_SECONDS * 1000
    return { seconds: seconds(lifeMs), renewAt: clock.now() + renewalMs(lifeMs), keeping }
  }

  async #takeBack({ name, value, hasLegacy, hasHeartbeat }: Published): Promise<void> {
    const { registry, machineId } = this.#options
    await registry.clearState(name, machineId, hasLegacy ? value : '')
    if (hasHeartbeat) await registry.clearHeartbeat(name, machineId)
    this.#published.delete(name)
  }
}

/** `foundOf` gives what an earlier daemon has left: it is written anew as a whole, or taken back. */
function foundOf(name: string, value: string | undefined): Published {
  const rest = { isWhole: false, hasHeartbeat: false, renewAt: 0, keeping: undefined }
  return { name, value: value ?? '', hasLegacy: value !== undefined, ...rest }
}

function seconds(ms: number): number {
  return Math.max(1, Math.round(ms / 1000))
}

/** Does all of it, a few at a time; rejects at the end with the first failure. */
async function allOf(work: readonly (() => Promise<void>)[]): Promise<void> {
  let next = 0
  const failures: unknown[] = []
  const worker = async (): Promise<void> => {
    while (next < work.length) await work[next++]!().catch((error: unknown) => void failures.push(error))
  }
  await Promise.all(Array.from({ length: Math.min(WRITES_MAX, work.length) }, worker))
  if (failures.length > 0) throw failures[0]
}
