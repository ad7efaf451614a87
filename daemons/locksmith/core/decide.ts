import type { Failure } from './failure.ts'
import type { Holding, Need, Outcome } from './holding.ts'
import { isSameStore, type StoreSettings } from './locksmith-flags.ts'
import type { WindowLook } from './window.ts'

/*
 * `decide` chooses locksmithd's next step from the known facts. The rules:
 *
 * 1. A lock held from before a restart is released when the machine is healthy again, and not before. If the machine
 *    fell back, the version is recorded first. Neither the window nor pending updates affect this.
 * 2. A machine that must wait, for its window or for anything else, holds no lock.
 * 3. A snapshot of the lock is valid for one decision. After taking the lock, the daemon reads everything again: the
 *    window may have closed, and the previous holder may have recorded that the version is bad.
 * 4. The update agent checks once more just before the restart, since the update may have been revoked or halted.
 * 5. The machine is drained before that check, and the lock is kept until what served before serves again. Both waits
 *    have a bound, so that a broken app holds up no update.
 * 6. No restart cuts off a job, a restore or a move. That wait has no bound, so by rule 2 it holds no lock.
 * 7. While the window is open, a machine that awaits its turn in a roll-out has the agent check often, so that the whole
 *    roll-out fits into one window. If it has an earlier update, it lets the roll-out's first machine restart first.
 *
 * The caller must run one step, discard the snapshot if that step took time or changed the lock, and call again.
 */

export type Strategy = 'reboot' | 'etcd-lock' | 'off'

/** `LockLook` is a snapshot of the reboot lock. */
export interface LockLook {
  /** Places that are left. */
  available: number
  isHolder: boolean
  /** The recorded failure of the pending version, if any. */
  failure: Failure | undefined
}

export interface Health {
  /** `trouble` says why the machine is not good yet; undefined when it is. */
  trouble: string | undefined
  /** System slot that runs: `a` or `b`. */
  slot: string
  /** The time since boot. */
  uptimeMs: number
  outcome: Outcome | undefined
  /** The proxy or services that served before the restart, and do not serve steadily yet. */
  missed?: string | undefined
}

export interface Facts {
  /** Monotonic time. */
  nowMs: number
  /** Wall-clock time. */
  wallMs: number
  strategy: Strategy
  /** The location of the lock to take. */
  store: StoreSettings
  /** ID of this boot. */
  boot: string
  need: Need | undefined
  holding: Holding | undefined
  /** Undefined when the machine may restart at any time. */
  window: WindowLook | undefined
  /** The number of terminals with a logged-in user. */
  logins: number
  /** `warnedAtMs` says when the users were warned; undefined if they were not. */
  warnedAtMs: number | undefined
  /** After a refused restart, the earliest time for the next request. */
  refusedUntilMs: number | undefined
  /** Undefined if the lock has yet to be read. */
  lock: LockLook | undefined
  /** Set if `holding` dates from an earlier boot. */
  health: Health | undefined
  /** `isNoted` says whether the version's fallback has been recorded. */
  isNoted: boolean
  /** The update agent has yet to check this restart. */
  isUnconfirmed?: boolean
  /** The machine has apps, and their drain is not over. */
  isUndrained?: boolean
  /** The jobs, restores and moves that a restart would cut off. */
  work?: readonly string[]
  /** The update agent expects its turn soon, or has an outcome to report. */
  awaitsTurn?: boolean
  /** When the daemon last had the agent check for that, in monotonic time. */
  checkedAtMs?: number | undefined
}

/** `Wait` pauses until the time has passed or the pending update changes. */
export interface Wait {
  do: 'wait'
  ms: number
  /** `isTrying` says whether to retry with backoff. `ms` is then the longest pause. */
  isTrying: boolean
  why: string
}

export type Step =
  | { do: 'end'; why: string }
  | Wait
  | { do: 'look'; need: Need }
  | { do: 'claim'; need: Need }
  | { do: 'free'; holding: Holding; why: string }
  | { do: 'note'; holding: Holding; version: string; reason: string; willRetry?: boolean }
  | { do: 'warn' }
  | { do: 'drain' }
  | { do: 'confirm' }
  | { do: 'check' }
  | { do: 'reboot'; need: Need }

