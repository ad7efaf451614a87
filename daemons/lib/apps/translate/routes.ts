import { nearest } from '../../text/nearest.ts'
import { hasValidLabels, isExampleHost, isPrivateHost } from '../ingress/hosts.ts'
import { lacksIssuer } from '../ingress/pem.ts'
import { allRoutes } from '../ingress/rules.ts'
import { flagValue, placeOf, readFrom, readTo } from '../ingress/spelling.ts'
import { LETS_ENCRYPT, sourceOf } from '../ingress/wants.ts'
import type { Choices, Route } from '../revision.ts'
import type { Context, Draft } from './draft.ts'
import type { RouteEntry } from './route-entries.ts'
import { withRules } from './route-rules.ts'

const PORT_MAX = 65_535
const TWICE = { why: 'another route has this host and path', wayOut: 'Change it' }

interface Problem {
  why: string
  wayOut: string
}

/** `Wanted` is a route that a flag or an entry asks for. Each side knows where the user has written it. */
interface Wanted extends Omit<RouteEntry, 'place'> {
  complain(side: 'from' | 'to', problem: Problem, isRunning?: boolean): void
}

/** `routesOf` checks the routes of the flags and of the file against the services. */
export function routesOf(
  context: Context,
  drafts: ReadonlyMap<string, Draft>,
  entries: readonly RouteEntry[] = [],
): Route[] {
  const { choices, running } = context.input
  const bare: Route[] = []
  for (const wanted of wantedOf(context, entries)) {
    const { from, to, redirect, isCompressed, complain } = wanted
    const way =
      to === undefined ? { service: '', target: 0, ...(redirect && { redirect }) } : wayOf(to, drafts)
    const problem = fromProblem(from)
    if (problem !== undefined) complain('from', problem)
    else if ('why' in way) complain('to', way)
    else {
      const route = { ...from, ...way, ...(isCompressed && { isCompressed }) }
      bare.push(route)
      // A route that runs must not hold up the deploy of another change.
      const was = running && allRoutes(running).find(one => placeOf(one) === placeOf(route))
      const ofHost = hostProblem(route, choices)
      if (ofHost) complain('from', ofHost, was !== undefined && !!hostProblem(was, running!.choices))
      const ofPort = redirect ? undefined : portProblem(route, drafts.get(route.service)!)
      if (ofPort) complain('to', ofPort, was?.service === route.service && was.target === route.target)
    }
  }
  const routes = withRules(context, entries, bare)
  const hasPorts = drafts.values().some(draft => draft.ports.length > 0)
  review(context, routes, hasPorts)
  return routes
}

/** A flag overrules the `to` of the entry with its host and path, and nothing else. */
function wantedOf({ input: { choices }, report }: Context, entries: readonly RouteEntry[]): Wanted[] {
  const say = (place: string, { why, wayOut }: Problem, isRunning = false, undo = ''): void =>
    isRunning ? report.note(`${place}: ${why}. ${wayOut}`) : report.refuse(place, why, wayOut + undo)
  const inFile = new Map<string, Wanted>()
  for (const { place, ...entry } of entries) {
    const complain: Wanted['complain'] = (side, ...rest) => say(`${place}, ${side}`, ...rest)
    if (inFile.has(placeOf(entry.from))) complain('from', TWICE)
    else inFile.set(placeOf(entry.from), { ...entry, complain })
  }
  const flagged = new Map<string, Wanted>()
  for (const [left, to] of Object.entries(choices.routes).sort(([a], [b]) => (a < b ? -1 : 1))) {
    const ofFlag = (problem: Problem, isRunning = false): void =>
      say(`--route ${left}`, problem, isRunning, `, or remove the route with --route ${flagValue(left)}`)
    const from = readFrom(left)
    const entry = from && inFile.get(placeOf(from))
    if (from === undefined)
      ofFlag({ why: 'it is not a host with a path', wayOut: 'Write [http://]HOST[/PATH]' })
    else if (flagged.has(placeOf(from))) ofFlag(TWICE)
    else if (entry?.redirect) ofFlag({ why: 'x-routes redirects this route', wayOut: 'Take that entry out' })
    else {
      if (entry !== undefined)
        report.note(
          `--route ${left}=${to} is remembered, and overrules x-routes. --route ${flagValue(left)} ends that`,
        )
      const complain: Wanted['complain'] = (side, ...rest) =>
        side === 'from' && entry ? entry.complain(side, ...rest) : ofFlag(...rest)
      flagged.set(placeOf(from), { from, ...entry, to, complain })
    }
  }
  return [...new Map([...inFile, ...flagged]).values()]
}

