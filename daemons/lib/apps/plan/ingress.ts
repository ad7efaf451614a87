// The part of a plan about ports and routes.

import type { Firewalls } from '../access/reach.ts'
import { allRoutes, isRuled, rememberedChoices, rulesText } from '../ingress/rules.ts'
import { placeOf, routeKey, toText } from '../ingress/spelling.ts'
import { IGNORED_CHOICES, IGNORED_RULES, INSTALL_INGRESS } from '../ingress/status.ts'
import { isWebPort, LETS_ENCRYPT, needsKnownChoices, overlap, sourceOf, urlOf } from '../ingress/wants.ts'
import type { Revision } from '../revision.ts'
import type { AppState } from '../rollout/view.ts'
import type { Change } from '../shapes.ts'
import { ruleClash } from './guards.ts'
import { portChanges } from './ports.ts'

/** `Proxies` names the machines with and without the extension. One that did not answer is in neither list. */
export interface Proxies {
  having: string[]
  lacking: string[]
  /** The machines whose proxy is known to be of an earlier release. */
  older?: string[]
  /** Those whose proxy does not know the rules of x-routes. */
  withoutRules?: string[]
  /** Those that cannot order the certificate of a wildcard. */
  withoutDns?: string[]
  /** The hosts whose last order has failed, with the authority that was asked. */
  failed?: { host: string; url: string }[]
}

/** `needsProxy` tells whether a revision has ports or routes. */
export function needsProxy(revision: Revision): boolean {
  return revision.ports.length + allRoutes(revision).length > 0
}

/** `proxyRemarks` returns what a plan says about machines without the extension, or of an earlier release. */
export function proxyRemarks(
  revision: Revision,
  proxies?: Proxies,
  running?: Revision,
): { notes: string[]; refusals: string[] } {
  if (!needsProxy(revision) || proxies === undefined) return { notes: [], refusals: [] }
  const { having, lacking, older = [], withoutRules = [] } = proxies
  if (having.length === 0 && lacking.length > 0)
    return {
      notes: [],
      refusals: [
        `ports and routes: they need the extension ingress, and no machine has it. ${INSTALL_INGRESS}`,
      ],
    }
  const notes = []
  if (lacking.length > 0)
    notes.push(
      `ports and routes do not answer on ${lacking.toSorted().join(', ')}, for lack of the extension ingress`,
    )
  if (older.length > 0 && needsKnownChoices([revision.choices, ...allRoutes(revision)]))
    notes.push(`the proxy on ${older.toSorted().join(', ')} needs an update: ${IGNORED_CHOICES}`)
  const [had, has] = [rulesOf(running), rulesOf(revision)]
  if (withoutRules.length === 0 || has.length === 0) return { notes, refusals: [] }
  const proxy = `the proxy on ${withoutRules.toSorted().join(', ')}`
  // Rules that run must not hold up the deploy of another change, nor that of a new password.
  if (has.every(rule => had.includes(rule)))
    return { notes: [...notes, `${proxy} needs an update: ${IGNORED_RULES}`], refusals: [] }
  const why = `${proxy} knows no redirect, allow, users, compress or wildcard. Update the machines first`
  return { notes, refusals: [`x-routes: ${why}`] }
}

function rulesOf(revision: Revision | undefined): string[] {
  return (revision ? allRoutes(revision) : []).flatMap(route => [
    ...(isRuled(route) ? [`ruled ${placeOf(route)}`] : []),
    ...(route.isCompressed ? [`compressed ${placeOf(route)}`] : []),
  ])
}

