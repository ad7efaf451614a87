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

export interface ReporterOptions {
  registry: Registry
  systemd: UnitManager
  clock: Clock
  log: Log
  machineId: string
  ttlMs: number
  held: () => ReadonlyMap<string, Held>
  /** `isPlaced` says whether a unit is placed here. If not, another machine may have written its heartbeat by now. */
  isPlaced: (name: string) => boolean
  /** Returns the units whose heartbeat in the registry names this machine. */
  heartbeats: () => string[]
  troubles: () => Troubles
  /**
   * `isOnline` says whether the store answers and the other callbacks have current data. Until then the reporter waits.
   */
  isOnline: () => boolean
  /**
   * Returns the ID under which the leader keeps this machine's states alive, or undefined while the machine must renew
   * them itself. A new ID means that the earlier states are lost (see #lib/fleet/registry/keeping.ts).
   * It is not used on v3.
   */
  keeping: () => string | undefined
}

/** The interval for polling systemd, in case it did not signal a change. */
const ASK_MS = 5_000
/** Changes that come together are published together. */
const GATHER_MS = 100
const RETRY_MS = 1_000
const REASON_CHARS_MAX = 400
/** Writes that are under way at once. */
const WRITES_MAX = 32
/**
 * A key that lives longer is renewed after 0.8 of its life, and not after half (docs/protocols/fleet.md,
 * "Heartbeats").
 */
const LONG_TTL_MS = 10_000
/** The interval for checking that kept states still exist. They are not renewed, so a deletion goes unnoticed. */
const CHECK_MS = 60 * 60_000

/** On v3 all keys share the lease of the machine's heartbeat. They are never renewed, only written again after a loss. */
const LEASED: Life = { seconds: 0, renewAt: Number.POSITIVE_INFINITY, keeping: 'lease' }

/** `renewalMs` returns the time from a write to its renewal: 0.8 of the TTL, or half of a short one. */
export function renewalMs(ttlMs: number): number {
  return ttlMs > LONG_TTL_MS ? ttlMs * 0.8 : ttlMs / 2
}

/**
 * `Published` records the state of a unit that was, or may have been, published. The reporter records it before the
 * write, because a write may succeed even though its response is lost.
 */
interface Published {
  readonly name: string
  readonly value: string
  /** `isWhole` says whether all of it was written. */
  isWhole: boolean
  /** `hasLegacy` says whether the legacy key may hold the state too. */
  hasLegacy: boolean
  hasHeartbeat: boolean
  renewAt: number
  /** The `keeping` of the `Life` at the time of the write. */
  keeping: string | undefined
}

/** `Life` holds the TTL and the renewal time for a write. */
interface Life {
  seconds: number
  renewAt: number
  keeping: string | undefined
}

/** `Reporter` publishes systemd's states of the agent's units. It writes changes at once, and else renews TTLs. */
export class Reporter {
  readonly #options: ReporterOptions
  readonly #wakeup = new Wakeup()
  readonly #published = new Map<string, Published>()
  /** `#askedAt` says when the reporter last read this machine's states from the registry. */
  #askedAt = Number.NEGATIVE_INFINITY

  constructor(options: ReporterOptions) {
    this.#options = options
  }

  /** Requests a report, because units have changed or the store has lost the published states. */
  wake(): void {
    this.#wakeup.request()
  }

