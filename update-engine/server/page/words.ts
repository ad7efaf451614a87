import { compareVersions, VERSION } from '../../release/version.ts'
import type { ChannelList, Expiry, Group, MachineRow, MachineState, ReasonCode, Rollout } from '../api.ts'

/** `StateWords` says how a state is shown: its shape tells it from the others where colours do not. */
export interface StateWords {
  mark: string
  name: string
  /** An explanation for the tooltip. */
  means: string
}

/** Every state, the most urgent first. */
export const STATES: Readonly<Record<MachineState, StateWords>> = {
  failed: { mark: '✕', name: 'Failed', means: 'rolled back to the previous version, or could not install' },
  silent: {
    mark: '?',
    name: 'Silent',
    means: 'has not been seen since it installed the new version',
  },
  offered: { mark: '○', name: 'Offered', means: 'was offered the version' },
  downloading: { mark: '◔', name: 'Downloading', means: 'is downloading the version' },
  downloaded: { mark: '◑', name: 'Downloaded', means: 'has downloaded the version and is installing it' },
  installed: { mark: '◕', name: 'Installed', means: 'starts it with its next boot' },
  waiting: { mark: '–', name: 'Waiting', means: 'has no offer yet; see its reason' },
  current: { mark: '●', name: 'Current', means: 'runs the version of its group, or a later one' },
}

/** The names of the reasons, for a choice among them; the sentences come from the server. */
export const REASONS: Readonly<Record<ReasonCode, string>> = {
  paused: 'Roll-out paused',
  halted: 'Roll-out halted',
  current: 'Has the version',
  'failed-before': 'Version failed before',
  floor: 'Needs an intermediate version',
  pinned: 'Pinned to another version',
  left: 'Left by hand',
  unavailable: 'Version unavailable',
  'shared-id': 'Shared machine ID',
  window: 'Outside the update window',
  stage: 'In a later stage',
  'period-limit': 'Limit per period',
  'concurrent-limit': 'Concurrency limit',
  interrupted: 'Trouble',
}

const RETIRED: StateWords = {
  mark: '·',
  name: 'Retired',
  means: 'has not been seen for a day, and is not counted',
}
/** Reasons that say more than the state that comes with them. */
const SPECIAL: Readonly<Partial<Record<ReasonCode, StateWords>>> = {
  interrupted: { mark: '!', name: 'Trouble', means: 'keeps its turn, and tries again' },
  pinned: { mark: '–', name: 'Pinned', means: 'installs only versions that match its TARGET' },
  left: {
    mark: '–',
    name: 'Left by hand',
    means: 'installs the version again after update_engine_client -update -retry',
  },
}

/** The words for the state of one machine. */
export function stateWords({ state, reason, isRetired }: MachineRow): StateWords {
  return isRetired ? RETIRED : ((reason && SPECIAL[reason.code]) ?? STATES[state])
}

/** The state of a roll-out as the page shows it. */
export type Phase = Rollout['state'] | 'stalled'

/** A running roll-out that cannot advance is shown as stalled. */
export function phaseOf({ state, stalled }: Rollout): Phase {
  return state === 'running' && stalled !== undefined ? 'stalled' : state
}

/** States of machines that are updating. */
export const MOVING: readonly MachineState[] = ['offered', 'downloading', 'downloaded', 'installed']

const counts = new Intl.NumberFormat('en')
const clock = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit' })
const day = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' })
const NO_BREAK = '\u00a0'
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS

/** 10000 as `10,000`. */
export function count(value: number): string {
  return counts.format(value)
}

