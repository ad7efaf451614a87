import { withAppPaths } from '../mounted.ts'
import type { AppState } from '../rollout/view.ts'
import { offsiteEveryOf } from './interval.ts'
import { lossOf } from './loss.ts'
import { shownUrl } from './offsite.ts'
import { type HomeRecord, NO_KEEPER, type RecordSource, writableOffsite } from './records.ts'
import { everyOf, graceOf, isAhead, paceOf } from './schedule.ts'
import { policyOf, type Settings } from './settings.ts'
import type { BackupRow, BackupsBody, Point, Problem } from './shapes.ts'
import { uploadOf } from './upload.ts'

export const CLUSTER_MINUTES = 60
/** A place may be away for a day or two, and loses nothing by being pruned later. */
const UNPRUNED_MINUTES_MAX = 3 * 24 * 60
const CROWDED = 'new backups go off-site only. Free some room there, or add a machine'
const TAKEN =
  'another cluster has been recovered from this place, so this one writes there no more. Both run the apps: power one off, and if this one stays, give it another place by --to'

interface Scene {
  records: RecordSource
  settings: Settings | undefined
  minuteMs: number
  now: number
}

/** `backupsOf` describes the backups of all apps that have data or backups. It asks no machine. */
export function backupsOf(
  records: RecordSource,
  apps: readonly AppState[],
  minuteMs: number,
  now = Number.POSITIVE_INFINITY,
): BackupsBody {
  const settings = records.get('settings')
  const scene = { records, settings, minuteMs, now }
  const names = new Set([
    ...apps.flatMap(app => (app.head.made.length > 0 ? app.name : [])),
    ...records.apps(),
  ])
  const rowOf = (name: string): BackupRow =>
    appRow(
      name,
      apps.find(app => app.name === name),
      scene,
    )
  return {
    ...(settings?.offsite && { offsite: shownUrl(settings.offsite.url) }),
    ...(settings?.offsite?.protection && { protection: settings.offsite.protection }),
    ...(settings?.isTrial && { isTrial: true }),
    ...(isTaken(scene) && { isTaken: true }),
    apps: [...names].sort().map(rowOf),
    ...(settings && { cluster: clusterRow(settings, apps.length > 0, scene) }),
  }
}

function appRow(name: string, app: AppState | undefined, scene: Scene): BackupRow {
  const { records, settings, minuteMs } = scene
  const [record, kept = NO_KEEPER] = [records.get(`home.${name}`), records.get(`keeper.${name}`)]
  const { home, phase = 'removed', good = 0, target = 0 } = app?.head ?? {}
  const made = app ? withAppPaths(app.head, app.revisions.get(good || target)).made : []
  const isLive = settings !== undefined && made.length > 0 && !phase.startsWith('remov')
  const policy = policyOf(settings, name)
  const everyMs = isLive ? everyOf(policy, record, minuteMs) : 0
  const paceMs = record?.failures === 0 ? paceOf(record) : 0
  const deployedAt = app?.revisions.get(good || target)?.deployed?.at ?? 0
  // A home without the extension writes no record, and its backups must not be missed in silence.
  const since = record?.since ?? Math.max(deployedAt, settings?.since ?? 0)
  const lack =
    record?.home.id === home?.id
      ? undefined
      : record === undefined
        ? `${home?.name} lacks the extension backup`
        : `${home?.name} has not begun its backups. If that lasts, it lacks the extension backup`
  const offsite = record?.isDirect ? record.last : placed(kept.offsite, settings)
  const graceMs = graceOf(Math.max(everyMs, paceMs), minuteMs)
  const intervalMs = offsiteEveryOf(policy, record, minuteMs)
  const dues = everyMs > 0 && duesOf(since, graceMs, record?.last, offsite, scene, intervalMs)
  const isUploading = everyMs > 0 && record !== undefined && writableOffsite(records) !== undefined
  const log = isLive ? lossOf({ policy, record, kept, homeId: home?.id }, scene) : undefined
  const slow = `a backup takes ${Math.ceil((record?.tookMs ?? 0) / 1000)} s, and the next one waits five times as long. Raise --every, or --skip data`
  return defined({
    name,
    home: home ?? record?.home,
    everyMs,
    on: record?.on && !record.isDirect ? { id: record.on.id, name: record.on.name } : undefined,
    last: record?.last,
    offsite,
    offsiteEveryMs: policy.offsiteEveryMs,
    isDirect: record?.isDirect,
    upload: isUploading ? uploadOf(kept.uploads, { policy, home: record, minuteMs }) : undefined,
    loss: log?.loss,
    begunAt: isLive ? record?.begunAt : undefined,
    bytes: kept.bytes,
    test: kept.test,
    ...dues,
    problems: defined({
      point: everyMs > 0 && lack !== undefined ? { since, why: lack } : isLive ? record?.problem : undefined,
      offsite: offsiteProblem(kept.offsiteProblem, scene),
      damage: kept.damage && { since: kept.damage.since, why: kept.damage.why },
      room:
        isLive && record?.crowded
          ? { ...record.crowded, why: CROWDED }
          : kept.room && { since: kept.room.since, why: kept.room.why },
      prune: pruneProblem(kept.pruneProblem, scene),
      shrunk: isLive ? shrunkOf(record) : undefined,
      pace: everyMs > 0 && paceMs > everyMs ? { since: record!.triedAt, why: slow } : undefined,
      log: log?.problem,
    }),
    notes: phase.startsWith('remov')
      ? [`it is undeployed, and its backups stay until fleetctl backups ${name} --delete`]
      : [...(record?.notes ?? []), ...(log?.notes ?? [])],
  })
}

