// The refusals and the plan of `recover --before`: docs/break-in.md, "After a break-in".
// The intruder has read all that the old cluster had. So its secrets stay behind, and all that returns is listed.

import { formatDuration } from '../../cli/duration.ts'
import { UserError } from '../../errors.ts'
import type { UnitBody } from '../../fleet/shapes.ts'
import { decodePath } from '../../http/escapes.ts'
import { portName, portWay, publishedOf } from '../access/published.ts'
import { allRoutes, rulesText } from '../ingress/rules.ts'
import { toText } from '../ingress/spelling.ts'
import type { Revision } from '../revision.ts'
import { rootReasons } from '../translate/root.ts'
import type { ClusterManifest } from './manifest.ts'
import { type Kit, type Offsite, shownUrl } from './offsite.ts'
import { keepText, type Policy } from './settings.ts'

/** RFC 3339, as rclone takes it. Without a zone the two programs might mean different hours. */
const TIME = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d)$/
const LOGINS = '/_orlop/logins/'

/** `parseBefore` reads the value of `--before`. @throws UserError */
export function parseBefore(word: string, now: number): number {
  const [[, day] = [], at] = [TIME.exec(word) ?? undefined, Date.parse(word)]
  // Date takes the 31st of any month.
  if (day === undefined || Number.isNaN(at) || !new Date(day).toISOString().startsWith(day))
    throw new UserError(`--before ${JSON.stringify(word)} is invalid`, 'write it as 2027-01-04T22:00:00Z')
  if (at > now) throw new UserError(`--before ${word} is in the future`, 'name a time before the break-in')
  return at
}

/** `requireNewPlace` refuses a place or a login that the intruder is known to have. @throws UserError */
export function requireNewPlace({ offsite: old }: Kit, from: Offsite, to: Offsite): void {
  if (isSamePlace(to, from) || (old !== undefined && isSamePlace(to, old)))
    throw new UserError('--to names a place that has the old backups', 'choose an empty one')
  if (old !== undefined && secretsOf(to).some(secret => secretsOf(old).includes(secret)))
    throw new UserError(
      '--to has the login of the old kit, which the intruder has too',
      'revoke that login, and make another',
    )
}

/** `isSamePlace` overlooks the login, the case of letters, and whether TLS is used. */
export function isSamePlace(one: Offsite, other: Offsite): boolean {
  const plain = ({ url }: Offsite): string =>
    shownUrl(url)
      .toLowerCase()
      .replace(/https?:\/\//, '')
  return plain(one) === plain(other)
}

function secretsOf({ url, variables, sshKey }: Offsite): string[] {
  const secrets = [
    variables.AWS_SECRET_ACCESS_KEY,
    variables.RESTIC_REST_PASSWORD,
    decodePath(URL.parse(url.replace(/^rest:/, ''))?.password ?? ''),
    sshKey?.replaceAll(/\s/g, ''),
  ]
  return secrets.flatMap(secret => secret || [])
}

/** `unitLines` shows each unit with all its commands. None is shortened, since the end of one may be what matters. */
export function unitLines(units: readonly UnitBody[]): string[] {
  if (units.length === 0) return ['There is no unit besides those of apps.']
  return units.flatMap(({ name, desiredState = 'inactive', options = [] }) => [
    `unit ${name}, ${desiredState}`,
    ...options.flatMap(option =>
      option.name.startsWith('Exec') ? `  ${option.name}=${option.value ?? ''}` : [],
    ),
  ])
}

/** `revisionLines` shows what an app will run and open, and none of its secrets. @param data the keys in its backup */
export function revisionLines(revision: Revision, data: readonly string[]): string[] {
  const { deployed, services, choices, jobs = [] } = revision
  const lists = {
    data,
    jobs: jobs.map(({ name, schedule }) => `${name} (${schedule?.cron ?? 'by hand'})`),
    published: publishedOf(revision).map(port => `${portName(port)} ${portWay(port)}`),
    routes: allRoutes(revision).map(
      route => `${route.host}${route.path} -> ${toText(route)}${rulesText(route)}`,
    ),
    'trusted proxies': choices.trustedProxies ?? [],
    'certificates from': choices.acme ? [choices.acme] : [],
    'your own certificates, with their old keys': Object.keys(choices.certificates ?? {}),
  }
  return [
    ...(deployed ? [`deployed ${exactTime(deployed.at)}${deployed.by && ` by ${deployed.by}`}`] : []),
    ...services.map(service => {
      const reasons = rootReasons(service, revision).join('; ')
      return `service ${service.name}: ${service.image.reference}${reasons && `, ROOT on all machines by ${reasons}`}`
    }),
    ...Object.entries(lists).flatMap(([name, list]) =>
      list.length > 0 ? `${name}: ${list.join(', ')}` : [],
    ),
  ].map(line => `  ${line}`)
}

/** `policyLines` shows the settings of backups, by which an intruder could have ended them. */
export function policyLines({ all, apps }: ClusterManifest['policies']): string[] {
  return [['all apps', all] as const, ...Object.entries(apps)].flatMap(([name, policy]) => {
    const flags = flagsOf(policy)
    return flags.length > 0 ? `The backups of ${name} get ${flags.join(' ')}.` : []
  })
}

function flagsOf({ everyMs, keep, pauseMs, skip = [] }: Policy): string[] {
  return [
    ...(everyMs === undefined ? [] : [`--every ${everyMs === 0 ? 'off' : formatDuration(everyMs)}`]),
    ...(keep ? [`--keep ${keepText(keep)}`] : []),
    ...(pauseMs === undefined ? [] : [`--pause ${formatDuration(pauseMs)}`]),
    ...skip.map(key => `--skip ${key}`),
  ]
}

/** `leftBehind` names the secrets of the old cluster that a plain `recover` would bring, each with what to do. */
export function leftBehind({ keys }: ClusterManifest): string[] {
  const names = Object.keys(keys)
  const registries = names.flatMap(key => (key.startsWith(LOGINS) ? key.slice(LOGINS.length) : []))
  return [
    registries.length > 0 &&
      `the logins for ${registries.join(', ')} stay behind: revoke them, and run fleetctl login with new ones`,
    names.some(key => key.startsWith('/_orlop/alerts/')) &&
      'the URLs of alerts stay behind: revoke them, and run fleetctl alerts --to URL with new ones',
    names.some(key => key.startsWith('/_orlop/dns/')) &&
      'the token for DNS stays behind: revoke it, check all records of its zones, and run fleetctl dns --provider PROVIDER with a new one',
    names.some(key => key.startsWith('/_orlop/acme/')) &&
      'the certificates and the ACME account stay behind, and new ones are ordered: have the old ones revoked',
  ].filter(line => line !== false)
}

/** `exactTime` has the day and the seconds, since the user compares it with logs. */
export function exactTime(at: number): string {
  return `${new Date(at).toISOString().slice(0, 19).replace('T', ' ')} UTC`
}
