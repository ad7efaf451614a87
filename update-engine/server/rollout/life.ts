import { type OmahaEvent, stepOf } from '../../omaha/events.ts'
import { CODES, classOf } from '../../release/failure.ts'
import { sharedReason } from './decide.ts'
import { ABSENT_MS, LIVE_MS, ROUND_MS } from './hearing.ts'
import { type Grant, hasReached, type Machine, orderable, UNDER_WAY } from './model.ts'
import { productOfGroup } from './product.ts'

export { LIVE_MS }

/** The data that a machine reports in a request. */
export interface Told {
  machineId: string
  alias: string
  group: string
  version: string
  bootId: string
  /** The request checks for an update. Flatcar and older agents do not check while an update waits for the restart. */
  isCheck: boolean
  events: readonly OmahaEvent[]
  address?: string | undefined
  /** The machine takes only versions with this prefix. Like `waiting` and `left`, it comes with a check. */
  pin?: string | undefined
  /** This version is installed, and waits for the restart. */
  waiting?: string | undefined
  /** Versions that were left by hand on the machine. */
  left?: readonly string[] | undefined
}

export interface MachineEvent {
  kind:
    | 'joined'
    | 'moved'
    | 'offered'
    | 'downloading'
    | 'downloaded'
    | 'installed'
    | 'good'
    | 'failed'
    | 'interrupted'
    | 'silent'
    | 'heard'
    | 'cancelled'
    | 'left'
    | 'shared-id'
  text: string
  version?: string
  log?: string
  /** Number of a failure. */
  code?: number
}

export interface Heard {
  machine: Machine
  news: MachineEvent[]
}

/** The most failed and left versions remembered for one machine. */
const VERSIONS_MAX = 32
/** Enough boots to recognise one that speaks again after others have. */
const BOOTS_MAX = 4
/** A machine says nothing while it downloads, which may take hours on a slow line. */
const DOWNLOAD_MS = 6 * ROUND_MS
/** A machine that returns to its old version so often has failed, even if it has lost its own record of that. */
const RETURNS_MAX = 3
const STEPS = ['offered', 'downloading', 'downloaded', 'installed'] as const

/** One request while it is applied. */
export interface Report {
  told: Told
  now: number
  news: MachineEvent[]
}

/** Applies a machine's report to its stored state. */
export function hear(known: Machine | undefined, told: Told, now: number): Heard {
  const news: MachineEvent[] = []
  const report = { told, now, news }
  const { alias, group, version } = told
  const before = known ?? newMachine(told, now)
  let machine: Machine = { ...before, alias, version, lastSeen: now }
  if (told.address !== undefined) machine.address = told.address
  if (known === undefined)
    news.push({ kind: 'joined', text: `was first seen, with version ${version}`, version })
  if (before.group !== group) {
    news.push({ kind: 'moved', text: `moved from group ${before.group} to ${group}` })
    machine = { ...machine, group, state: 'waiting', reason: undefined, grant: undefined }
  }
  noteBoot(machine, report)
  if (told.isCheck) noteChoices(machine, report)
  if (machine.state === 'silent') {
    news.push({ kind: 'heard', text: 'is back in contact' })
    machine = { ...machine, state: 'installed', reason: undefined }
  }
  if (machine.sharedAt !== undefined)
    machine = { ...machine, state: 'waiting', reason: sharedReason(machine), grant: undefined }
  for (const event of told.events) machine = applyEvent(machine, event, report)
  return { machine: judge(machine, report), news }
}

function newMachine({ machineId, alias, group, version }: Told, now: number): Machine {
  return {
    id: machineId,
    alias,
    group,
    version,
    state: 'waiting',
    reason: undefined,
    grant: undefined,
    failed: [],
    firstSeen: now,
    lastSeen: now,
  }
}

/** A boot never returns. If an earlier one speaks again, it belongs to another machine with the same ID. */
function noteBoot(machine: Machine, { told: { bootId }, now, news }: Report): void {
  const { boots = [], sharedAt } = machine
  if (sharedAt !== undefined && Math.abs(now - sharedAt) >= ABSENT_MS) delete machine.sharedAt
  if (bootId === '' || boots.at(-1) === bootId) return
  machine.boots = [...boots.filter(one => one !== bootId), bootId].slice(-BOOTS_MAX)
  if (!boots.includes(bootId)) return
  if (sharedAt === undefined) news.push({ kind: 'shared-id', text: sharedReason(machine).text })
  machine.sharedAt = now
}

