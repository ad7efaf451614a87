// Whether an app fails over: docs/protocols/apps-failover.md, "Taking over". In doubt it does not.

import { sizeText } from '../backup/points.ts'
import type { BackupRow } from '../backup/shapes.ts'
import type { Head } from '../head.ts'
import { type HomeLease, LEASE_MINUTES, WAIT_MINUTES_MIN } from './lease.ts'

/** A restart for an update may take this long. The proxies hold its requests for as long. */
const PLANNED_MINUTES = 20
/** After an outage of the whole network, the home gets this long to reach etcd again. */
const QUORUM_MINUTES_MIN = 1
const REST_MINUTES = 24 * 60

export interface Scene {
  head: Head
  lease: HomeLease
  /** The setting, in real milliseconds; 0 if failover is off. */
  waitMs: number
  /** The time since the last sign of either lease, by a clock that does not jump. */
  silentMs: number
  /** For how long etcd has answered this machine without a break. */
  quorumMs: number
  /** The home holds a reboot lock, or has announced its restart. */
  isRestarting: boolean
  /** A person has stopped a service on the home. */
  isStopped: boolean
  /** The last backup was made of the revision that runs. */
  isPointCurrent: boolean
  /** The memory of the other apps that would come with it from the same home, and go first. */
  earlierBytes: readonly number[]
  /** The memory that is free on this machine; undefined if that is not known. */
  freeBytes: number | undefined
  backup: Pick<BackupRow, 'everyMs' | 'on' | 'last' | 'overdueAt' | 'test' | 'problems'> | undefined
  /** By the calendar. */
  now: number
  /** 60,000, except in tests. */
  minuteMs: number
}

/** `refuse` holds however long the home stays away. `wait` means that only time is lacking. */
export type Verdict = { kind: 'refuse'; why: string } | { kind: 'wait' } | { kind: 'take' }

/** `judge` decides for the machine that the lease names. */
export function judge(scene: Scene): Verdict {
  const { lease, waitMs, silentMs, quorumMs, isRestarting, minuteMs } = scene
  const why = whyNotFenced(scene) ?? whyNotNow(scene) ?? whyNoPoint(scene) ?? whyNoMemory(scene)
  if (why !== undefined) return { kind: 'refuse', why }
  const planned = isRestarting || lease.isDrained ? PLANNED_MINUTES : 0
  const minutes = LEASE_MINUTES + Math.max(waitMs / 60_000, WAIT_MINUTES_MIN, planned)
  const isDue = silentMs > minutes * minuteMs && quorumMs >= QUORUM_MINUTES_MIN * minuteMs
  return { kind: isDue ? 'take' : 'wait' }
}

/** `isResting` tells whether an app has begun a failover within the last day. One that is dated ahead counts too. */
export function isResting({ failover }: Head, now: number, minuteMs: number): boolean {
  return failover !== undefined && Math.abs(now - failover.at) < REST_MINUTES * minuteMs
}

/** `whyNotFenced` returns why the old home might go on running the app. */
export function whyNotFenced({
  head,
  lease,
  waitMs,
}: Pick<Scene, 'head' | 'lease' | 'waitMs'>): string | undefined {
  if (waitMs === 0) return 'failover is off'
  if (lease.home.id !== head.home?.id) return `${head.home?.name} has not taken its lease`
  if (lease.state === 'released') return lease.why ?? `${lease.home.name} has not taken its lease`
  if (lease.state === 'doubted')
    return `${lease.home.name} has restarted without taking its lease, and may run a release without failover`
  return undefined
}

function whyNotNow({ head, isStopped, now, minuteMs }: Scene): string | undefined {
  // A second failover may flee from a fault of the app itself, and each one loses writes.
  if (isResting(head, now, minuteMs)) return 'it has begun a failover within the last day'
  if (head.phase !== 'running')
    return head.phase === 'failed' ? 'its last roll-out has failed' : 'a roll-out is under way'
  // A restore would start the service again.
  return isStopped ? 'a service with its data has been stopped' : undefined
}

function whyNoPoint({ head, lease, backup, isPointCurrent, silentMs, now }: Scene): string | undefined {
  const { everyMs = 0, on, last, overdueAt = 0, test, problems } = backup ?? {}
  if (everyMs === 0) return 'its timed backups are off'
  if (last === undefined || last.generation <= (head.transferredIn ?? -1))
    return `${lease.home.name} has made no backup yet`
  if (on?.id !== lease.on?.id) return 'its backup machine is changing'
  // The restore would undo the last deploy, or start its new data empty.
  if (!isPointCurrent) return `no backup has been made of revision ${head.good} yet`
  // A dead home makes no backups, so the wait itself makes none overdue.
  if (now - silentMs >= overdueAt) return 'its newest backup is overdue'
  if (problems?.damage !== undefined) return 'its backups were damaged'
  return test?.hasFailed ? 'its last restore test has failed' : undefined
}

/** A database that does not fit would take the backup machine's own apps down with it. */
function whyNoMemory({ lease: { memoryBytes = 0, on }, freeBytes, earlierBytes }: Scene): string | undefined {
  if (freeBytes === undefined) return undefined
  // An app that does not fit stays where it is, and takes nothing.
  const left = earlierBytes.reduce((free, bytes) => (bytes <= free ? free - bytes : free), freeBytes)
  if (left >= memoryBytes) return undefined
  const beside = left < freeBytes ? ' beside the other apps of its home' : ''
  return `it needs ${sizeText(memoryBytes)} of memory, and ${on?.name} has ${sizeText(left)} free${beside}`
}
