import type { Reason } from '../api.ts'
import { eligibility, type Question, sharedReason } from './decide.ts'
import { ABSENT_MS, LIVE_MS, ROUND_MS } from './hearing.ts'
import { type Floors, type Group, type Machine, orderable, type Rollout, UNDER_WAY } from './model.ts'

/** Trouble counts as lasting once the next attempt has failed too. */
export const TROUBLE_MS = ROUND_MS
/** An update that takes longer, or waits longer for its restart, holds up its roll-out. */
export const OVERDUE_MS = 24 * ROUND_MS
const NAMES_MAX = 5

/** A set of machines: their number, a few names, and the problem of the first. */
export interface Some {
  count: number
  names: string[]
  text: string
}

/** `Census` sorts the machines of a group by what its roll-out can expect of them. */
export interface Census {
  /** Not heard for a day. They are in no other count. */
  retired: number
  /** A machine that was last heard at this time or before is retired. */
  retiredUntil: number
  /** Machines that need no update; `exact` counts those that run exactly this version. */
  current: number
  exact: number
  /** Machines that will install the version when their stage comes. */
  able: number
  /** Machines that could install it, but have missed their last checks. */
  absent: Some
  /** Machines that cannot install it. */
  blocked: Some
  /** The blocked machines for which an intermediate release is missing. */
  unreachable: number
  /** Machines that are updating without progress, by cause. */
  trouble: Some
  restart: Some
  slow: Some
  /** When a machine of the group was last heard. */
  lastSeen: number
}

/** What a census needs to know beside the machines. */
export interface Rules extends Pick<Question, 'obstacle'> {
  floors: Floors
  now: number
  /** The time up to which a machine's absence counts. */
  heardUntil: number
}

/** The census of a group without machines. */
export function emptyCensus(): Census {
  const [absent, blocked, trouble, restart, slow] = [none(), none(), none(), none(), none()]
  const numbers = { retired: 0, current: 0, exact: 0, able: 0, unreachable: 0, lastSeen: 0 }
  return { ...numbers, retiredUntil: Number.NEGATIVE_INFINITY, absent, blocked, trouble, restart, slow }
}

/** Takes the census of a group, and calls `onAble` for each machine that could take the version. */
export function takeCensus(
  { rollout }: Group,
  members: Iterable<Machine>,
  rules: Rules,
  onAble: (machine: Machine) => void,
): Census {
  const census = { ...emptyCensus(), retiredUntil: rules.heardUntil - LIVE_MS }
  const reasonOf = rollout === undefined ? undefined : reasons(rollout, rules)
  for (const machine of members) {
    const quietMs = rules.heardUntil - machine.lastSeen
    census.lastSeen = Math.max(census.lastSeen, machine.lastSeen)
    if (quietMs >= LIVE_MS) census.retired += 1
    if (rollout === undefined) continue
    if (UNDER_WAY.has(machine.state) && machine.grant?.rollout === rollout.version) {
      countUnderWay(census, machine, rules.now)
      continue
    }
    if (quietMs >= LIVE_MS) continue
    const reason = reasonOf!(machine)
    if (reason?.code === 'current') {
      census.current += 1
      if (orderable(machine.version) === rollout.version) census.exact += 1
    } else if (reason !== undefined) {
      add(census.blocked, machine, reason.text)
      if (reason.code === 'floor') census.unreachable += 1
    } else if (quietMs >= ABSENT_MS) add(census.absent, machine, '')
    else {
      census.able += 1
      onAble(machine)
    }
  }
  return census
}

/** Returns a function that says why a machine would not take the version. */
function reasons(rollout: Rollout, rules: Rules): (machine: Machine) => Reason | undefined {
  // Most machines differ in nothing but their version, and comparing versions is the cost of a census.
  const byVersion = new Map<string, Reason | undefined>()
  const ask = (machine: Machine): Reason | undefined => {
    const decision = eligibility(rollout, { ...rules, machine, pin: machine.pin })
    return 'reason' in decision && decision.reason.code !== 'unavailable' ? decision.reason : undefined
  }
  return machine => {
    const { version, pin, left, failed, state, grant } = machine
    if (machine.sharedAt !== undefined) return sharedReason(machine)
    // An agent that only pings while another version waits does not ask again before its restart.
    const isInstalled = grant !== undefined && (state === 'installed' || state === 'silent')
    if (isInstalled && !grant.isNamed && rules.now - (grant.installedAt ?? grant.at) >= ROUND_MS)
      return (
        ask(machine) ?? {
          code: 'stage',
          text: `it has installed ${grant.version}, and checks again after its restart`,
        }
      )
    if (pin !== undefined || left !== undefined || failed.length > 0) return ask(machine)
    if (!byVersion.has(version)) byVersion.set(version, ask(machine))
    return byVersion.get(version)
  }
}

function countUnderWay(census: Census, machine: Machine, now: number): void {
  const { at, installedAt = at, trouble } = machine.grant!
  if (machine.state === 'installed') {
    if (now - installedAt >= OVERDUE_MS) add(census.restart, machine, '')
  } else if (trouble !== undefined) {
    if (now - trouble.since >= TROUBLE_MS) add(census.trouble, machine, trouble.text)
  } else if (now - at >= OVERDUE_MS) add(census.slow, machine, '')
}

function none(): Some {
  return { count: 0, names: [], text: '' }
}

function add(some: Some, { alias, id }: Machine, text: string): void {
  some.count += 1
  if (some.count <= NAMES_MAX) some.names.push(alias || id)
  if (some.count === 1) some.text = text
}
