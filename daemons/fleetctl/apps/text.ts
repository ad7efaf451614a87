// All that the commands for apps print about plans and apps.

import { portName } from '#lib/apps/access/published.ts'
import { portLine } from '#lib/apps/access/reach.ts'
import { failoverLines } from '#lib/apps/failover/status.ts'
import type { RolloutFailure } from '#lib/apps/head.ts'
import { allRoutes, rulesText } from '#lib/apps/ingress/rules.ts'
import { toText } from '#lib/apps/ingress/spelling.ts'
import { urlOf } from '#lib/apps/ingress/wants.ts'
import { badAnswerLine } from '#lib/apps/reports.ts'
import type { ProxyChoices } from '#lib/apps/revision.ts'
import type {
  AppBody,
  AppsBody,
  CertificateBody,
  IngressBody,
  PlanBody,
  ServiceBody,
} from '#lib/apps/shapes.ts'
import { PORT_CLOSED, UNHEALTHY } from '#lib/apps/status/lines.ts'
import { errorsText, latencyText, uncountedLines, urlsText } from '#lib/apps/traffic/text.ts'
import { rootText } from '#lib/apps/translate/root.ts'
import { clockText } from '#lib/text/words.ts'
import { imageLines, imageNotes } from './images.ts'
import { jobLines } from './jobs.ts'
import { maintenanceLines } from './maintenance.ts'
import { lastExitText, memoryText, restartsOf } from './past.ts'
import { changeLines, historyLines } from './revisions.ts'

