// All that the commands for backups print.

import { lossText, shortLossText } from '#lib/apps/backup/loss.ts'
import { sizeText, timeText } from '#lib/apps/backup/points.ts'
import { protectionLines } from '#lib/apps/backup/protection.ts'
import type { BackupRow, BackupsBody, MachineRow, PointsBody, RestoreTest } from '#lib/apps/backup/shapes.ts'
import { backupTroubles, makingText } from '#lib/apps/backup/troubles.ts'
import { formatDuration } from '#lib/cli/duration.ts'
import { columns } from './text.ts'

const CAUSES = {
  timer: 'timed',
  user: 'by hand',
  deploy: 'before a deploy',
  restore: 'before a restore',
  move: 'for a move',
} as const

const DIRECT =
  '--offsite-every has no effect while no other machine takes its backups: each goes off-site. Raise --every to upload less'

/** `backupsLines` lists the backups of all apps, with their troubles and what is still unset. */
export function backupsLines(body: BackupsBody, machines: readonly MachineRow[], now: number): string[] {
  const { apps, cluster, offsite, protection, isTrial } = body
  // Without a log, the age of the last backup says it.
  const hasLoss = apps.some(({ loss }) => loss?.isFollowed)
  const cells = (row: BackupRow): string[] => [
    row.name,
    row.home?.name ?? '-',
    `${agoText(row.last?.at, now)}${row.everyMs === 0 && row.last ? ', off' : ''}`,
    ...(hasLoss ? [row.loss ? shortLossText(row.loss, now) : '-'] : []),
    row.on?.name ?? '-',
    agoText(row.offsite?.at, now),
    row.bytes === undefined ? '-' : sizeText(row.bytes),
    row.test === undefined ? '-' : `${agoText(row.test.at, now)}, ${testText(row.test)}`,
  ]
  const header = [
    'APP',
    'HOME',
    'LAST',
    ...(hasLoss ? ['WOULD LOSE'] : []),
    'ON',
    'OFF-SITE',
    'SIZE',
    'TESTED',
  ]
  const lacking = machines
    .filter(({ state }) => state === 'lacking' || state === 'older')
    .map(({ name }) => name)
  const place = isTrial ? `${offsite}, which this trial only reads` : offsite
  return [
    ...(apps.length === 0 ? ['No app has data.'] : columns([header, ...apps.map(cells)])),
    ...(cluster?.last
      ? [
          `the cluster's keys: ${agoText(cluster.last.at, now)}${cluster.offsite ? `, off-site ${agoText(cluster.offsite.at, now)}` : ''}`,
        ]
      : []),
    `off-site: ${place ?? 'none, so no backup survives the cluster. Set it by fleetctl backups --to URL --kit FILE'}`,
    ...(protection
      ? protectionLines({ ...protection, why: `${protection.why} (tried ${agoText(protection.at, now)})` })
      : []),
    ...(offsite && !isTrial ? uploadLines(apps) : []),
    ...(lacking.length > 0
      ? [
          `note: the extension backup is not on ${lacking.join(', ')}. Add it to coreos.extensions in the user-data`,
        ]
      : []),
    ...[...apps, ...(cluster ? [cluster] : [])].flatMap(row =>
      remarksOf(row, now).map(line => `note: ${row.name}: ${line}`),
    ),
    ...machines.flatMap(machine => oldLines(machine)),
    ...troubleLines(body, now),
  ]
}

/** `pointsLines` lists the backups of one app. */
export function pointsLines(
  row: BackupRow,
  { points, notes, policy }: PointsBody,
  machines: readonly MachineRow[],
  now: number,
): string[] {
  const cells = points.map(point => [
    point.name,
    timeText(point.at, now),
    String(point.revision),
    sizeText(point.bytes),
    point.places.map(place => (point.damaged?.includes(place) ? `${place}(damaged)` : place)).join(','),
    CAUSES[point.cause],
  ])
  const settings = [
    row.everyMs === 0 ? 'no timed backups' : `every ${intervalText(row.everyMs)}`,
    ...(row.offsiteEveryMs ? [`off-site every ${intervalText(row.offsiteEveryMs)}`] : []),
    ...(row.loss?.isFollowed ? ['follow on'] : []),
    `keep ${policy.keep}`,
    ...(policy.on ? [`on ${policy.on}`] : []),
  ]
  const pause = `each backup pauses it for up to ${formatDuration(policy.pauseMs)}, because ${policy.pauses}`
  return [
    ...(points.length === 0
      ? [`${row.name} has no backup.`]
      : columns([['BACKUP', 'TIME', 'REVISION', 'SIZE', 'PLACES', 'MADE'], ...cells])),
    `settings: ${settings.join(', ')}`,
    ...(row.offsite && row.everyMs > 0 ? [`upload: ${uploadText(row)}`] : []),
    ...(row.loss ? [`a restore would lose: ${lossText(row.loss, now)}`] : []),
    ...(row.test
      ? [
          `tested: backup ${row.test.point}${row.test.logAt ? " with PostgreSQL's log" : ''}, ${agoText(row.test.at, now)}, ${testText(row.test)}`,
        ]
      : []),
    ...[
      ...notes,
      ...(policy.pauses ? [pause] : []),
      ...remarksOf(row, now),
      ...(row.test?.why && !row.test.hasFailed ? [row.test.why] : []),
    ].map(line => `note: ${line}`),
    ...machines.flatMap(machine => oldLines(machine, row.name)),
    ...troubleLines({ apps: [row] }, now),
  ]
}