/** `clashes` refuses the ports and routes that other apps have. */
export function clashes(revision: Revision, apps: readonly AppState[]): string[] {
  const others = apps
    .filter(({ name }) => name !== revision.app)
    .flatMap(({ head, revisions }) => [head.good, head.target].flatMap(number => revisions.get(number) ?? []))
  const ports = Map.groupBy(
    others.flatMap(({ app, ports }) => ports.map(port => ({ app, ...port }))),
    ({ published }) => published,
  )
  const theirs = others.flatMap(other => allRoutes(other).map(route => ({ ...route, app: other.app })))
  const routes = new Map(theirs.map(route => [placeOf(route), route.app]))
  const own = allRoutes(revision)
  const flags = Object.keys(rememberedChoices(revision.choices).routes).map(routeKey)
  const [router] = routes.values()
  const web = [...ports.values()].flat().find(isWebPort)
  return [
    ...revision.ports.flatMap(port => {
      const { address, published, service } = port
      const place = `services.${service}.ports`
      if (router !== undefined && isWebPort(port))
        return `${place}: port ${published} belongs to the routes of the app ${router}. Add --route HOST=${service}:${port.target}, or choose another number`
      const owner = ports.get(published)?.find(other => overlap(other.address, address))
      return owner ? `${place}: the app ${owner.app} has port ${published}. Choose another number` : []
    }),
    ...own.flatMap(route => {
      const place = flags.includes(placeOf(route))
        ? `--route ${placeOf(route)}`
        : `x-routes (${placeOf(route)})`
      if (web !== undefined)
        return `${place}: routes need port ${web.published}, and the app ${web.app} publishes it. Deploy that app with --route first`
      const owner = routes.get(placeOf(route))
      const why = owner
        ? `the app ${owner} has this route. Choose another host or path`
        : ruleClash(route, own, theirs)
      return why === undefined ? [] : `${place}: ${why}`
    }),
  ]
}

/** `orderChanges` lists the certificates that a deploy orders again, even if it has nothing else to do. */
export function orderChanges(revision: Revision, proxies?: Proxies): Change[] {
  return (proxies?.failed ?? []).flatMap(({ host, url }): Change[] => {
    const source = sourceOf(revision, host)
    const isWanted = allRoutes(revision).some(route => route.host === host && !route.isPlain)
    if (!isWanted || !('url' in source) || source.url !== url) return []
    return [{ sign: '~', name: `certificate of ${host}`, detail: 'is ordered again' }]
  })
}

/** `entranceChanges` lists the ports, routes and choices for the proxy that are new, changed or removed. */
export function entranceChanges(old: Revision | undefined, next: Revision, firewalls?: Firewalls): Change[] {
  const [had, has] = [entrancesOf(old), entrancesOf(next)]
  const changes = portChanges(old, next, firewalls)
  for (const [name, { detail, pem, logins }] of has) {
    const was = had.get(name)
    if (was?.detail !== detail) changes.push({ sign: was === undefined ? '+' : '~', name, detail })
    else {
      const news = [was.pem !== pem && 'a new certificate', was.logins !== logins && 'a new password'].filter(
        Boolean,
      )
      if (news.length > 0) changes.push({ sign: '~', name, detail: news.join(', ') })
    }
  }
  for (const [name, { detail }] of had) if (!has.has(name)) changes.push({ sign: '-', name, detail })
  return changes.sort((a, b) => Number(a.sign === '-') - Number(b.sign === '-'))
}

/** Only `detail` is shown. The other fields are secrets. */
interface IngressEntry {
  detail: string
  pem?: string
  logins?: string | undefined
}

function entrancesOf(revision: Revision | undefined): Map<string, IngressEntry> {
  const all = new Map<string, IngressEntry>()
  if (revision === undefined) return all
  for (const route of allRoutes(revision)) {
    const logins = route.guard?.logins?.hashes.join()
    const source = sourceOf(revision, route.host)
    const [name, to] = [
      urlOf({ ...route, host: placeOf(route), path: '' }),
      `-> ${toText(route)}${rulesText(route)}`,
    ]
    if (route.isPlain) all.set(name, { detail: to, logins })
    else if ('pem' in source) all.set(name, { detail: `${to} (your certificate)`, ...source, logins })
    else {
      const authority = source.url === LETS_ENCRYPT ? "Let's Encrypt" : source.url
      all.set(name, { detail: `${to} (${authority}, under its terms)`, logins })
    }
  }
  const { trustedProxies, hasAccessLog } = revision.choices
  if (trustedProxies !== undefined) all.set('trusted proxies', { detail: trustedProxies.join(', ') })
  if (hasAccessLog) all.set('access log', { detail: '' })
  return all
}
