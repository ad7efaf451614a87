// The rows of apps.

import type { BackupRow } from '#lib/apps/backup/shapes.ts'
import type { AppBody, ServiceBody } from '#lib/apps/shapes.ts'
import { moveOf, serviceState } from '#lib/troubles/apps.ts'
import { deployText, lastExitText, memoryText, restartsOf } from '../apps/past.ts'
import type { AppRow, ServiceRow, Trouble } from './shapes.ts'
import { byLevel, counted } from './words.ts'

export { appTroubles, moveOf } from '#lib/troubles/apps.ts'

/** `appRow` describes an app that has these troubles. */
export function appRow(app: AppBody, troubles: readonly Trouble[]): AppRow {
  const { name, phase, target, waiting, routes, ports, services } = app
  const move = moveOf(app)
  const record = deployText(app, target)
  const rest =
    phase === 'removed'
      ? 'removed, its data is kept'
      : `revision ${target}, ${phase}${record && `, ${record}`}`
  const calm = move !== undefined ? 'moving' : phase === 'removed' ? 'idle' : 'good'
  const urls = routes.map(({ isPlain, host, path }) => `${isPlain ? 'http' : 'https'}://${host}${path}`)
  return {
    name,
    level: troubles.toSorted(byLevel)[0]?.level ?? calm,
    state: move === undefined ? rest : `${move}${waiting && `, waits for ${waiting}`}`,
    links: [
      ...urls.map(url => ({ text: url, url })),
      ...ports.map(({ address, published }) => ({ text: `port ${address && `${address}:`}${published}` })),
    ],
    services: services.map(service => serviceRow(app, service)),
  }
}

function serviceRow(app: AppBody, service: ServiceBody): ServiceRow {
  const { name, kind, image, ready, wanted, why, isDone } = service
  const { level, dots } = serviceState(app, service)
  const count = isDone ? 'done' : kind !== 'job' ? `${ready}/${wanted}` : ready >= wanted ? 'done' : 'job'
  const restarts = restartsOf(service)
  const facts = [memoryText(service), restarts && counted(restarts, 'restart'), lastExitText(service)]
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

/** `backupText` tells of an app's last backup and last test at the time `now`. */
export function backupText({ everyMs, last, offsite, test }: BackupRow, now: number): string {
  const made = last === undefined ? 'No backup yet' : `Backup ${agoText(now - last.at)}`
  const isProved = Object.values(test?.services ?? {}).includes('passed')
  const result = test?.hasFailed ? 'failed' : isProved ? 'passed' : 'files only'
  if (last === undefined) return everyMs === 0 ? 'Backups are off' : made
  return [
    everyMs === 0 ? `${made}, now off` : made,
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
