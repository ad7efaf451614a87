import type { Protection } from './protection.ts'
import { isAhead } from './schedule.ts'
import type { BackupRow, BackupsBody, Problem } from './shapes.ts'

const LONG_MINUTES = 10
const AHEAD = 'its last backup is dated in the future. Check the clocks of the machines'

export interface BackupTrouble {
  /** It stays the same while the trouble lasts. */
  key: string
  level: 'bad' | 'warn'
  what: string
  why: string
  since: number
  command: string
}

/** `backupTroubles` gives one trouble for each cause, however many apps it concerns. */
export function backupTroubles({ apps, cluster, protection }: BackupsBody, now: number): BackupTrouble[] {
  const rows = cluster === undefined ? apps : [...apps, cluster]
  return [
    ...roomTroubles(rows, now),
    ...offsiteTroubles(rows, now),
    ...protectionTroubles(protection),
    ...rows.flatMap(row => own(row, now)),
  ]
}

/** `isOverdue` tells whether either place has had no new backup for too long. */
export function isOverdue(row: BackupRow, now: number): boolean {
  return isLate(row, now) || isLateOffsite(row, now)
}

/** `makingText` says how long a backup has been running, once that is worth a word. No deadline ends it. */
export function makingText({ begunAt }: BackupRow, now: number): string | undefined {
  const minutes = Math.floor((now - (begunAt ?? now)) / 60_000)
  return minutes >= LONG_MINUTES ? `a backup was begun ${minutes} minutes ago, and has not ended` : undefined
}

function isLate({ overdueAt, last }: BackupRow, now: number): boolean {
  return overdueAt !== undefined && (now >= overdueAt || isAhead(last?.at, now))
}

function isLateOffsite({ offsiteOverdueAt, offsite }: BackupRow, now: number): boolean {
  return offsiteOverdueAt !== undefined && (now >= offsiteOverdueAt || isAhead(offsite?.at, now))
}

function roomTroubles(rows: readonly BackupRow[], now: number): BackupTrouble[] {
  const crowded = rows.filter(({ problems }) => problems.room !== undefined)
  return [...Map.groupBy(crowded, ({ on, problems }) => problems.room!.machine ?? on?.name ?? '')].map(
    ([machine, group]) => ({
      key: `backup room ${machine}`,
      level: group.some(row => isLate(row, now)) ? 'bad' : 'warn',
      what: `${machine} has too little room for the backups of ${namesOf(group)}`,
      since: group[0]!.problems.room!.since,
      why: group[0]!.problems.room!.why,
      command: 'fleetctl backups',
    }),
  )
}

function offsiteTroubles(rows: readonly BackupRow[], now: number): BackupTrouble[] {
  // A backup that was never made cannot be copied, and has a trouble of its own.
  const late = rows.filter(row => isLateOffsite(row, now) && !isLate(row, now))
  if (late.length === 0) return []
  const why = late.find(row => row.problems.offsite)?.problems.offsite?.why ?? 'no copy has arrived'
  const since = Math.min(now, ...late.map(row => row.offsiteOverdueAt!))
  const what = `the off-site backups of ${namesOf(late)} are overdue`
  return [{ key: 'backup offsite', level: 'bad', what, why, since, command: 'fleetctl backups' }]
}

/** A place that has never been protected is its owner's choice. */
function protectionTroubles(protection: Protection | undefined): BackupTrouble[] {
  if (protection?.kind !== 'deletable' || protection.protectedAt === undefined) return []
  const what = 'the off-site backups are no longer protected'
  const why = `${protection.why}. Mend the storage, or accept that by repeating --to and --kit`
  const since = protection.protectedAt
  return [{ key: 'backup protection', level: 'warn', what, why, since, command: 'fleetctl backups' }]
}

function own(row: BackupRow, now: number): BackupTrouble[] {
  const { name, problems, overdueAt, test } = row
  const command = row.home === undefined ? 'fleetctl backups' : `fleetctl backups ${name}`
  const trouble = (kind: string, level: 'bad' | 'warn', what: string, problem: Problem | undefined) =>
    problem === undefined ? [] : [{ key: `backup ${kind} ${name}`, level, what, ...problem, command }]
  const why =
    problems.point?.why ??
    (isAhead(row.last?.at, now) ? AHEAD : (makingText(row, now) ?? 'no backup has been made'))
  const late =
    isLate(row, now) && problems.room === undefined ? { since: Math.min(now, overdueAt!), why } : undefined
  const shrunk = problems.shrunk && {
    since: problems.shrunk.since,
    why: `${problems.shrunk.why}. If that is a mistake: fleetctl restore ${name} ${problems.shrunk.point}`,
  }
  const failed = test?.hasFailed ? { since: test.at, why: test.why ?? '' } : undefined
  return [
    ...trouble('overdue', 'bad', `the backup of ${name} is overdue`, late),
    ...trouble('damage', 'bad', `the backups of ${name} were damaged`, problems.damage),
    // Damage fails the test too.
    ...trouble(
      'test',
      'bad',
      `a restore of ${name} has failed its test`,
      problems.damage ? undefined : failed,
    ),
    ...trouble('pace', 'warn', `${name} is backed up less often than it should be`, problems.pace),
    ...trouble('log', 'warn', `PostgreSQL's log of ${name} is behind`, problems.log),
    ...trouble('shrunk', 'warn', `the data of ${name} has lost most of its size`, shrunk),
    ...trouble('prune', 'warn', `old backups of ${name} are not being removed`, problems.prune),
  ]
}

function namesOf(rows: readonly BackupRow[]): string {
  return rows.map(({ name }) => name).join(', ')
}