  /**
   * Marks the published states as uncertain.
   *
   * @param isLost whether this machine's heartbeat had expired, so that others may have deleted its states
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
    // The agent keeps working during the call to systemd. The next report covers those later changes.
    const held = new Map(this.#options.held())
    const states = await this.#states(held)
    const now = clock.now()
    if (now - this.#askedAt >= CHECK_MS && this.#options.isOnline()) await this.#recall(now)
    const { keeping } = this.#life()
    // Kept heartbeats are not renewed, so check them: a machine that did not know yet that it had lost the unit may
    // have overwritten one.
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
   * Reads this machine's states from the registry. Kept states outlive the daemon that wrote them, so the next daemon
   * deletes the outdated ones and rewrites the missing ones.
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
        if (entry === undefined || entry.hash === '' || entry.runningHash === '') continue
        // A client takes the new hash with `active` to mean that the new text runs.
        const { runningHash: hash = entry.hash, restart, state: agentState } = entry
        states.set(name, { name, machineId, hash, load, active, sub, restart, agentState, reason })
      }
    }
    // A unit that could not be loaded or started counts as failed, unknown to systemd, so that clients stop waiting.
    for (const { name, hash, message } of this.#options.troubles().entries()) {
      const reason = message.slice(0, REASON_CHARS_MAX)
      const failure = { active: 'failed', sub: 'failed', agentState: '', reason } as const
      const state = states.get(name)
      if (state === undefined)
        states.set(name, { name, machineId, hash, load: 'error', restart: '', ...failure })
      else if (state.active === 'inactive') states.set(name, { ...state, ...failure })
      // A running unit keeps its state. The reason shows that the requested step failed.
      else states.set(name, { ...state, reason })
    }
    return states
  }

  /**
   * Whether a unit needs a heartbeat: the agent has launched it, and its state dates from after the launch. Global
   * units have none, because they have no single machine.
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
    // A unit passes several states as it starts, and a kept heartbeat is good for them all. `report` notices a lost one.
    const beatsOn =
      before?.isWhole === true &&
      before.hasHeartbeat &&
      before.renewAt > 0 &&
      life.keeping !== undefined &&
      life.keeping === before.keeping &&
      this.#beats(state)
    const published: Published = {
      name,
      value: encodeState(state),
      isWhole: false,
      hasLegacy: before?.hasLegacy === true || life.keeping === undefined,
      hasHeartbeat: before?.hasHeartbeat ?? false,
      renewAt: beatsOn ? before.renewAt : life.renewAt,
      keeping: life.keeping,
    }
    this.#published.set(name, published)
    await this.#write(state, life)
    if (!beatsOn) await this.#heartbeat(published, state, life)
    published.isWhole = true
  }

  async #renew(published: Published, state: UnitState): Promise<void> {
    const { registry, machineId } = this.#options
    const { name, value, keeping } = published
    const mayBeLost = published.renewAt === 0
    const life = this.#life()
    // Set before the write, because `forget` may report meanwhile that the store has lost the state.
    published.renewAt = life.renewAt
    published.keeping = life.keeping
    try {
      const isAlone = life.keeping !== undefined
      // A kept state has no legacy key to renew.
      const isThere =
        life === LEASED
          ? !mayBeLost
          : (isAlone || keeping === undefined) &&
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

  async #write(state: UnitState, life: Life): Promise<void> {
    const { registry } = this.#options
    if (life === LEASED) await registry.setLeasedState(state)
    else if (life.keeping === undefined) await registry.setState(state, life.seconds)
    else await registry.setKeptState(state)
  }

  /** Updates a unit's heartbeat. `hasHeartbeat` tracks the writes, since the agent may drop the unit meanwhile. */
  async #heartbeat(published: Published, state: UnitState, life: Life): Promise<void> {
    const { registry, machineId } = this.#options
    const { name } = published
    if (!this.#beats(state)) {
      if (published.hasHeartbeat) await registry.clearHeartbeat(name, machineId)
      published.hasHeartbeat = false
      return
    }
    if (life === LEASED) {
      published.hasHeartbeat = true
      return await registry.setLeasedHeartbeat(name, machineId)
    }
    const key = registry.keys.jobKey(name, 'job-state')
    if (published.hasHeartbeat && (await registry.prolong(key, machineId, life.seconds))) return
    published.hasHeartbeat = true
    await registry.setHeartbeat(name, machineId, life.seconds)
  }

  /** Returns the TTL and the renewal time for a write made now. */
  #life(): Life {
    const { registry, clock, ttlMs } = this.#options
    if (registry.isV3) return LEASED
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

/** `foundOf` returns the record for a state left by an earlier daemon. That state is rewritten or deleted. */
function foundOf(name: string, value: string | undefined): Published {
  const rest = { isWhole: false, hasHeartbeat: false, renewAt: 0, keeping: undefined }
  return { name, value: value ?? '', hasLegacy: value !== undefined, ...rest }
}

function seconds(ms: number): number {
  return Math.max(1, Math.round(ms / 1000))
}

/** `allOf` runs all tasks, a few at a time, and then rejects with the first failure, if any. */
async function allOf(work: readonly (() => Promise<void>)[]): Promise<void> {
  let next = 0
  const failures: unknown[] = []
  const worker = async (): Promise<void> => {
    while (next < work.length) await work[next++]!().catch((error: unknown) => void failures.push(error))
  }
  await Promise.all(Array.from({ length: Math.min(WRITES_MAX, work.length) }, worker))
  if (failures.length > 0) throw failures[0]
}
