import type { Failure } from './failure.ts'
import type { Holding, Need, Outcome } from './holding.ts'
import { isSameStore, type StoreSettings } from './locksmith-flags.ts'
import type { WindowLook } from './window.ts'

/*
 * What locksmithd does next, from what it knows. The rules:
 *
 * 1. What is held from before a restart is given back when the machine is good again, and not before; if it fell back,
 *    the version is noted first. Neither window nor updates have a say in that.
 * 2. Who must wait, for his window or for anything else, holds nothing.
 * 3. A look at the lock is good for one decision. After the lock was got all is looked at again: the window may have
 *    closed meanwhile, and whoever had the lock before may have noted that the version is bad.
 *
 * What the host owes: it does one step, forgets the look at the lock if that step took time or changed it, and asks again.
 */

/** When machines restart. */
export type Strategy = 'reboot' | 'etcd-lock' | 'off'

/** `LockLook` is what a look at the reboot lock gave. */
export interface LockLook {
  /** Places that are left. */
  available: number
  isHolder: boolean
  /** What is noted of the version that waits. */
  failure: Failure | undefined
}

/** `Health` says how the machine is after a restart. */
export interface Health {
  /** Why it is not good yet; undefined when it is. */
  trouble: string | undefined
  /** System slot that runs: `a` or `b`. */
  slot: string
  /** Since the machine started. */
  uptimeMs: number
  outcome: Outcome | undefined
}

/** Everything that counts. */
export interface Facts {
  /** Goes on evenly. */
  nowMs: number
  /** On the wall. */
  wallMs: number
  strategy: Strategy
  /** Where the lock is that is to be taken. */
  store: StoreSettings
  /** ID of this boot. */
  boot: string
  need: Need | undefined
  holding: Holding | undefined
  /** Undefined when the machine may restart at any time. */
  window: WindowLook | undefined
  /** Terminals of people. */
  logins: number
  /** When they were told; undefined when they were not. */
  warnedAtMs: number | undefined
  /** A restart was refused, and is not asked for before. */
  refusedUntilMs: number | undefined
  /** Undefined when it is to be looked at. */
  lock: LockLook | undefined
  /** Known when something is held from before a restart. */
  health: Health | undefined
  /** That the version fell back has been noted. */
  isNoted: boolean
}

/** Time has to pass, or what waits for a restart to change. */
export interface Wait {
  do: 'wait'
  ms: number
  /** It is looked often at first, and then ever less: `ms` is the longest time in between. */
  isTrying: boolean
  why: string
}

/** `Step` is what is done next. */
export type Step =
  | { do: 'end'; why: string }
  | Wait
  | { do: 'look'; need: Need }
  | { do: 'claim'; need: Need }
  | { do: 'free'; holding: Holding; why: string }
  | { do: 'note'; holding: Holding; version: string; reason: string }
  | { do: 'warn' }
  | { do: 'reboot'; need: Need }

/** Between being told and the restart. */
export const GRACE_MS = 5 * 60_000
const RETRY_MS = 5_000
/** Between two looks at the same thing. */
export const RETRY_MS_MAX = 5 * 60_000
/** Others wait for a machine that is on its way up. */
const HEALTH_MS_MAX = 30_000
/** The update agent may take so long to say that a version fell back; when it says nothing, none did. */
const OUTCOME_MS_MAX = 10 * 60_000
/** `locksmithctl reboot` is through by then, or was killed. */
const BY_HAND_MS_MAX = 10 * 60_000

/** The time before another try: 5 s, doubled each time. */
export function backoff(tries: number, maxMs = RETRY_MS_MAX): number {
  return Math.min(maxMs, RETRY_MS * 2 ** Math.min(tries, 20))
}

