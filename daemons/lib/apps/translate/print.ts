import { NO_POLICY } from '../../firewall/policy.ts'
import { portBodies, portLine } from '../access/reach.ts'
import { allRoutes, withoutSecrets } from '../ingress/rules.ts'
import { containerName, FIRST_RUN_INDEX, homeUnit, unitName } from '../names.ts'
import type { Translation } from '../project.ts'
import type { Job, Port, Route, Service } from '../revision.ts'
import { homeText } from '../rollout/fixtures.ts'
import type { PortBody } from '../shapes.ts'
import { requestOf } from './request.ts'
import { rootReasons } from './root.ts'

/** `Printed` is the output of `fleetctl deploy --print --json`. */
export interface Printed {
  /** Texts, by the unit's name. */
  units: Record<string, string>
  /** Requests to Docker, with secrets, by the container's name. */
  containers: Record<string, Record<string, unknown>>
  /** The proxy's. */
  ports: Port[]
  /** All ports, and who reaches them in a cluster without the firewall. */
  published?: PortBody[]
  routes?: Route[]
  /** Each has the unit and the container of its first run above. */
  jobs?: Job[]
  /** The services that can act as root. */
  root?: string[]
  notes: string[]
  refusals: string[]
}

/**
 * `printOf` lists the units and containers of a translation; after a refusal there are none.
 *
 * @param guarded the ports that every mesh guards
 */
export function printOf(
  { revision, notes, refusals }: Translation,
  guarded: readonly number[] = [],
): Printed {
  const printed: Printed = { units: {}, containers: {}, ports: revision?.ports ?? [], notes, refusals }
  if (revision === undefined) return printed
  printed.published = portBodies(revision, { own: { ...NO_POLICY, guarded } })
  printed.routes = allRoutes(revision).map(withoutSecrets)
  printed.root = revision.services
    .filter(one => rootReasons(one, revision).length > 0)
    .map(({ name }) => name)
  const { app, homeMetadata } = revision
  if (homeMetadata !== undefined) printed.units[homeUnit(app)] = homeText(app, homeMetadata)
  if (revision.jobs !== undefined) printed.jobs = revision.jobs
  const indexesOf = ({ name, count }: Service): number[] =>
    revision.jobs?.some(job => job.name === name)
      ? [FIRST_RUN_INDEX]
      : Array.from({ length: count }, (_, at) => at + 1)
  for (const service of revision.services)
    for (const index of indexesOf(service)) {
      const instance = { app, service: service.name, since: service.since, index }
      printed.units[unitName(instance)] = service.unit
      printed.containers[containerName(instance)] = requestOf(revision, service, index)
    }
  return printed
}

/** `portLines` has a line for each port. There is no cluster to ask, so it says what holds without the firewall. */
export function portLines({ published = [] }: Printed): string[] {
  return published.map(port => `${port.reach === 'public' ? 'without the firewall: ' : ''}${portLine(port)}`)
}

/** `unitsText` returns each unit after a line `# NAME`. */
export function unitsText({ units }: Printed): string {
  return Object.entries(units)
    .map(([name, text]) => `# ${name}\n${text}`)
    .join('\n')
}
