// The rows of apps.

import { portName, portWay } from '#lib/apps/access/published.ts'
import { whoText } from '#lib/apps/access/reach.ts'
import { imageText } from '#lib/apps/auto-update/status.ts'
import { lossText } from '#lib/apps/backup/loss.ts'
import type { BackupRow } from '#lib/apps/backup/shapes.ts'
import { allRoutes, rulesText } from '#lib/apps/ingress/rules.ts'
import { toText } from '#lib/apps/ingress/spelling.ts'
import { urlOf } from '#lib/apps/ingress/wants.ts'
import type { JobBody } from '#lib/apps/jobs/shapes.ts'
import { nextText, outcomeText, runName, scheduleText } from '#lib/apps/jobs/status.ts'
import type { AppBody, ServiceBody } from '#lib/apps/shapes.ts'
import type { AppTraffic } from '#lib/apps/traffic/shapes.ts'
import { trafficText, uncountedLines, urlsText } from '#lib/apps/traffic/text.ts'
import { rootText } from '#lib/apps/translate/root.ts'
import { moveOf, serviceState } from '#lib/troubles/apps.ts'
import { jobTroubles } from '#lib/troubles/jobs.ts'
import { deployText, lastExitText, memoryText, restartsOf } from '../apps/past.ts'
import type { AccessRow, AppRow, ServiceRow, Trouble } from './shapes.ts'
import { byLevel, counted } from './words.ts'

export { appTroubles, moveOf } from '#lib/troubles/apps.ts'

/** `appRow` describes an app that has these troubles. */
export function appRow(app: AppBody, troubles: readonly Trouble[], now = 0): AppRow {
  const { name, phase, target, waiting, services } = app
  // An older appd does not say who reaches them.
  const ports = app.published === undefined ? app.ports : []
  const access = accessRows(app)
  const move = moveOf(app)
  const record = deployText(app, target)
  const rest =
    phase === 'removed'
      ? 'removed, its data is kept'
      : `revision ${target}, ${phase}${record && `, ${record}`}`
  const calm = move !== undefined || app.maintenance ? 'moving' : phase === 'removed' ? 'idle' : 'good'
  const urls = allRoutes(app).map(urlOf)
  return {
    name,
    level: troubles.toSorted(byLevel)[0]?.level ?? calm,
    state:
      (app.maintenance ? 'in maintenance, ' : '') +
      (move === undefined ? rest : `${move}${waiting && `, waits for ${waiting}`}`),
    links: [
      // No browser can open a wildcard.
      ...urls.map(url => ({ text: url, ...(!url.includes('*') && { url }) })),
      ...ports.map(({ address, published }) => ({ text: `port ${address && `${address}:`}${published}` })),
    ],
    ...(app.traffic && { traffic: trafficRows(app.traffic) }),
    ...(access.length > 0 && { access }),
    services: [
      ...services.map(service => serviceRow(app, service, now)),
      ...(app.jobs ?? []).map(job => jobRow(app, job, now)),
    ],
  }
}

function trafficRows(traffic: AppTraffic): AccessRow[] {
  // The page shows only the first rows of a long list.
  const routes = traffic.routes.toSorted((a, b) => Number(b.isFailing ?? 0) - Number(a.isFailing ?? 0))
  return [
    ...routes.map(one => ({
      what: urlsText(one.urls),
      text: trafficText(one),
      isWarning: one.isFailing === true,
    })),
    ...uncountedLines(traffic).map(text => ({ what: 'not counted', text, isWarning: true })),
  ]
}

/** These are no troubles: a user may want each of them, and a trouble that lasts sends an alert. */
function accessRows(app: AppBody): AccessRow[] {
  const { published = [], firewallNotes = [], services, jobs = [] } = app
  const rows = [
    ...allRoutes(app)
      .filter(route => route.redirect !== undefined || rulesText(route) !== '')
      .map(route => ({ what: urlOf(route), text: toText(route) + rulesText(route), isWarning: false })),
    ...published.map(port => ({
      what: `${portName(port)} ${portWay(port)}`,
      text: whoText(port),
      isWarning: port.warning !== undefined,
    })),
    ...firewallNotes.map(text => ({ what: 'firewall', text, isWarning: true })),
    ...[...services, ...jobs].flatMap(({ name, root }) =>
      root ? { what: name, text: rootText(root), isWarning: true } : [],
    ),
  ]
  // The page shows only the first rows of a long list.
  return rows.sort((a, b) => Number(b.isWarning) - Number(a.isWarning))
}

