import { type OmahaEvent, stepOf } from '../../omaha/events.ts'
import { CODES } from '../../release/failure.ts'
import { compareVersions } from '../../release/version.ts'
import type { Grant, Machine } from './model.ts'
import { orderable, UNDER_WAY } from './model.ts'

/** The data that a machine reports in a request. */
export interface Told {
  machineId: string
  alias: string
  group: string
  version: string
  bootId: string
  /** The request checks for an update. A machine does not check while an update waits for the restart. */
  isCheck: boolean
  events: readonly OmahaEvent[]
}

/** Something that happened to a machine. */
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
  text: string
  version?: string
  log?: string
  /** Number of a failure. */
  code?: number
}

/** A machine after a request, and the events that the request caused. */
export interface Heard {
  machine: Machine
  news: MachineEvent[]
}

/** The most failed versions remembered for one machine. */
const FAILED_MAX = 32
const FELL_BACK = 44
/** The machine did not start the update, because the version had failed on it before. */
const FAILED_BEFORE = 1112
/**
 * Codes for broken requests and transfers. Like HTTP errors, they do not count against the version, which may be
 * retried.
 */
const OF_THE_WAY: ReadonlySet<number> = new Set([2, 9, 37, 40, CODES.extension])
const HTTP_CODES = { first: 2000, last: 2599 }
const STEPS = ['offered', 'downloading', 'downloaded', 'installed'] as const

/** Applies a machine's report to its stored state. */
export function hear(known: Machine | undefined, told: Told, now: number): Heard {
  const news: MachineEvent[] = []
  const { alias, group, version } = told
  const before = known ?? newMachine(told, now)
  let machine: Machine = { ...before, alias, version, lastSeen: now }
  if (known === undefined)
    news.push({ kind: 'joined', text: `was seen first, with version ${version}`, version })
  if (before.group !== group) {
    news.push({ kind: 'moved', text: `went from group ${before.group} to ${group}` })
    machine = { ...machine, group, state: 'waiting', grant: undefined }
  }
  if (machine.state === 'silent') {
    news.push({ kind: 'heard', text: 'was heard of again' })
    machine = { ...machine, state: 'installed', reason: undefined }
  }
  for (const event of told.events) machine = applyEvent(machine, event, told, news)
  return { machine: judge(machine, told, news), news }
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

function applyEvent(machine: Machine, event: OmahaEvent, told: Told, news: MachineEvent[]): Machine {
  const step = stepOf(event)
  // `judge` decides from the running version whether an update is good.
  if (step === undefined || step === 'good') return machine
  const { grant } = machine
  if (step === 'failed') return applyFailure(machine, event, news)
  if (grant === undefined || !UNDER_WAY.has(machine.state)) return machine
  // A late or duplicate event must not move the state backwards.
  const isLate = STEPS.indexOf(step) <= STEPS.indexOf(machine.state as (typeof STEPS)[number])
  if (isLate) return machine
  const { version } = grant
  const texts = {
    downloading: `fetches ${version}`,
    downloaded: `has fetched ${version}`,
    installed: `has installed ${version}, and waits for its restart`,
  }
  news.push({ kind: step, text: texts[step], version })
  const next = step === 'installed' ? { ...grant, bootId: told.bootId } : grant
  return { ...machine, state: step, reason: undefined, grant: next }
}

function applyFailure(machine: Machine, event: OmahaEvent, news: MachineEvent[]): Machine {
  const { grant } = machine
  const code = event.errorCode ?? 0
  const [first = '', ...rest] = (event.reason ?? '').split('\n')
  const said = { code, ...(rest.length === 0 ? {} : { log: rest.join('\n') }) }
  if (grant === undefined || !isOpenGrant(machine)) {
    if (code !== FAILED_BEFORE)
      news.push({ kind: 'failed', text: `reported failure ${code}${first && `: ${first}`}`, ...said })
    return machine
  }
  const { version } = grant
  if (OF_THE_WAY.has(code) || (code >= HTTP_CODES.first && code <= HTTP_CODES.last)) {
    const text = `was interrupted while it took ${version} (${code})${first && `: ${first}`}`
    news.push({ kind: 'interrupted', text, version, ...said })
    return { ...machine, state: 'offered', reason: { code: 'interrupted', text } }
  }
  if (code === FAILED_BEFORE) {
    const text = `will not take ${version}, which has failed on it${first && `: ${first}`}`
    news.push({ kind: 'interrupted', text, version, ...said })
    return { ...machine, ...withFailed(machine, grant, text), state: 'waiting', grant: undefined }
  }
  const how = code === FELL_BACK ? 'went back from' : 'could not install'
  const text = `${how} ${version} (${code})${first && `: ${first}`}`
  news.push({ kind: 'failed', text, version, ...said })
  return failedBy(machine, grant, text)
}

/** Checks whether the outcome of the machine's offer is still open. */
function isOpenGrant({ state }: Machine): boolean {
  return UNDER_WAY.has(state) || state === 'silent'
}

/** Derives the outcome of an update from the running version, regardless of the reported events. */
function judge(machine: Machine, told: Told, news: MachineEvent[]): Machine {
  const { grant, state } = machine
  if (grant === undefined) return machine
  const { version } = grant
  const runs = compareVersions(orderable(machine.version), version) >= 0
  if (runs) {
    const failed = machine.failed.filter(one => one !== version)
    if (state === 'current' || state === 'waiting') return machine
    news.push({ kind: 'good', text: `runs ${machine.version}, and is healthy`, version })
    // After an intermediate version (a floor), the next check picks the next step.
    if (grant.rollout !== version) return { ...machine, state: 'waiting', failed }
    return { ...machine, state: 'current', failed, reason: undefined }
  }
  const isAnotherBoot = grant.bootId !== undefined && grant.bootId !== told.bootId
  if (state !== 'installed' || !told.isCheck || !isAnotherBoot) return machine
  const text = `was restarted into ${version}, and runs ${machine.version} again`
  news.push({ kind: 'failed', text, version, code: FELL_BACK })
  return failedBy(machine, grant, text)
}

/** The reason carries the failure's text, which helps an operator more than a note that no offer follows. */
function failedBy(machine: Machine, grant: Grant, text: string): Machine {
  const reason = { code: 'failed-before', text } as const
  return { ...machine, ...withFailed(machine, grant, text), state: 'failed', reason }
}

function withFailed(
  { failed }: Machine,
  { version }: Grant,
  text: string,
): Pick<Machine, 'failed' | 'lastFailure'> {
  const others = failed.filter(one => one !== version)
  return { failed: [...others, version].slice(-FAILED_MAX), lastFailure: { version, text } }
}

/** Machines that are silent for a day are ignored, so that a stage does not wait for machines that are switched off. */
export const LIVE_MS = 24 * 60 * 60 * 1000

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
  if (grant === undefined) return undefined
  if (state === 'installed' && quietMs >= silentMinutes * 60_000) {
    const text = `has installed ${grant.version}, and was not heard of for ${silentMinutes} minutes`
    return {
      machine: { ...machine, state: 'silent', reason: { code: 'failed-before', text } },
      news: [{ kind: 'silent', text, version: grant.version }],
    }
  }
  if (!UNDER_WAY.has(state) || state === 'installed' || quietMs < LIVE_MS) return undefined
  const text = `was offered ${grant.version}, and was not heard of for a day: the offer is void`
  return {
    machine: { ...machine, state: 'waiting', grant: undefined },
    news: [{ kind: 'interrupted', text, version: grant.version }],
  }
}