/** The next step. */
export function decide(facts: Facts): Step {
  const { strategy, need, holding, store, lock } = facts
  if (holding !== undefined && holding.boot !== facts.boot) return afterRestart(facts, holding)
  if (holding?.isByHand === true && isYoung(holding, facts.wallMs))
    return tryAgain('somebody restarts this machine by locksmithctl')
  const free = (why: string): Step | undefined => holding && { do: 'free', holding, why }
  if (strategy === 'off') return free('the strategy is off') ?? { do: 'end', why: 'the strategy is off' }
  if (need === undefined) {
    const why = 'no update waits for a restart'
    return free(why) ?? { do: 'end', why }
  }
  const rest = (ms: number, why: string): Step => free(why) ?? wait(ms, why)
  if (holding?.store !== undefined && !isSameStore(holding.store, store))
    return { do: 'free', holding, why: 'the settings name another lock' }
  const closed = restOfWindow(facts)
  if (closed !== undefined)
    return rest(closed, `the reboot window opens at ${new Date(facts.wallMs + closed).toString()}`)
  const refusedMs = (facts.refusedUntilMs ?? 0) - facts.nowMs
  if (refusedMs > 0) return rest(refusedMs, 'the restart was refused')
  if (strategy === 'reboot') return withPeople(facts, need)
  if (lock === undefined) return { do: 'look', need }
  if (lock.failure !== undefined) {
    const { version, machine, reason } = lock.failure
    const cure = `"locksmithctl retry ${version}" lets it be tried again`
    return rest(RETRY_MS_MAX, `version ${version} fell back on ${machine}: ${reason}; ${cure}`)
  }
  const isTaken = lock.isHolder && holding?.need?.version === need.version && holding.need.slot === need.slot
  if (isTaken) return withPeople(facts, need)
  if (lock.isHolder || lock.available > 0) return { do: 'claim', need }
  return tryAgain('other machines have the reboot lock')
}

function wait(ms: number, why: string): Wait {
  // The clock on the wall may be set meanwhile.
  return { do: 'wait', ms: Math.min(ms, RETRY_MS_MAX), isTrying: false, why }
}

function tryAgain(why: string, ms = RETRY_MS_MAX): Wait {
  return { do: 'wait', ms, isTrying: true, why }
}

/** Something is held from before a restart. */
function afterRestart({ health, isNoted }: Facts, holding: Holding): Step {
  if (health === undefined) throw new Error('how the machine is has to be known')
  const keep = (why: string): Step => tryAgain(`the reboot lock is kept: ${why}`, HEALTH_MS_MAX)
  if (health.trouble !== undefined) return keep(health.trouble)
  const verdict = judge(health, holding)
  if (verdict === 'open') return keep('the update agent has not said yet whether the new version fell back')
  if (verdict === 'good' || isNoted) return { do: 'free', holding, why: 'the machine is good again' }
  return { do: 'note', holding, ...verdict }
}

/**
 * `judge` says how the restart went, as the update agent says. A machine that runs what it was to run needs no word of it. One
 * that does not may have fallen back; or somebody chose the other slot, or the update was taken back when the power went.
 */
function judge(
  { outcome, slot, uptimeMs }: Health,
  { need, outcomeBefore }: Holding,
): 'good' | 'open' | { version: string; reason: string } {
  if (outcome !== undefined && outcome.at !== outcomeBefore) {
    if (outcome.isGood || outcome.version === '') return 'good'
    return { version: outcome.version, reason: outcome.reason || 'no reason is known' }
  }
  const isThere = need === undefined || need.slot === '' || need.slot === slot
  return isThere || uptimeMs > OUTCOME_MS_MAX ? 'good' : 'open'
}

/**
 * `restOfWindow` says how long the machine has to wait for its window; undefined when it may restart. People who are logged in
 * need their time within the window, or all of it when the window is shorter than that; who was told is not told twice.
 */
function restOfWindow({ window, logins, warnedAtMs }: Facts): number | undefined {
  if (window === undefined || warnedAtMs !== undefined) return undefined
  const { leftMs, opensInMs, lengthMs } = window
  if (leftMs === undefined) return opensInMs
  const neededMs = logins > 0 && lengthMs > GRACE_MS ? GRACE_MS : 0
  return leftMs < neededMs ? opensInMs : undefined
}

function withPeople({ logins, warnedAtMs, nowMs }: Facts, need: Need): Step {
  if (warnedAtMs === undefined) return logins === 0 ? { do: 'reboot', need } : { do: 'warn' }
  const leftMs = warnedAtMs + GRACE_MS - nowMs
  return leftMs > 0 ? wait(leftMs, 'people are logged in and have five minutes') : { do: 'reboot', need }
}

function isYoung({ at }: Holding, wallMs: number): boolean {
  const ageMs = wallMs - Date.parse(at)
  return ageMs >= 0 && ageMs < BY_HAND_MS_MAX
}
