import { classOf } from '../../release/failure.ts'
import type { MachineState, Reason, ReasonCode } from '../api.ts'
import { type Heard, installed, type MachineEvent, type Report } from './life.ts'
import { type Grant, hasReached, type Machine, type Rollout, UNDER_WAY } from './model.ts'
import { productOfGroup } from './product.ts'

// Changes to a machine that come from the server's side: an answer, another version, a corrected clock.

/** These reasons are temporary, so a machine that had its turn keeps it. */
const TEMPORARY: ReadonlySet<ReasonCode> = new Set([
  'paused',
  'halted',
  'unavailable',
  'window',
  'period-limit',
  'concurrent-limit',
])

/** The machine after it was told why it gets no offer. */
export function withReason(
  machine: Machine,
  reason: Reason,
  rollout: Rollout | undefined,
  waiting?: string,
): Machine {
  const { state, grant } = machine
  if (machine.sharedAt !== undefined) return machine
  // A machine may already have the version even though the roll-out is paused.
  const hasIt = rollout === undefined || hasReached(machine.version, rollout)
  // An installed version is started unless the machine says that it has withdrawn it.
  if (state === 'installed') {
    const obsolete = { code: 'current', text: `version ${grant?.version} is no longer offered` } as const
    return withWaiting({ ...machine, reason: hasIt ? obsolete : reason }, waiting)
  }
  if (hasIt) {
    const isGood = state === 'current' && grant?.rollout === rollout?.version
    return withState(machine, 'current', undefined, isGood ? grant : undefined)
  }
  // A failed machine keeps its failure reason.
  if (state === 'failed') return machine
  const keepsTurn = grant?.rollout === rollout.version && TEMPORARY.has(reason.code)
  return withState(machine, 'waiting', reason, keepsTurn ? grant : undefined)
}

/** Returns the same object if nothing changes, as after most checks, so that the fleet has nothing to store. */
function withState(machine: Machine, state: MachineState, reason?: Reason, grant?: Grant): Machine {
  const isSameReason = machine.reason?.code === reason?.code && machine.reason?.text === reason?.text
  if (isSameReason && machine.state === state && machine.grant === grant) return machine
  return { ...machine, state, reason, grant }
}

/** The machine after it was offered a version in the roll-out of `rollout`. */
export function withOffer(
  before: Machine,
  { offer: version, isBack }: { offer: string; isBack?: boolean },
  rollout: string,
  { told, now }: Omit<Report, 'news'>,
): Heard {
  const news: MachineEvent[] = []
  if (before.sharedAt !== undefined) return { machine: before, news }
  let machine = before
  let grant = before.grant
  if (grant?.version !== version || !UNDER_WAY.has(before.state)) {
    grant = isBack ? { version, rollout, at: now, isBack } : { version, rollout, at: now }
    machine = { ...before, state: 'offered', reason: undefined, grant }
    news.push({ kind: 'offered', text: `was offered ${version}`, version })
  } else if (grant.rollout !== rollout || (before.state === 'installed' && before.reason !== undefined))
    machine = { ...before, reason: undefined, grant: { ...grant, rollout } }
  if (told.waiting !== version) return { machine, news }
  // The report of the installation was lost, or a person installed the version.
  if (machine.state !== 'installed') machine = installed(machine, { told, now, news })
  return { machine: withWaiting(machine, version), news }
}

/** Notes that the machine has named the version of its offer as waiting. */
function withWaiting(machine: Machine, waiting: string | undefined): Machine {
  const { grant } = machine
  if (grant === undefined || grant.isNamed || grant.version !== waiting) return machine
  return { ...machine, grant: { ...grant, isNamed: true } }
}

/** The machine after its group got another version. */
export function reconsidered(machine: Machine, rollout: Rollout): Machine {
  const { grant, state } = machine
  // A machine that is updating to another version is reconsidered at its next request.
  if (UNDER_WAY.has(state) || state === 'silent' || machine.sharedAt !== undefined) return machine
  if (grant?.rollout === rollout.version && state !== 'waiting') return machine
  const next = hasReached(machine.version, rollout) ? 'current' : 'waiting'
  if (state === next && grant === undefined) return machine
  return { ...machine, state: next, reason: undefined, grant: undefined }
}

/** The machine with another chance for `version`. Its update to any other version goes on. */
export function forgiven(machine: Machine, version: string): Machine {
  const { state, grant } = machine
  if (state === 'silent' && grant?.rollout === version)
    return { ...machine, state: 'waiting', grant: { ...grant, isVoid: true } }
  const isOnTheWay = state === 'failed' && grant?.rollout === version
  if (!machine.failed.includes(version) && !isOnTheWay) return machine
  const failed = machine.failed.filter(one => one !== version && !(isOnTheWay && one === grant.version))
  if (state !== 'failed') return { ...machine, failed }
  return { ...machine, failed, state: 'waiting', reason: undefined, grant: undefined }
}

/**
 * Earlier servers stored trouble, and a restart after a reset, as failures of the version. Such a machine gets its
 * turn back; if the version did fail on it, the machine refuses the offer itself.
 */
export function acquitted(machine: Machine): Machine {
  if (machine.lastFailure === undefined) return machine
  const { lastFailure, ...rest } = machine
  const { version, text } = lastFailure
  const code = /^could not install \S+ \((\d+)\)/.exec(text)?.[1]
  const wasGuessed = text.startsWith('was restarted into ') && productOfGroup(machine.group) === 'orlop'
  if (!wasGuessed && (code === undefined || classOf(Number(code)) !== 'trouble')) return machine
  const failed = machine.failed.filter(one => one !== version)
  if (machine.state !== 'failed') return { ...rest, failed }
  const reason = { code: 'interrupted', text: `had trouble with ${version}, and tries again` } as const
  return { ...rest, failed, state: 'waiting', reason }
}

/** The machine with no time after `now`. Such times come from a wrong clock, and nothing may wait for them. */
export function setBack(machine: Machine, now: number): Machine {
  const { grant, lastSeen } = machine
  const times = [lastSeen, grant?.at, grant?.installedAt, grant?.trouble?.since]
  if (times.every(time => time === undefined || time <= now)) return machine
  return { ...machine, lastSeen: Math.min(lastSeen, now), grant: grant && grantBefore(grant, now) }
}

/** The same for a roll-out. */
export function rolloutSetBack(rollout: Rollout, now: number): Rollout {
  const { stageAt, goodAt, stall } = rollout
  if (Math.max(stageAt, goodAt, stall?.since ?? 0) <= now) return rollout
  const earlier = { ...rollout, stageAt: Math.min(stageAt, now), goodAt: Math.min(goodAt, now) }
  return stall ? { ...earlier, stall: { ...stall, since: Math.min(stall.since, now) } } : earlier
}

function grantBefore(grant: Grant, now: number): Grant {
  const { at, installedAt, trouble } = grant
  const earlier = { ...grant, at: Math.min(at, now) }
  if (installedAt !== undefined) earlier.installedAt = Math.min(installedAt, now)
  if (trouble !== undefined) earlier.trouble = { ...trouble, since: Math.min(trouble.since, now) }
  return earlier
}
