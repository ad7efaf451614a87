import type { BackupRow, BackupsBody, Problem } from './shapes.ts'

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
export function backupTroubles({ apps, cluster }: BackupsBody, now: number): BackupTrouble[] {
  const rows = cluster === undefined ? apps : [...apps, cluster]
  return [...roomTroubles(rows, now), ...offsiteTroubles(rows, now), ...rows.flatMap(row => own(row, now))]
}

/** `isOverdue` tells whether either place has had no new point for too long. */
export function isOverdue(row: BackupRow, now: number): boolean {
  return isPast(row.overdueAt, now) || isPast(row.offsiteOverdueAt, now)
}

function roomTroubles(rows: readonly BackupRow[], now: number): BackupTrouble[] {
  const crowded = rows.filter(({ problems }) => problems.room !== undefined)
  return [...Map.groupBy(crowded, ({ on }) => on?.name ?? '')].map(([machine, group]) => ({
    key: `backup room ${machine}`,
    level: group.some(row => isPast(row.overdueAt, now)) ? 'bad' : 'warn',
    what: `${machine} has too little room for the backups of ${namesOf(group)}`,
    ...group[0]!.problems.room!,
    command: 'fleetctl backups',
  }))
}

function offsiteTroubles(rows: readonly BackupRow[], now: number): BackupTrouble[] {
  // A point that was never made cannot be copied, and has a trouble of its own.
  const late = rows.filter(row => isPast(row.offsiteOverdueAt, now) && !isPast(row.overdueAt, now))
  if (late.length === 0) return []
  const why = late.find(row => row.problems.offsite)?.problems.offsite?.why ?? 'no copy has arrived'
  const since = Math.min(...late.map(row => row.offsiteOverdueAt!))
  const what = `the off-site backups of ${namesOf(late)} are overdue`
  return [{ key: 'backup offsite', level: 'bad', what, why, since, command: 'fleetctl backups' }]
}

function own(row: BackupRow, now: number): BackupTrouble[] {
  const { name, problems, overdueAt, test } = row
  const command = row.home === undefined ? 'fleetctl backups' : `fleetctl backups ${name}`
  const trouble = (kind: string, level: 'bad' | 'warn', what: string, problem: Problem | undefined) =>
    problem === undefined ? [] : [{ key: `backup ${kind} ${name}`, level, what, ...problem, command }]
  const late =
    isPast(overdueAt, now) && problems.room === undefined
      ? { since: overdueAt!, why: problems.point?.why ?? 'no point has been made' }
      : undefined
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
  ]
}

function isPast(time: number | undefined, now: number): boolean {
  return time !== undefined && now >= time
}

function namesOf(rows: readonly BackupRow[]): string {
  return rows.map(({ name }) => name).join(', ')
}