/** Stores the machine's pin and left versions, which only checks report. */
function noteChoices(machine: Machine, { told: { pin, left = [] }, news }: Report): void {
  if (pin !== undefined) machine.pin = pin
  else if (machine.pin !== undefined) delete machine.pin
  const [before, after] = [machine.left ?? [], left.slice(0, VERSIONS_MAX)]
  if (before.length === after.length && before.every((one, at) => one === after[at])) return
  if (after.length > 0) machine.left = after
  else delete machine.left
  const version = after.find(one => !before.includes(one))
  if (version !== undefined && machine.sharedAt === undefined)
    news.push({
      kind: 'left',
      text: `left ${version} by hand, and runs ${machine.version}`,
      version,
    })
}

function applyEvent(machine: Machine, event: OmahaEvent, report: Report): Machine {
  const step = stepOf(event)
  // `judge` decides from the running version whether an update is good.
  if (step === undefined || step === 'good') return machine
  if (step === 'failed') return applyFailure(machine, event, report)
  if (!isOpen(machine)) return machine
  // A late or duplicate event must not move the state backwards.
  const isLate = STEPS.indexOf(step) <= STEPS.indexOf(machine.state as (typeof STEPS)[number])
  if (isLate) return machine
  if (step === 'installed') return installed(machine, report)
  const { isVoid: _, ...grant } = machine.grant!
  const { version } = grant
  report.news.push({
    kind: step,
    text: `${step === 'downloading' ? 'is downloading' : 'has downloaded'} ${version}`,
    version,
  })
  return { ...machine, state: step, reason: undefined, grant }
}

/** The machine has installed the version of its offer. */
export function installed(machine: Machine, { told, now, news }: Report): Machine {
  const { trouble: _, isVoid: __, ...rest } = machine.grant!
  const { version } = rest
  news.push({ kind: 'installed', text: `has installed ${version}, and waits for its restart`, version })
  const grant = { ...rest, bootId: told.bootId, installedAt: now }
  return { ...machine, state: 'installed', reason: undefined, grant }
}

function applyFailure(machine: Machine, event: OmahaEvent, report: Report): Machine {
  const { news } = report
  const code = event.errorCode ?? 0
  const [first = '', ...rest] = (event.reason ?? '').split('\n')
  const why = first && `: ${first}`
  const said = { code, ...(rest.length === 0 ? {} : { log: rest.join('\n') }) }
  const { grant } = machine
  const isOfOffer = isOpen(machine) && (event.nextVersion ?? grant!.version) === grant!.version
  if (event.isCancelled) return isOfOffer ? cancelled(machine, why, news) : machine
  if (grant === undefined || !isOfOffer) {
    const kind = classOf(code) === 'trouble' ? 'interrupted' : 'failed'
    const of = event.nextVersion === undefined ? '' : ` with ${event.nextVersion}`
    if (code !== CODES.failedBefore) news.push({ kind, text: `reported failure ${code}${of}${why}`, ...said })
    return machine
  }
  const { version } = grant
  if (classOf(code) === 'trouble') {
    // Older agents report the trouble of a check by hand, and still start the version that waits.
    if (machine.state === 'installed' && !grant.isNamed && grant.bootId === report.told.bootId) return machine
    const how = code === CODES.transfer ? 'was interrupted while updating to' : 'has trouble updating to'
    const text = `${how} ${version} (${code})${why}`
    return troubled(machine, { kind: 'interrupted', text, version, ...said }, report)
  }
  if (code === CODES.failedBefore) {
    const text = `will not install ${version}, which has failed on it${why}`
    news.push({ kind: 'interrupted', text, version, ...said })
    return { ...failedBy(machine, grant, text), state: 'waiting', grant: undefined }
  }
  const text = `${code === CODES.fellBack ? 'rolled back from' : 'could not install'} ${version} (${code})${why}`
  news.push({ kind: 'failed', text, version, ...said })
  return failedBy(machine, grant, text)
}

/** The machine keeps its turn. The same trouble is told once, not at each attempt. */
function troubled(machine: Machine, event: MachineEvent & { code: number }, { now, news }: Report): Machine {
  const { code, text } = event
  const { trouble, ...offer } = machine.grant!
  if (trouble?.code !== code) news.push(event)
  if (!UNDER_WAY.has(machine.state)) return machine
  const grant = { ...uninstalled(offer), trouble: { code, text, since: trouble?.since ?? now } }
  return { ...machine, state: 'offered', reason: { code: 'interrupted', text }, grant }
}

/** The update no longer waits. The machine keeps its turn, and the reason for which it was told to withdraw. */
function cancelled(machine: Machine, why: string, news: MachineEvent[]): Machine {
  if (!UNDER_WAY.has(machine.state)) return machine
  const { version } = machine.grant!
  news.push({ kind: 'cancelled', text: `will not start ${version}${why}`, version })
  if (machine.reason?.code === 'current')
    return { ...machine, state: 'current', reason: undefined, grant: undefined }
  return { ...machine, state: 'waiting', grant: uninstalled(machine.grant!) }
}