function freshnessOf({ images }: AppBody, service: string, now: number): string | undefined {
  const image = images?.find(({ services }) => services.includes(service))
  return image && imageText(image, now)
}

function serviceRow(app: AppBody, service: ServiceBody, now: number): ServiceRow {
  const { name, kind, image, ready, wanted, why, isDone } = service
  const { level, dots } = serviceState(app, service)
  const count = isDone ? 'done' : kind !== 'job' ? `${ready}/${wanted}` : ready >= wanted ? 'done' : 'job'
  const restarts = restartsOf(service)
  const facts = [
    memoryText(service),
    restarts && counted(restarts, 'restart'),
    lastExitText(service),
    freshnessOf(app, name, now),
  ]
    .filter(Boolean)
    .join(' · ')
  return {
    name,
    image: image.replace(/@sha256:.*/, ''),
    level,
    ready: count,
    why,
    dots,
    ...(facts !== '' && { facts }),
  }
}

function jobRow(app: AppBody, job: JobBody, now: number): ServiceRow {
  const { name, image, schedule, runs, instances, pausedBy } = job
  const { dots } = serviceState(app, {
    name,
    kind: 'job',
    image,
    since: 0,
    ready: 0,
    wanted: 0,
    why: '',
    instances,
  })
  const last = runs.findLast(({ unit }) => unit !== undefined)
  const isTroubled = jobTroubles(app, job, now).length > 0
  const outcome = last ? `${runName(last, now)}: ${outcomeText(last, now)}` : 'no run yet'
  const next = schedule && (pausedBy ? nextText(job, now) : `next ${nextText(job, now)}`)
  return {
    name,
    image: image.replace(/@sha256:.*/, ''),
    level: isTroubled ? 'warn' : pausedBy ? 'idle' : dots.length > 0 ? 'moving' : 'good',
    ready: 'job',
    why: isTroubled ? outcome : '',
    facts: [scheduleText(schedule), next, !isTroubled && outcome, freshnessOf(app, name, now)]
      .filter(Boolean)
      .join(' · '),
    dots,
  }
}

/** `backupText` tells of an app's last backup and last test at the time `now`. */
export function backupText({ everyMs, last, offsite, test, loss }: BackupRow, now: number): string {
  const made = last === undefined ? 'No backup yet' : `Backup ${agoText(now - last.at)}`
  const verdicts = Object.entries(test?.services ?? {})
  const unproved = verdicts.filter(([, verdict]) => verdict !== 'passed').map(([name]) => name)
  const passed = unproved.length === 0 ? 'passed' : `passed, but ${unproved.join(', ')} files only`
  const result = test?.hasFailed ? 'failed' : unproved.length < verdicts.length ? passed : 'files only'
  if (last === undefined) return everyMs === 0 ? 'Backups are off' : made
  return [
    everyMs === 0 ? `${made}, now off` : made,
    loss && `a restore would lose ${lossText(loss, now)}`,
    offsite && `off-site ${agoText(now - offsite.at)}`,
    test === undefined ? 'not tested yet' : `restore tested ${agoText(now - test.at)}: ${result}`,
  ]
    .filter(Boolean)
    .join(' · ')
}

function agoText(ms: number): string {
  const minutes = Math.floor(ms / 60_000)
  if (minutes < 1) return 'just now'
  if (minutes < 120) return `${minutes} min ago`
  return minutes < 48 * 60
    ? `${Math.floor(minutes / 60)} hours ago`
    : `${Math.floor(minutes / (24 * 60))} days ago`
}