/** The time between the warning to users and the restart. */
export const GRACE_MS = 5 * 60_000
const RETRY_MS = 5_000
/** The longest pause between two checks of the same thing. */
export const RETRY_MS_MAX = 5 * 60_000
/** The longest pause between health checks. It is short, because other machines wait for this one. */
const HEALTH_MS_MAX = 30_000
/** The longest pause while another machine has the lock, or an app has work. It delays each turn of an update. */
const TURN_MS_MAX = 60_000
/** After this uptime the lock is released, although a service has not come back. */
const SERVING_MS_MAX = 20 * 60_000
/** A drain ends this long before the window does, so that the restart still falls into it. */
const WINDOW_RESERVE_MS = 2 * 60_000
/** The time that the update agent gets to report a fallback. No report by then means that there was none. */
const OUTCOME_MS_MAX = 10 * 60_000
/** After this time, `locksmithctl reboot` has finished or was killed. */
const BY_HAND_MS_MAX = 10 * 60_000
/** Checks for a turn are spread over the window, and are at least a minute apart. */
const CHECKS_PER_WINDOW_MAX = 60
const CHECK_MS_MIN = 60_000
/** For this long after the window opens, the lock is left to the machine that others wait for. */
const HEAD_START_MS = 30_000

/** The time before another try: 5 s, doubled each time. */
export function backoff(tries: number, maxMs = RETRY_MS_MAX): number {
  return Math.min(maxMs, RETRY_MS * 2 ** Math.min(tries, 20))
}

/** The next step. */
export function decide(facts: Facts): Step {
  const { strategy, need, holding, store, lock } = facts
  if (holding !== undefined && holding.boot !== facts.boot) return afterRestart(facts, holding)
  if (holding?.isByHand === true && isYoung(holding, facts.wallMs))
    return tryAgain('locksmithctl is restarting this machine')
  const free = (why: string): Step | undefined => holding && { do: 'free', holding, why }
  if (strategy === 'off') return free('the strategy is off') ?? { do: 'end', why: 'the strategy is off' }
  if (need === undefined) {
    const why = 'no update waits for a restart'
    return free(why) ?? awaitTurn(facts) ?? { do: 'end', why }
  }
  const rest = (ms: number, why: string): Step => free(why) ?? wait(ms, why)
  if (holding?.store !== undefined && !isSameStore(holding.store, store))
    return { do: 'free', holding, why: 'the settings name another lock' }
  const closed = restOfWindow(facts)
  if (closed !== undefined) return rest(closed, opensAt(facts, closed))
  const headStartMs = restOfHeadStart(facts)
  if (headStartMs > 0) return rest(headStartMs, "the roll-out's first machine restarts first")
  const refusedMs = (facts.refusedUntilMs ?? 0) - facts.nowMs
  if (refusedMs > 0) return rest(refusedMs, 'the restart was refused')
  if (facts.work?.length) return rest(TURN_MS_MAX, `the restart waits for ${facts.work.join(', ')}`)
  if (strategy === 'reboot') return withPeople(facts, need)
  if (lock === undefined) return { do: 'look', need }
  if (lock.failure !== undefined) {
    const { version, machine, reason, willRetry } = lock.failure
    const cure = willRetry
      ? 'that machine tries it again first'
      : `"locksmithctl retry ${version}" lets it be tried again`
    return rest(
      RETRY_MS_MAX,
      `version ${version} was rolled back on ${machine}: ${reason.split('\n')[0]}; ${cure}`,
    )
  }
  const isTaken = lock.isHolder && holding?.need?.version === need.version && holding.need.slot === need.slot
  if (isTaken) return withPeople(facts, need)
  if (lock.isHolder || lock.available > 0) return { do: 'claim', need }
  return tryAgain('other machines have the reboot lock', TURN_MS_MAX)
}

/** Without a window nothing can be missed, and the agent's timer is soon enough. */
function awaitTurn(facts: Facts): Step | undefined {
  const { awaitsTurn, window, checkedAtMs, nowMs } = facts
  if (!awaitsTurn || window === undefined) return undefined
  const why = 'this machine awaits its turn in a roll-out'
  if (window.leftMs === undefined)
    return wait(window.opensInMs, `${why}; ${opensAt(facts, window.opensInMs)}`)
  const pauseMs = Math.max(window.lengthMs / CHECKS_PER_WINDOW_MAX, CHECK_MS_MIN)
  const leftMs = checkedAtMs === undefined ? 0 : checkedAtMs + pauseMs - nowMs
  return leftMs > 0 ? wait(leftMs, why) : { do: 'check' }
}

