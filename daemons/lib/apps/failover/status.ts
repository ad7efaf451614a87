import { formatDuration } from '../../cli/duration.ts'
import { timeText } from '../backup/points.ts'
import type { Failover, Head } from '../head.ts'
import { isResting, whyNotFenced } from './judge.ts'
import { type HomeLease, isFailingOver, type Readiness } from './lease.ts'

/** `FailoverBody` is the state of an app's failover. */
export type FailoverBody = {
  /** 0 if the setting has been turned off since `last`. */
  waitMs: number
  /** The last failover, while the app has the home that it got by that. */
  last?: Failover
} & (
  | { state: 'ready' | 'under way'; to: string }
  /** `resting` is the day after a failover. */
  | { state: 'suspended' | 'resting'; why: string }
)

interface Scene {
  head: Head
  waitMs: number
  lease: HomeLease | undefined
  readiness: Readiness | undefined
  view: { machines: ReadonlyMap<string, unknown> }
  now: number
  minuteMs: number
}

/** `failoverOf` returns undefined for an app that does not fail over. It asks no machine. */
export function failoverOf(scene: Scene): FailoverBody | undefined {
  const { head, waitMs, lease, readiness, view, now, minuteMs } = scene
  const { home, failover, transferredIn } = head
  if (isFailingOver(head)) return { waitMs, state: 'under way', to: failover!.to.name }
  const rests = isResting(head, now, minuteMs)
  if (home === undefined || head.phase.startsWith('remov') || (waitMs === 0 && !rests)) return undefined
  const base = {
    waitMs,
    ...(failover !== undefined && failover.generation === transferredIn && { last: failover }),
  }
  if (rests)
    return {
      ...base,
      state: 'resting',
      why: `it has begun a failover at ${timeText(failover!.at, now)}, and makes one a day`,
    }
  const suspended = (why: string): FailoverBody => ({ ...base, state: 'suspended', why })
  if (lease === undefined) return suspended(`${home.name} has not taken its lease`)
  const unfenced = whyNotFenced({ head, lease, waitMs })
  if (unfenced !== undefined) return suspended(unfenced)
  const { id, name } = lease.on ?? home
  if (!view.machines.has(id)) return suspended(`its backup machine ${name} is unreachable`)
  if (readiness?.by !== id || readiness.home !== home.id)
    return suspended(`its backup machine ${name} has not reported`)
  return readiness.why === undefined ? { ...base, state: 'ready', to: name } : suspended(readiness.why)
}

/** `failoverLines` words the state for a terminal. */
export function failoverLines(body: FailoverBody, now: number): string[] {
  const { waitMs, last } = body
  const wait = formatDuration(waitMs)
    .replace(/(?<=\D)0s$/, '')
    .replace(/(?<=h)0m$/, '')
  const state =
    'to' in body
      ? `${body.state === 'ready' ? `after ${wait}` : 'under way'}, to ${body.to}`
      : waitMs === 0
        ? 'off'
        : `suspended, because ${body.why}`
  return [
    `failover: ${state}`,
    ...(last
      ? [`failed over from ${last.from.name} at ${timeText(last.at, now)}. ${dataText(last, now)}`]
      : []),
  ]
}

/** `dataText` says which time the data of a failover is of. */
export function dataText({ pointAt, logAt }: Failover, now: number): string {
  if (logAt === undefined) return `Its data is of ${timeText(pointAt, now)}`
  const exact = timeText(logAt, now).replace(' UTC', `${new Date(logAt).toISOString().slice(16, 19)} UTC`)
  return `Its PostgreSQL data is of ${exact}, and its other data of ${timeText(pointAt, now)}`
}