function uninstalled({ bootId: _, installedAt: __, isNamed: ___, ...grant }: Grant): Grant {
  return grant
}

/** Checks whether the machine may still report an outcome of its offer. */
function isOpen({ state, grant, version }: Machine): boolean {
  if (grant === undefined) return false
  return UNDER_WAY.has(state) || (state === 'waiting' && !hasReached(version, grant))
}

/** Derives the outcome of an update from the running version, regardless of the reported events. */
function judge(machine: Machine, report: Report): Machine {
  const { grant, state } = machine
  if (grant === undefined) return machine
  const { told, news } = report
  const { version } = grant
  if (hasReached(machine.version, grant)) return arrived(machine, grant, news)
  // It was good, and somebody has put it back.
  if (state === 'current') return { ...machine, state: 'waiting', grant: undefined }
  if (state !== 'installed' || !told.isCheck || told.waiting === version) return machine
  if (machine.left?.includes(version)) return cancelled(machine, ': it was left by hand', news)
  const isAnotherBoot = grant.bootId !== undefined && grant.bootId !== told.bootId
  if (!isAnotherBoot || (grant.isNamed && machine.reason !== undefined))
    return grant.isNamed ? cancelled(machine, '', news) : machine
  const fact = `installed ${version}, and runs ${machine.version} after a restart`
  // Flatcar's machines do not report a fallback. Orlop's do, so without that report the version was never started.
  const returns = (grant.returns ?? 0) + 1
  if (productOfGroup(machine.group) === 'flatcar' || returns >= RETURNS_MAX) {
    const text = returns === 1 ? fact : `${fact}, ${returns} times in a row`
    news.push({ kind: 'failed', text, version, code: CODES.fellBack })
    return failedBy(machine, grant, text)
  }
  const text = `${fact}, with no failure: the update was reset, or another machine has the ID ${machine.id}`
  const event = { kind: 'interrupted', text, version, code: CODES.transfer } as const
  return troubled({ ...machine, grant: { ...grant, returns } }, event, report)
}

function arrived(machine: Machine, grant: Grant, news: MachineEvent[]): Machine {
  const { version } = grant
  const isFloor = grant.rollout !== version
  if (machine.state === 'current' || (machine.state === 'waiting' && isFloor)) return machine
  // Another version, installed by hand, proves nothing about this one.
  if (orderable(machine.version) !== version)
    return { ...machine, state: 'waiting', reason: undefined, grant: undefined }
  news.push({ kind: 'good', text: `runs ${machine.version}, and is healthy`, version })
  const failed = machine.failed.filter(one => one !== version)
  // After an intermediate version (a floor), the next check picks the next step.
  return { ...machine, state: isFloor ? 'waiting' : 'current', failed, reason: undefined }
}

/** The reason carries the failure's text, which helps an operator more than a note that no offer follows. */
function failedBy(machine: Machine, grant: Grant, text: string): Machine {
  const { version } = grant
  const failed = [...machine.failed.filter(one => one !== version), version].slice(-VERSIONS_MAX)
  const reason = { code: 'failed-before', text } as const
  return { ...machine, failed, lastFailure: { version, text }, state: 'failed', reason }
}

/**
 * Updates the state of a machine that has been silent for too long. Returns undefined when nothing changes.
 *
 * @param since when the server began to listen; earlier silence does not count, as requests may have been missed
 */
export function afterSilence(
  machine: Machine,
  silentMinutes: number,
  { now, since }: { now: number; since: number },
): Heard | undefined {
  const quietMs = now - Math.max(machine.lastSeen, since)
  const { state, grant } = machine
  if (grant === undefined || !UNDER_WAY.has(state)) return undefined
  const { version } = grant
  if (state === 'installed') {
    if (quietMs < silentMinutes * 60_000) return undefined
    const text = `has installed ${version}, and has not been seen for ${silentMinutes} minutes`
    return {
      machine: { ...machine, state: 'silent', reason: { code: 'failed-before', text } },
      news: [{ kind: 'silent', text, version }],
    }
  }
  const limitMs = state === 'offered' ? ABSENT_MS : DOWNLOAD_MS
  if (quietMs < limitMs) return undefined
  const text = `was offered ${version}, and has not been seen for ${limitMs / ROUND_MS} hours; the offer has expired`
  return {
    machine: {
      ...machine,
      state: 'waiting',
      reason: { code: 'stage', text },
      grant: { ...grant, isVoid: true },
    },
    news: [{ kind: 'interrupted', text, version }],
  }
}