function restOfHeadStart({ awaitsTurn, window, strategy }: Facts): number {
  if (!awaitsTurn || strategy !== 'etcd-lock' || window?.leftMs === undefined) return 0
  return Math.min(HEAD_START_MS, window.lengthMs / 2) - (window.lengthMs - window.leftMs)
}

function opensAt({ wallMs }: Facts, inMs: number): string {
  return `the reboot window opens at ${new Date(wallMs + inMs).toString()}`
}

function wait(ms: number, why: string): Wait {
  // Cap the pause, because the wall clock may be set meanwhile.
  return { do: 'wait', ms: Math.min(ms, RETRY_MS_MAX), isTrying: false, why }
}

function tryAgain(why: string, ms = RETRY_MS_MAX): Wait {
  return { do: 'wait', ms, isTrying: true, why }
}

/** `afterRestart` decides the next step when `holding` dates from an earlier boot. */
function afterRestart({ health, isNoted }: Facts, holding: Holding): Step {
  if (health === undefined) throw new Error('health is required after a restart')
  const keep = (why: string): Step => tryAgain(`the reboot lock is kept: ${why}`, HEALTH_MS_MAX)
  if (health.trouble !== undefined) return keep(health.trouble)
  const verdict = judge(health, holding)
  if (verdict === 'open')
    return keep('the update agent has not said yet whether the new version was rolled back')
  if (verdict !== 'good' && !isNoted) return { do: 'note', holding, ...verdict }
  if (health.missed === undefined) return { do: 'free', holding, why: 'the machine is healthy again' }
  if (health.uptimeMs < SERVING_MS_MAX) return keep(`waiting for ${health.missed}`)
  return { do: 'free', holding, why: `the other machines wait no longer for ${health.missed}` }
}

/**
 * `judge` returns how the restart went, by the update agent's report. A machine that runs the intended slot needs no
 * report. On another slot it may have fallen back, or somebody chose that slot, or the update was being withdrawn when
 * the power failed.
 */
function judge(
  { outcome, slot, uptimeMs }: Health,
  { need, outcomeBefore }: Holding,
): 'good' | 'open' | { version: string; reason: string; willRetry?: boolean } {
  if (outcome !== undefined && outcome.at !== outcomeBefore) {
    if (outcome.isGood || outcome.version === '') return 'good'
    const { version, reason, willRetry } = outcome
    return { version, reason: reason || 'no reason is known', ...(willRetry && { willRetry }) }
  }
  const isThere = need === undefined || need.slot === '' || need.slot === slot
  return isThere || uptimeMs > OUTCOME_MS_MAX ? 'good' : 'open'
}

/**
 * `restOfWindow` returns how long the machine must wait for its window, or undefined if it may restart. The grace
 * period of logged-in users must fit into the rest of the window; if the whole window is too short, they get the full
 * period anyway. Users are not warned twice.
 */
function restOfWindow({ window, logins, warnedAtMs }: Facts): number | undefined {
  if (window === undefined || warnedAtMs !== undefined) return undefined
  const { leftMs, opensInMs, lengthMs } = window
  if (leftMs === undefined) return opensInMs
  const neededMs = logins > 0 && lengthMs > GRACE_MS ? GRACE_MS : 0
  return leftMs < neededMs ? opensInMs : undefined
}

function withPeople(
  { logins, warnedAtMs, nowMs, window, isUndrained, isUnconfirmed }: Facts,
  need: Need,
): Step {
  const hasTime = window === undefined || (window.leftMs ?? 0) > WINDOW_RESERVE_MS
  const last: Step = isUnconfirmed ? { do: 'confirm' } : { do: 'reboot', need }
  const restart: Step = isUndrained && hasTime ? { do: 'drain' } : last
  if (warnedAtMs === undefined) return logins === 0 ? restart : { do: 'warn' }
  const leftMs = warnedAtMs + GRACE_MS - nowMs
  return leftMs > 0 ? wait(leftMs, 'waiting five minutes for logged-in users') : restart
}

function isYoung({ at }: Holding, wallMs: number): boolean {
  const ageMs = wallMs - Date.parse(at)
  return ageMs >= 0 && ageMs < BY_HAND_MS_MAX
}