/** These characters end a line, steer a terminal, or turn the direction of the text. A tab does no harm. */
const CONTROLS = /(?!\t)[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu

export const OLDER_APPD =
  "this machine's earlier release ignores the firewall: its ports are PUBLIC, unless they are at 127.0.0.1"

/** `linesText` ends each line. Names and journals come from others, so a control character is shown as its escape. */
export function linesText(lines: readonly string[]): string {
  const escaped = (char: string): string => (char > '\xff' ? `\\u${hex(char, 4)}` : `\\x${hex(char, 2)}`)
  return lines.map(line => `${line.trimEnd().replaceAll(CONTROLS, escaped)}\n`).join('')
}

/** `jsonText` also escapes the control characters that JSON allows in a string. */
export function jsonText(value: unknown): string {
  const text = JSON.stringify(value, undefined, 2)
  return `${text.replaceAll(CONTROLS, char => (char === '\n' ? char : `\\u${hex(char, 4)}`))}\n`
}

function hex(char: string, digits: number): string {
  return char.charCodeAt(0).toString(16).padStart(digits, '0')
}

/** `planLines` shows the changes of a deploy. */
export function planLines({
  app,
  revision,
  changes,
}: Pick<PlanBody, 'app' | 'revision' | 'changes'>): string[] {
  return [`${app}, revision ${revision}`, ...changeLines(changes)]
}

/** `failureLines` says why a roll-out failed, with the container's last lines. */
export function failureLines({
  service,
  machine,
  reason,
  lines,
  mayHaveChangedData,
  undo,
  undoEarlier,
}: RolloutFailure): string[] {
  const head = `${service === '' ? '' : `${service}: `}failed${machine === '' ? '' : ` on ${machine}`}: ${reason}`
  return [
    lines.length === 0 ? head : `${head}. Its last lines:`,
    ...lines.map(line => `  ${line}`),
    ...(mayHaveChangedData
      ? [
          `note: a job or a service with data had started, and data is not rolled back${undo ? ` unless you run: ${undo}` : ''}`,
        ]
      : []),
    ...(undoEarlier
      ? [
          `note: an earlier failed deploy may have changed the data too. To go back to before that: ${undoEarlier}`,
        ]
      : []),
  ]
}

/** `progressLines` returns a line for each touched service that has arrived at its version, by its name. */
export function progressLines(app: AppBody): Map<string, string> {
  const lines = new Map<string, string>()
  if (app.phase === 'preparing') return lines
  for (const service of app.services.filter(({ name }) => app.touched.includes(name))) {
    const { name, kind, since, instances, wanted, ready } = service
    const own = instances.filter(instance => instance.since === since && instance.state === 'passed')
    if ((kind === 'job' && ready >= wanted) || service.isDone) lines.set(name, `${name}: done`)
    if (
      kind === 'job' ||
      service.isDone ||
      own.length < wanted ||
      own.length < instances.length ||
      wanted === 0
    )
      continue
    const isHome = own.length === 1 && own[0]!.machine?.id === app.home?.id && app.home !== undefined
    lines.set(
      name,
      `${name}: healthy on ${machinesOf(service)}${isHome ? `, the home of ${app.name}'s data` : ''}`,
    )
  }
  return lines
}

/** `startLines` tells of the new instances that start, end, or have no machine. */
export function startLines({ phase, services, touched }: AppBody): string[] {
  if (phase === 'preparing') return []
  return services
    .filter(({ name }) => touched.includes(name))
    .flatMap(({ name, since, instances, why, cause }) =>
      instances
        .filter(instance => instance.since === since)
        .flatMap(({ state, machine }) => {
          // Every new unit waits a moment for its machine. Only a reason of fleet is news.
          // An appd of an older release sends no cause, and its wording no longer changes.
          const isUnplaced = cause ? cause.kind === 'unplaced' : why !== '' && !why.startsWith('waits for ')
          const hasReason = state === 'waiting' && isUnplaced
          if (machine === undefined) return hasReason ? `${name}: ${why}` : []
          if (state === 'restarting') return `${name}: exited on ${machine.name}, and restarts`
          return state === 'starting' ? `${name}: starting on ${machine.name}` : []
        }),
    )
}

/** `checkLines` tells of the health checks and ports for which a roll-out waits. */
export function checkLines(app: AppBody | undefined): string[] {
  return (app?.services ?? []).flatMap(service => {
    const { name, why, cause } = service
    if (why === '') return heldLines(service)
    // An appd of an older release sends no cause, and its wording no longer changes.
    const isCheck = cause
      ? cause.kind === 'check'
      : why.includes(UNHEALTHY) || why.includes(PORT_CLOSED) || why.startsWith('unhealthy')
    return isCheck ? `${name}: ${why}` : []
  })
}

/** While the old instances serve, a service lacks nothing, and only the new ones say why they wait. */
function heldLines({ name, instances }: ServiceBody): string[] {
  return instances.flatMap(({ state, machine, unhealthy, badAnswer, closed }) => {
    const port = badAnswer === undefined ? closed : badAnswerLine(badAnswer)
    const why = unhealthy === undefined ? port : `${UNHEALTHY}: ${unhealthy}`
    return state === 'starting' && machine && why ? `${name}: starts on ${machine.name}: ${why}` : []
  })
}

/** `appsLines` lists all apps. */
export function appsLines({ apps, unreadable }: AppsBody): string[] {
  if (apps.length + unreadable.length === 0)
    return ['No app is deployed. Begin with: fleetctl deploy compose.yaml']
  const table = columns([
    ['APP', 'REVISION', 'HOME', 'STATE'],
    ...apps.map(app => [app.name, String(app.target || '-'), app.home?.name ?? '-', stateOf(app)]),
    ...unreadable.map(({ name, reason }) => [name, '-', '-', reason]),
  ])
  const notes = [
    ...apps.flatMap(accessNotes),
    ...apps.flatMap(imageNotes),
    ...new Set(apps.flatMap(app => app.firewallNotes ?? [])),
  ]
  return [...table, ...trafficLines(apps), ...notes.map(note => `note: ${note}`)]
}

function trafficLines(apps: readonly AppBody[]): string[] {
  const all = apps.flatMap(({ traffic }) => traffic ?? [])
  const rows = all
    .flatMap(({ routes }) => routes)
    .map(one => [urlsText(one.urls), String(one.requests), errorsText(one), latencyText(one)])
  if (rows.length === 0) return []
  return [
    ...columns([['ROUTE, LAST HOUR', 'REQUESTS', '5XX', 'LATENCY'], ...rows]),
    ...[...new Set(all.flatMap(uncountedLines))].map(line => `note: ${line}`),
  ]
}

function accessNotes({ name, published = [], services, jobs = [] }: AppBody): string[] {
  const open = published
    .filter(({ reach }) => reach === 'public')
    .map(port => portName(port) + (port.database === undefined ? '' : ` (${port.database})`))
  const roots = [...services, ...jobs].filter(({ root }) => root !== undefined).map(one => one.name)
  return [
    ...(open.length === 0 ? [] : [`${name} is PUBLIC at ${[...new Set(open)].join(', ')}`]),
    ...(roots.length === 0 ? [] : [`${name} can act as root on all machines (${roots.join(', ')})`]),
  ]
}

/** `appLines` shows one app. `backupAt` is the time of its last backup, if its home is unreachable. */
export function appLines(app: AppBody, now: number, backupAt?: number): string[] {
  const { name, target, services, jobs = [], home, revisions, failure } = app
  // Machines of an older release report neither.
  const hasFacts = services.some(one => restartsOf(one) !== undefined)
  const facts = (...cells: string[]): string[] => (hasFacts ? cells : [])
  const rows = services.map(one => [
    one.name,
    one.isDone ? 'done' : `${one.ready}/${one.wanted}`,
    machinesOf(one) || '-',
    ...facts(String(restartsOf(one) ?? '-'), memoryText(one) || '-'),
    one.why,
  ])
  return [
    `${name}: ${target === 0 ? '' : `revision ${target}, `}${stateOf(app)}`,
    ...(app.pulls ?? []).map(line => `  ${line}`),
    ...(rows.length === 0
      ? []
      : columns([['SERVICE', 'READY', 'MACHINES', ...facts('RESTARTS', 'MEMORY'), 'WHY'], ...rows])),
    ...services.map(lastExitText).flatMap(text => (text === '' ? [] : `last exit: ${text}`)),
    ...jobLines(jobs, now, columns),
    ...imageLines(app, now),
    ...entranceLines(app, now),
    ...trafficLines([app]),
    ...[...services, ...jobs].flatMap(one =>
      one.root === undefined ? [] : `${one.name} ${rootText(one.root)}`,
    ),
    ...(home === undefined ? [] : [`data: on ${home.name}${home.isUp ? '' : ', which is unreachable'}`]),
    ...(app.failover ? failoverLines(app.failover, now) : []),
    ...(backupAt === undefined
      ? []
      : [
          `last backup: ${clockText(backupAt, now)} UTC. To go on from it, and lose what was written since: fleetctl restore ${name}`,
        ]),
    ...(revisions.length === 0 ? [] : [`revisions: ${revisions.join(', ')}`]),
    ...historyLines(app),
    ...(failure === undefined
      ? []
      : [
          `last failure${failure.revision ? `, of revision ${failure.revision}` : ''}:`,
          ...failureLines(failure),
        ]),
  ]
}

/** `entranceLines` shows the ports and routes of an app, and what keeps visitors from them. */
export function entranceLines(app: AppBody, now: number): string[] {
  const { ingress } = app
  return [
    ...portLines(app),
    ...allRoutes(app).map(route => {
      const certificate = route.isPlain
        ? undefined
        : ingress?.certificates.find(({ host }) => host === route.host)
      return `${urlOf(route)} -> ${toText(route)}${rulesText(route)}${certificate ? `, certificate: ${certificateText(certificate, now)}` : ''}`
    }),
    ...(ingress === undefined ? [] : proxyLines(ingress)),
    ...maintenanceLines(app, now),
  ]
}

function portLines({ ports, published, firewallNotes = [] }: AppBody): string[] {
  if (published !== undefined) return [...published.map(portLine), ...firewallNotes]
  const lines = ports.map(
    one => `port ${one.address && `${one.address}:`}${one.published} -> ${one.service}:${one.target}`,
  )
  return lines.length === 0 ? [] : [...lines, OLDER_APPD]
}

function proxyLines({ trustedProxies, hasAccessLog, troubles }: IngressBody & ProxyChoices): string[] {
  return [
    ...(trustedProxies === undefined ? [] : [`trusted proxies: ${trustedProxies.join(', ')}`]),
    ...(hasAccessLog ? ['access log: on'] : []),
    ...troubles,
  ]
}

function certificateText({ expiresAt, isOwn, why, retryAt }: CertificateBody, now: number): string {
  const life = expiresAt === undefined ? 'none yet' : expiresAt < now ? 'expired' : spanText(expiresAt - now)
  if (isOwn) return `${life}, your own`
  const retry = retryAt === undefined || retryAt < now ? '' : ` (next try in ${spanText(retryAt - now)})`
  return why === '' ? life : `${life}; ${why}${retry}`
}

function spanText(ms: number): string {
  const minutes = Math.ceil(ms / 60_000)
  if (minutes >= 2 * 24 * 60) return `${Math.floor(ms / 86_400_000)} days`
  return minutes > 120 ? `${Math.floor(minutes / 60)} hours` : `${minutes} min`
}

function stateOf(app: AppBody): string {
  return phaseOf(app) + (app.maintenance ? ', in MAINTENANCE' : '')
}

function phaseOf({ phase, services, jobs, waiting, ingress, traffic }: AppBody): string {
  if (phase === 'removed') return 'removed, its data is kept'
  if (phase !== 'running' && phase !== 'failed')
    return waiting === '' ? phase : `${phase}, waits for ${waiting}`
  const lasting = services.filter(({ kind }) => kind !== 'job')
  const down = lasting.filter(({ ready, wanted }) => ready === 0 && wanted > 0).length
  const short = lasting.filter(({ ready, wanted }) => ready > 0 && ready < wanted).length
  const some = (count: number, one: string, many: string): string =>
    count === 0 ? '' : `, ${count} of ${lasting.length} services ${count === 1 ? one : many}`
  const isTroubled = ingress?.troubles.length || ingress?.certificates.some(({ why }) => why !== '')
  return (
    phase +
    some(down, 'is down', 'are down') +
    some(short, 'lacks instances', 'lack instances') +
    (jobs?.some(({ failure }) => failure) ? ', a job has failed' : '') +
    (traffic?.routes.some(({ isFailing }) => isFailing) ? ', a route mostly answers 5xx' : '') +
    (isTroubled ? ', a port or route has trouble' : '')
  )
}

function machinesOf({ instances }: ServiceBody): string {
  return [...new Set(instances.flatMap(({ machine }) => machine?.name ?? []))].sort().join(',')
}

/** `columns` aligns the cells of rows. */
export function columns(rows: readonly (readonly string[])[]): string[] {
  const widths = rows[0]!.map((_, at) => Math.max(...rows.map(row => row[at]!.length)))
  return rows.map(row => row.map((cell, at) => cell.padEnd(widths[at]!)).join('  '))
}