/** A number with its noun: `1 machine`, `2,000 machines`. */
export function many(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? '' : 's'}`
}

/** Formats a fraction as `2.5 %`. It shows 0 and 100 only when they are exact. */
export function percent(part: number): string {
  const value = part * 100
  const shown = (text: string) => `${text}${NO_BREAK}%`
  if (value > 0 && value < 0.1) return shown('< 0.1')
  if (value < 100 && value > 99.9) return shown('> 99.9')
  return shown(String(Number(value.toFixed(value < 10 || value > 99 ? 1 : 0))))
}

/** A length of time in its largest unit: `45 s`, `12 min`, `3 h`, `2 days`. */
export function span(ms: number): string {
  if (ms < MINUTE_MS) return `${Math.max(0, Math.round(ms / 1000))} s`
  if (ms < 2 * HOUR_MS) return `${Math.round(ms / MINUTE_MS)} min`
  if (ms < 2 * DAY_MS) return `${Math.round(ms / HOUR_MS)} h`
  return `${Math.round(ms / DAY_MS)} days`
}

/** `ago` says how long ago a time is; `-` for text that is none. */
export function ago(time: string, now: number): string {
  const at = Date.parse(time)
  if (Number.isNaN(at)) return '-'
  return now - at < MINUTE_MS ? 'just now' : `${span(now - at)} ago`
}

/** A time of today as `14:05`, of another day as `3 Mar 14:05`, where the reader is. */
export function when(time: string, now: number): string {
  const at = Date.parse(time)
  if (Number.isNaN(at)) return '-'
  return day.format(at) === day.format(now) ? clock.format(at) : `${day.format(at)} ${clock.format(at)}`
}

/** `sumStates` says how many machines of some groups are in each state. */
export function sumStates(groups: readonly Group[]): Record<MachineState, number> {
  const sums = Object.fromEntries(Object.keys(STATES).map(state => [state, 0])) as Record<
    MachineState,
    number
  >
  for (const { states } of groups)
    for (const state of Object.keys(sums) as MachineState[]) sums[state] += states[state] ?? 0
  return sums
}

export interface Verdict {
  level: 'bad' | 'warn' | 'moving' | 'good'
  text: string
}

/** Answers "is my fleet all right": what is wrong comes first, then what moves. */
export function judge(groups: readonly Group[], documents?: ChannelList): Verdict {
  const states = sumStates(groups)
  const named = (label: string, names: readonly string[]) =>
    names.length > 0 ? [`${label}: ${names.join(', ')}`] : []
  const inPhase = (phase: Phase) =>
    groups
      .filter(({ rollout }) => rollout !== undefined && phaseOf(rollout) === phase)
      .map(({ name }) => name)
  // A channel that no machine follows may expire.
  const followed = documents?.channels.filter(({ name }) =>
    groups.some(one => one.channel === name && one.machines > 0),
  )
  const expiries = (state: Expiry['state'], verb: string) => [
    ...named(`Channel ${verb}`, followed?.filter(one => one.state === state).map(({ name }) => name) ?? []),
    ...(documents?.root?.state === state ? [`Root ${verb}`] : []),
  ]
  const counted = (value: number, text: string) => (value > 0 ? [text] : [])
  const moving = MOVING.reduce((sum, state) => sum + states[state], 0)
  const wrong = [
    ...named('Roll-out halted', inPhase('halted')),
    ...expiries('expired', 'expired'),
    ...counted(states.failed, `${many(states.failed, 'machine')} failed`),
    ...counted(states.silent, `${count(states.silent)} silent`),
  ]
  const doubtful = [
    ...named('Roll-out stalled', inPhase('stalled')),
    ...named(
      'Version unavailable',
      groups.filter(one => one.obstacle && !one.rollout?.stalled).map(({ name }) => name),
    ),
    ...expiries('expiring', 'expires soon'),
  ]
  const rest = [...named('paused', inPhase('paused')), ...counted(moving, `${count(moving)} updating`)]
  if (wrong.length + doubtful.length > 0)
    return { level: wrong.length > 0 ? 'bad' : 'warn', text: [...wrong, ...doubtful, ...rest].join(' · ') }
  const running = inPhase('running').length
  if (running > 0) rest.unshift(`${many(running, 'roll-out')} running`)
  if (rest.length > 0) return { level: 'moving', text: ['Nothing failed', ...rest].join(' · ') }
  return judgeAtRest(groups, states.waiting)
}

function judgeAtRest(all: readonly Group[], waiting: number): Verdict {
  const groups = all.filter(({ machines }) => machines > 0)
  if (groups.length === 0)
    return all.some(({ retired }) => retired)
      ? { level: 'warn', text: 'No machine has been seen for a day' }
      : { level: 'good', text: 'No machine has checked for updates yet' }
  const unset = groups.filter(({ rollout }) => rollout === undefined).map(({ name }) => name)
  const parts = [
    ...(waiting > 0 ? [`${many(waiting, 'machine')} waiting`] : []),
    ...(unset.length > 0 ? [`No version is set: ${unset.join(', ')}`] : []),
    ...groups.flatMap(({ name, newer }) => (newer === undefined ? [] : `${newer} is available for ${name}`)),
  ]
  return { level: 'good', text: parts.join(' · ') || 'All machines are up to date' }
}

/** Groups whose roll-out was halted come first, then those that move; among equals the server's order counts. */
export function byNeed(groups: readonly Group[]): Group[] {
  const order: (Phase | undefined)[] = ['halted', 'stalled', 'paused', 'running']
  const need = ({ rollout }: Group) => {
    const at = order.indexOf(rollout && phaseOf(rollout))
    return at < 0 ? order.length : at
  }
  return groups.toSorted((a, b) => need(a) - need(b))
}

/** The time that a signed document has left: `expires in 6 days`, `expired 2 h ago`. */
export function expiryWords({ expires }: Expiry, now: number): string {
  const left = Date.parse(expires) - now
  return left > 0 ? `expires in ${span(left)}` : `expired ${span(-left)} ago`
}

/** Counts the machines of a group that run a version above this one. Undefined when there is nothing to go back from. */
export function countAbove({ versions, rollout }: Group, version: string): number | undefined {
  if (!VERSION.test(version)) return undefined
  const isAbove = (one: string) => VERSION.test(one) && compareVersions(one, version) > 0
  const above = Object.entries(versions).reduce(
    (sum, [one, machines]) => sum + (isAbove(one) ? machines : 0),
    0,
  )
  return above > 0 || isAbove(rollout?.version ?? '') ? above : undefined
}

/** Describes the failure limit at which a roll-out halts automatically. */
export function limitWords({ limit }: Rollout): string {
  if (limit.failures <= 1 && limit.ratio === 0) return 'halts at the first failure'
  const many = `halts at ${count(limit.failures)}`
  return limit.ratio === 0 ? many : `${many}, if that is ${percent(limit.ratio)}`
}

/** `nextWords` tells when a roll-out goes on, in two lines: the answer, and more about it. */
export function nextWords(rollout: Rollout, now: number): [string, string] {
  if (rollout.state === 'done') return ['Done', `began ${when(rollout.startedAt, now)}`]
  if (rollout.mayResume) return ['If silence was the cause', 'and those machines did not restart']
  if (rollout.state === 'halted') return ['On hold', 'resume it to continue']
  if (rollout.state === 'paused') return ['Not while paused', '']
  if (rollout.stalled !== undefined)
    return ['When the cause is gone', `stalled since ${when(rollout.stalled.since, now)}`]
  if (rollout.stage >= rollout.stages.length - 1)
    return ['Last stage', `began ${when(rollout.startedAt, now)}`]
  if (rollout.nextAt === undefined) return ['After this one', 'machines are updating']
  const left = Date.parse(rollout.nextAt) - now
  return [left > 0 ? `In ${span(left)}` : 'Now', `at ${when(rollout.nextAt, now)}, if nothing fails`]
}
