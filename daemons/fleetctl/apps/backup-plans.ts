// The plans that `fleetctl backups` shows before it changes something.

import { type Offsite, shownUrl } from '#lib/apps/backup/offsite.ts'
import { timeText } from '#lib/apps/backup/points.ts'
import { surplus } from '#lib/apps/backup/retention.ts'
import { changePolicy, type PolicyChanges } from '#lib/apps/backup/settings.ts'
import type { BackupsBody, PointsBody } from '#lib/apps/backup/shapes.ts'
import { intervalText } from './backups.ts'

type Points = PointsBody['points']

export const STAYS_OFFSITE = 'note: the off-site place is append-only, so its copies stay until you prune it'

const FOLLOWS =
  "PostgreSQL's log is sent to the backup machine, and a restore replays it. To undo a mistake, name a backup: fleetctl restore APP BACKUP"

/** `policyPlan` also refuses the values that need no cluster to be judged. @throws UserError */
export function policyPlan(name: string | undefined, changes: PolicyChanges, points: Points = []): string[] {
  const { on, skip = [], ...plain } = changes
  const { keep, failoverMs } = changePolicy({}, plain, { machineNamed: word => ({ id: word, name: word }) })
  const words = Object.entries({ ...plain, ...(on !== undefined && { on }) }).concat(
    skip.map(word => ['skip', word]),
  )
  const stored = points.map(point => ({
    ...point,
    id: '',
    damaged: undefined,
    isWhole: true,
    isRepaired: false,
  }))
  const share = keep && points.length > 0 ? `: ${surplus(stored, keep).length} of ${points.length} now` : ''
  return [
    `The backups of ${name ?? 'all apps'} get ${words.map(([flag, word]) => (word === '' ? `the default of --${flag}` : `--${flag} ${word}`)).join(', ')}.`,
    ...(keep ? [`Backups that this does not keep are deleted within a day, also off-site${share}.`] : []),
    ...(changes.every === 'off' ? ['No more timed backups are made, and none before a deploy.'] : []),
    ...(skip.some(word => word !== '') ? ['Later backups leave out the skipped data.'] : []),
    ...(changes.follow === 'on' ? [FOLLOWS] : []),
    ...(on ? [`The backups move to ${on}.`] : []),
    ...(failoverMs ? failoverPlan(changes) : []),
  ]
}

function failoverPlan({ failover, follow }: PolicyChanges): string[] {
  return [
    `When the home has been gone for ${failover}, the backup machine restores the app by itself.`,
    "That loses what was written since the last backup. It stays on the old home's disk.",
    ...(follow === 'off'
      ? []
      : [
          'PostgreSQL loses about a second while its log is followed; fleetctl backups APP shows whether it is.',
        ]),
    'A home that reaches neither etcd nor the backup machine for 2 minutes freezes the app. With three machines,',
    'the app so stops if both other machines are down, until you run sudo appctl unfence APP on the home.',
  ]
}

/**
 * `intervalPlan` says what `--offsite-every` saves, and what a loss of the cluster then costs.
 *
 * @param body has the off-site place as it will be after the command
 * @throws UserError
 */
export function intervalPlan(name: string | undefined, changes: PolicyChanges, body: BackupsBody): string[] {
  const word = changes['offsite-every']
  if (word === undefined) return []
  const words = { 'offsite-every': word, every: changes.every ?? '' }
  const { offsiteEveryMs, everyMs } = changePolicy({}, words, { machineNamed: id => ({ id, name: id }) })
  const rows = body.apps.filter(row => row.name === (name ?? row.name))
  const isShorter = rows.some(row => (row.offsiteEveryMs ?? 0) > (offsiteEveryMs ?? 0))
  const backlog = isShorter
    ? ['If the interval gets shorter, the older backups that it asks for are sent too.']
    : []
  if (offsiteEveryMs === undefined) return backlog
  const pointMs = everyMs ?? Math.max(0, ...rows.map(row => row.everyMs))
  const loss =
    pointMs > 0
      ? `up to ${intervalText(offsiteEveryMs + pointMs)} of writes are lost`
      : `up to ${intervalText(offsiteEveryMs)} more of writes are lost than otherwise`
  const direct = rows.flatMap(row => (row.isDirect ? row.name : [])).join(', ')
  return [
    `One timed backup in ${intervalText(offsiteEveryMs)} goes off-site. Backups by hand, and before deploys and restores, go at once.`,
    `If the whole cluster is lost, or an app's home and its backup machine, ${loss}.`,
    ...backlog,
    ...(body.offsite === undefined ? ['note: this has no effect until --to sets an off-site place'] : []),
    ...(direct === ''
      ? []
      : [
          `note: this has no effect on ${direct} while no other machine takes the backups: each goes off-site. Raise --every to upload less`,
        ]),
  ]
}

/**
 * `placePlan` describes `--to` and `--kit`.
 *
 * @param to is undefined without `--to`; `present` is the place that is set now
 */
export function placePlan(
  to: { offsite: Offsite | undefined; present: string | undefined; hasInterval?: boolean } | undefined,
  kit: string,
): string[] {
  const url = to?.offsite && shownUrl(to.offsite.url)
  return [
    ...(kit === '' ? [] : [`${kit} gets the password of the backups, and the login of the off-site place.`]),
    ...(url === undefined
      ? []
      : [
          `${to?.hasInterval ? 'The backups that --offsite-every asks for' : 'All backups'} will be sent to ${url}.`,
        ]),
    ...(to?.present !== undefined && to.present !== url
      ? [`${to.present} gets no more backups, and keeps those that it has.`]
      : []),
    ...(to !== undefined && url === undefined && to.present === undefined
      ? ['No off-site place is set.']
      : []),
  ]
}

/** `deletionPlan` describes `--delete`. */
export function deletionPlan(
  name: string,
  { points: all, notes }: PointsBody,
  now: number,
  isAppendOnly = false,
): string[] {
  const isDeleted = (place: string): boolean => !isAppendOnly || place !== 'off-site'
  const points = all.filter(({ places }) => places.some(isDeleted))
  const places = [...new Set(points.flatMap(point => point.places))].filter(isDeleted).join(', ')
  const span = (): string => `from ${timeText(points.at(-1)!.at, now)} to ${timeText(points[0]!.at, now)}`
  return [
    points.length === 0
      ? `${name} has no backup within reach.`
      : `All backups of ${name} will be deleted at ${places}: ${points.length}, ${span()}.`,
    ...notes.map(note => `note: ${note}`),
    ...(isAppendOnly ? [STAYS_OFFSITE] : []),
  ]
}

/** `damagePlan` describes `--delete-damaged` for one app. */
export function damagePlan(name: string, points: Points): string[] {
  return points.flatMap(({ name: point, places, damaged = [] }) => {
    if (damaged.length === 0) return []
    const sound = places.filter(place => !damaged.includes(place))
    const rest =
      sound.length > 0
        ? `It stays at ${sound.join(', ')}`
        : 'No other place has it, so its sound files are lost too'
    return `Backup ${point} of ${name} will be deleted at ${damaged.join(', ')}. ${rest}.`
  })
}