/** `madeLines` tells of a backup that the user has asked for. */
export function madeLines(row: BackupRow, isTested: boolean): string[] {
  const { name, last, on, offsite, problems, test } = row
  const places = [
    ...(on ? [`on ${on.name}`] : []),
    ...(offsite && last && offsite.number >= last.number ? ['off-site'] : []),
  ]
  return [
    `${name}: backup ${last?.number} is ${places.join(' and ')}`,
    ...row.notes.map(note => `note: ${note}`),
    ...(problems.offsite ? [`it is not off-site: ${problems.offsite.why}`] : []),
    ...(isTested && test ? [`test: ${testText(test)}${test.why ? `: ${test.why}` : ''}`] : []),
    ...(isTested && problems.damage ? [problems.damage.why] : []),
  ]
}

/** `intervalText` writes a duration as the flags take it, without units that are 0. */
export function intervalText(ms: number): string {
  return formatDuration(ms)
    .replace(/(?<=\D)0s$/, '')
    .replace(/(?<=h)0m$/, '')
}

/** The sum is left out while it would lack an app. */
function uploadLines(apps: readonly BackupRow[]): string[] {
  const rows = apps.filter(({ everyMs }) => everyMs > 0)
  const uploads = rows.flatMap(({ upload }) => upload ?? [])
  const sum = sizeText(uploads.reduce((bytes, { monthBytes }) => bytes + monthBytes, 0))
  const hasSum = rows.length > 1 && uploads.length === rows.length
  return [
    ...rows.map(row => `upload of ${row.name}: ${uploadText(row)}`),
    ...(hasSum
      ? [`upload of all apps: ${sum} a month${uploads.some(one => one.isProjected) ? ', projected' : ''}`]
      : []),
  ]
}

function uploadText({ upload }: BackupRow): string {
  if (upload === undefined) return 'not measured yet'
  const { monthBytes, isProjected, measuredBytes, measuredMs } = upload
  const basis = `${sizeText(measuredBytes)} in ${spanText(measuredMs)}`
  return `${sizeText(monthBytes)} a month, ${isProjected ? `projected from ${basis}` : 'measured'}`
}

function troubleLines(body: BackupsBody, now: number): string[] {
  return backupTroubles(body, now).map(({ what, why }) => `${what}: ${why}`)
}

/** A failure is told here until it has made a backup overdue. */
function remarksOf(row: BackupRow, now: number): string[] {
  const { point, offsite } = row.problems
  return [
    ...row.notes,
    ...(row.isDirect && row.offsiteEveryMs ? [DIRECT] : []),
    ...[makingText(row, now) ?? []].flat(),
    ...(point ? [`no new backup: ${point.why}`] : []),
    ...(offsite ? [`no copy off-site: ${offsite.why}`] : []),
  ]
}

function oldLines({ name, old }: MachineRow, only?: string): string[] {
  return old
    .filter(({ app }) => only === undefined || app === only)
    .map(({ app, path, isHeld, isUndeployed }) => {
      const fate = isUndeployed
        ? `${app} is not deployed, so it stays until you delete it`
        : isHeld
          ? 'it is also in a backup, and will be deleted'
          : 'no backup has all of it, so it stays until you delete it'
      return `note: ${name} has old data of ${app} in ${path}; ${fate}`
    })
}

function testText({ services, hasFailed, why }: RestoreTest): string {
  const verdicts = Object.entries(services).map(([name, verdict]) => `${name} ${verdict}`)
  return verdicts.join(', ') || (hasFailed ? 'failed' : why ? 'only checked' : 'files only')
}

function agoText(at: number | undefined, now: number): string {
  if (at === undefined) return '-'
  return now - at < 60_000 ? 'just now' : `${spanText(now - at)} ago`
}

function spanText(ms: number): string {
  const minutes = Math.floor(ms / 60_000)
  if (minutes < 120) return `${minutes} min`
  return minutes < 48 * 60 ? `${Math.floor(minutes / 60)} hours` : `${Math.floor(minutes / 1440)} days`
}
