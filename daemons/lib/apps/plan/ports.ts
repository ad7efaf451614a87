// The part of a plan about who reaches the ports, and who owns them.

import { ARCH_KEY } from '../../fleet/architecture.ts'
import { portName, portWay, publishedOf } from '../access/published.ts'
import { type Firewalls, firewallNotes, portBodies, portBody, portLine, whoText } from '../access/reach.ts'
import { allRoutes } from '../ingress/rules.ts'
import { HTTP_PORT, HTTPS_PORT, overlap } from '../ingress/wants.ts'
import type { Revision } from '../revision.ts'
import type { AppState } from '../rollout/view.ts'
import type { Change, Published } from '../shapes.ts'
import { Report } from '../translate/report.ts'

/** `Claim` is a port that an app needs. Routes need 80 and 443, and have no service. */
interface Claim extends Omit<Published, 'by'> {
  by: Published['by'] | 'routes'
  app: string
  /** Where Docker publishes it: on the app's home, where constraints say, or on any machine. */
  place: 'home' | 'constrained' | 'any'
}

/** `portChanges` lists the ports that are new, changed or removed. With `firewalls` it says who reaches them. */
export function portChanges(old: Revision | undefined, next: Revision, firewalls?: Firewalls): Change[] {
  const [had, has] = [portsByKey(old), portsByKey(next)]
  const fresh = [...has].filter(([key, port]) => !isSame(had.get(key), port))
  const width = Math.max(0, ...fresh.map(([, port]) => portWay(port).length))
  return [
    ...fresh.map(([key, port]): Change => {
      const way = portWay(port)
      const detail = firewalls ? `${way.padEnd(width)}  ${whoText(portBody(port, firewalls))}` : way
      return { sign: had.has(key) ? '~' : '+', name: portName(port), detail }
    }),
    ...[...had]
      .filter(([key]) => !has.has(key))
      .map(([, port]): Change => ({ sign: '-', name: portName(port), detail: portWay(port) })),
  ]
}

/** `portNotes` repeats the public databases that `portChanges` leaves out, and names machines with another firewall. */
export function portNotes(old: Revision | undefined, next: Revision, firewalls?: Firewalls): string[] {
  if (firewalls === undefined) return []
  const [had, ports] = [portsByKey(old), portBodies(next, firewalls)]
  const kept = ports.filter(port => port.warning !== undefined && isSame(had.get(keyOf(port)), port))
  return [...kept.map(portLine), ...firewallNotes(ports, firewalls)]
}

/**
 * `dockerClashes` refuses a port that Docker publishes and somebody else needs too. Where both meet, the container
 * cannot start, or takes the visitors of that machine from the proxy. `clashes` has the proxy's own ports.
 */
export function dockerClashes(
  revision: Revision,
  apps: readonly AppState[],
): { refusals: string[]; notes: string[] } {
  const report = new Report()
  const inUse = apps.flatMap(({ head, revisions }) =>
    [...new Set([head.good, head.target])].flatMap(number => revisions.get(number) ?? []),
  )
  const app = apps.find(({ name }) => name === revision.app)
  const good = app?.revisions.get(app.head.good)
  const [own, had] = [claimsOf(revision), good ? claimsOf(good) : []]
  const theirs = inUse.filter(one => one.app !== revision.app).flatMap(claimsOf)
  for (const [at, claim] of own.entries()) {
    // The translation has compared Docker's ports with the proxy's of the same app.
    const siblings = own.slice(0, at).filter(one => one.by === 'docker' && claim.by === 'docker')
    for (const other of [...theirs, ...siblings].filter(one => collide(claim, one))) {
      const runs = (one: Claim): boolean => one.app !== revision.app || had.some(old => isSameClaim(old, one))
      const [place, why, wayOut] = clashText(claim, other)
      // A clash that runs must not hold up the deploy of another change.
      if (mayBeApart(claim, other)) report.note(`${place}: ${why}, so the two cannot share a machine`)
      else if (runs(claim) && runs(other)) report.note(`${place}: ${why}. ${wayOut}`)
      else report.refuse(place, why, wayOut)
    }
  }
  return { refusals: report.refusals, notes: report.notes }
}

/** Docker passes over a number that is taken if it may pick, and the host's network does not tell its ports. */
function claimsOf(revision: Revision): Claim[] {
  const { app, services } = revision
  const published = publishedOf(revision).flatMap((port): Claim[] => {
    const { isAtHome, unit, count } = services.find(({ name }) => name === port.service) ?? {}
    if (port.isPicked || port.by === 'host' || (port.by === 'docker' && count === 0)) return []
    const isConstrained = new RegExp(`^MachineMetadata=(?!${ARCH_KEY}=)`, 'm').test(unit ?? '')
    return [{ ...port, app, place: isAtHome ? 'home' : isConstrained ? 'constrained' : 'any' }]
  })
  const routes = { by: 'routes', app, place: 'any', service: '', address: '', protocol: 'tcp' } as const
  const web = allRoutes(revision).length === 0 ? [] : [HTTP_PORT, HTTPS_PORT]
  return [...published, ...web.map(port => ({ ...routes, first: port, last: port, target: port }))]
}

function collide(a: Claim, b: Claim): boolean {
  if ((a.by !== 'docker' && b.by !== 'docker') || (a.app === b.app && a.service === b.service)) return false
  return a.protocol === b.protocol && a.first <= b.last && b.first <= a.last && overlap(a.address, b.address)
}

/** The proxy is on every machine, and fleet knows nothing of ports. Only the user can keep two services apart. */
function mayBeApart(a: Claim, b: Claim): boolean {
  if ([a, b].some(({ by, place }) => by !== 'docker' || place === 'any')) return false
  return a.app !== b.app || a.place !== 'home' || b.place !== 'home'
}

function isSameClaim(a: Claim, b: Claim): boolean {
  return (['by', 'service', 'protocol', 'address', 'first', 'last'] as const).every(key => a[key] === b[key])
}

function clashText(claim: Claim, other: Claim): [place: string, why: string, wayOut: string] {
  const port = `port ${Math.max(claim.first, other.first)}${claim.protocol === 'tcp' ? '' : `/${claim.protocol}`}`
  if (claim.by === 'routes')
    return [
      'routes',
      `they need ${port}, and the app ${other.app} publishes it`,
      'Deploy that app with --route first',
    ]
  const place = `services.${claim.service}.ports`
  if (other.by === 'routes')
    return [
      place,
      `${port} belongs to the routes of the app ${other.app}`,
      `Give ${claim.service} a route, as by --route HOST=${claim.service}:PORT, or choose another number`,
    ]
  const owner = other.app === claim.app ? other.service : `the app ${other.app}`
  const apart = claim.by === other.by ? ', or keep the two apart by placement constraints' : ''
  return [place, `${owner} has ${port}`, `Choose another number${apart}`]
}

function portsByKey(revision: Revision | undefined): Map<string, Published> {
  return new Map((revision ? publishedOf(revision) : []).map(port => [keyOf(port), port]))
}

/** Only a port of the proxy is one service's alone: Docker can give a number to another on another machine. */
function keyOf(port: Published): string {
  return port.by === 'proxy' ? portName(port) : `${portName(port)} ${portWay(port)}`
}

function isSame(old: Published | undefined, port: Published): boolean {
  return old !== undefined && portWay(old) === portWay(port)
}