function clusterRow(settings: Settings, hasApps: boolean, scene: Scene): BackupRow {
  const record = scene.records.get('cluster')
  const isOn = settings.offsite !== undefined || (hasApps && settings.all.everyMs !== 0)
  const everyMs = isOn ? CLUSTER_MINUTES * scene.minuteMs : 0
  const offsite = placed(record?.offsite, settings)
  return defined({
    name: 'the cluster',
    everyMs,
    on: record?.on,
    last: record?.last,
    offsite,
    ...(isOn && duesOf(settings.since, graceOf(everyMs, scene.minuteMs), record?.last, offsite, scene)),
    problems: defined({
      point: record?.problem,
      offsite: offsiteProblem(record?.offsiteProblem, scene),
      damage: record?.damage && { since: record.damage.since, why: record.damage.why },
      prune: pruneProblem(record?.pruneProblem, scene),
    }),
    notes: record?.notes ?? [],
  })
}

function duesOf(
  start: number,
  graceMs: number,
  last: Point | undefined,
  offsite: Point | undefined,
  scene: Scene,
  offsiteEveryMs = 0,
): Pick<BackupRow, 'overdueAt' | 'offsiteOverdueAt'> {
  const { settings, now } = scene
  const latest = (...times: (number | undefined)[]): number =>
    Math.max(0, ...times.flatMap(at => (at === undefined || isAhead(at, now) ? [] : at)))
  const since = latest(start, settings?.since)
  const overdueAt = latest(since, last?.at) + graceMs
  const place = settings?.isTrial ? undefined : settings?.offsite
  if (place === undefined) return { overdueAt }
  const from = latest(since, place.since, offsite?.at)
  // The interval counts once: three of a week would hide a dead place for most of a month.
  return { overdueAt, offsiteOverdueAt: isTaken(scene) ? from : from + offsiteEveryMs + graceMs }
}

function isTaken({ records, settings }: Scene): boolean {
  return settings?.offsite !== undefined && !settings.isTrial && writableOffsite(records) === undefined
}

function offsiteProblem(problem: BackupRow['problems']['offsite'], scene: Scene) {
  const { offsite, isTrial } = scene.settings ?? {}
  if (offsite === undefined || isTrial) return undefined
  return isTaken(scene) ? { since: offsite.since, why: TAKEN } : problem
}

function pruneProblem(problem: Problem | undefined, { minuteMs, now }: Scene): Problem | undefined {
  return problem !== undefined && now - problem.since >= UNPRUNED_MINUTES_MAX * minuteMs ? problem : undefined
}

function shrunkOf(record: HomeRecord | undefined): BackupRow['problems']['shrunk'] {
  const { shrunk, generation } = record ?? {}
  return shrunk && record?.last?.generation === generation
    ? { since: shrunk.since, why: shrunk.why, point: shrunk.point }
    : undefined
}

/** A copy in an earlier off-site place does not count. */
function placed(copy: { point: Point; place: number } | undefined, settings: Settings | undefined) {
  return copy !== undefined && copy.place === settings?.offsite?.since ? copy.point : undefined
}

/** `defined` leaves out the fields that are undefined. */
export function defined<T extends object>(value: { [Key in keyof T]: T[Key] | undefined }): T {
  return Object.fromEntries(Object.entries(value).filter(([, field]) => field !== undefined)) as T
}