function fromProblem(from: RouteEntry['from']): Problem | undefined {
  if (from.isPlain || !/^[\d.]+$/.test(from.host)) return undefined
  return { why: 'HTTPS needs a name', wayOut: `Write http://${placeOf(from)}` }
}

function wayOf(
  right: string,
  drafts: ReadonlyMap<string, Draft>,
): Pick<Route, 'service' | 'target' | 'protocol'> | Problem {
  const { port, ...to } = readTo(right) ?? { service: '' }
  const draft = drafts.get(to.service)
  if (draft === undefined) {
    const meant = nearest(to.service, drafts.keys())
    const why = `${right} names no service${meant === undefined ? '' : ` (did you mean ${meant}?)`}`
    return { why, wayOut: 'Write [h2c://|https://]SERVICE[:PORT]' }
  }
  if (draft.isJob || draft.networkMode === 'none')
    return { why: `${to.service} takes no requests`, wayOut: 'Name another' }
  const [target = 0, other] = port === undefined ? new Set(draft.tcpTargets) : [port]
  if (other !== undefined || target < 1 || target > PORT_MAX)
    return { why: 'its port is not known', wayOut: `Write ${to.service}:PORT` }
  return { ...to, target }
}

function hostProblem(route: Route, choices: Choices): Problem | undefined {
  const { host } = route
  if (!hasValidLabels(host))
    return { why: `a part of ${host} is empty, too long, or has - at an end`, wayOut: 'Correct the name' }
  if (!asksLetsEncrypt(route, choices) || !isPrivateHost(host)) return undefined
  return {
    why: `${host} is not a public name, so Let's Encrypt gives it no certificate`,
    wayOut: `Write http://${placeOf(route)}, or add --certificate ${flagValue(host, 'FILE')} or --acme URL`,
  }
}

/** With `8080:80`, a browser is given 8080, but the proxy goes to the container, which listens on 80. */
function portProblem({ service, target }: Route, draft: Draft): Problem | undefined {
  if (draft.tcpTargets.includes(target)) return undefined
  const bound = [...draft.bindings].find(
    ([key, list]) => key.endsWith('/tcp') && list.some(({ HostPort }) => HostPort === `${target}`),
  )
  const meant = draft.ports.find(({ published }) => published === target)?.target ?? bound?.[0].split('/')[0]
  if (meant === undefined || isExposed(target, draft)) return undefined
  return {
    why: `a route names the container's port, and ${service} publishes its port ${meant} as ${target}`,
    wayOut: `Did you mean ${service}:${meant}? If it does listen on ${target}, give it expose: [${target}]`,
  }
}

function isExposed(port: number, { field }: Draft): boolean {
  const exposed = field.get('expose').texts()
  return exposed.some(text => {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?(?:\/tcp)?$/i.exec(text) ?? []
    return Number(first) <= port && port <= Number(last)
  })
}

function asksLetsEncrypt({ host, isPlain }: Route, choices: Choices): boolean {
  const source = sourceOf({ choices }, host)
  return !isPlain && 'url' in source && source.url === LETS_ENCRYPT
}

/** Checks the other choices against the routes. */
function review({ input: { choices }, report }: Context, routes: readonly Route[], hasPorts: boolean): void {
  for (const [host, pem] of Object.entries(choices.certificates ?? {})) {
    if (!routes.some(route => route.host === host && !route.isPlain))
      report.refuse(
        `--certificate ${host}`,
        'no route with HTTPS has this host',
        `Add one, or remove it with --certificate ${flagValue(host)}`,
      )
    else if (lacksIssuer(pem))
      report.note(
        `--certificate ${host} lacks the certificate of its issuer, so clients that do not have that refuse it. Give the whole chain, such as certbot's fullchain.pem`,
      )
  }
  for (const route of routes)
    if (asksLetsEncrypt(route, choices) && isExampleHost(route.host))
      report.note(`${route.host} is a name for examples, and gets no certificate. Use a name of your own`)
  const { trustedProxies = [] } = choices
  if (trustedProxies.length > 0 && Object.keys(choices.routes).length + routes.length === 0 && !hasPorts)
    report.note('--trusted-proxy has no effect: it concerns routes and published ports, and the app has none')
  for (const network of trustedProxies.filter(one => one.endsWith('/0')))
    report.note(
      `--trusted-proxy ${network} lets everybody who reaches a machine claim any address, and hold any number of connections`,
    )
}
