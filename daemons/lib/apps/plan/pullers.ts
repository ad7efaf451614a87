// Where a plan pulls: docs/protocols/apps.md, "Pulled images".

import { DEFAULT_ARCH } from '../../architecture.ts'
import { archOfMachine, hasMetadata } from '../../fleet/architecture.ts'
import { isDrained } from '../../fleet/drain.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { matchesMetadata, readRequirements } from '../../fleet/unit/requirements.ts'
import type { Home } from '../head.ts'
import { homeUnit, unitName } from '../names.ts'
import type { Revision, Service } from '../revision.ts'
import type { FleetView } from '../rollout/view.ts'

/**
 * `pullerOf` returns the ID of the machine that will likely be the first to run the image of these services, so that the
 * plan's pull is the one that the roll-out needs. Where fleet has yet to choose, this guesses by fleet's rule: the
 * fewest units, then the lowest ID. It binds nobody, and a wrong guess costs only a second pull.
 */
export function pullerOf(
  revision: Revision,
  names: readonly string[],
  home: Home | undefined,
  view: FleetView,
): string | undefined {
  const { app, arch = DEFAULT_ARCH, homeMetadata, services } = revision
  const units = Map.groupBy(view.units.values(), ({ machineID }) => machineID)
  const loadOf = (id: string): number => units.get(id)?.length ?? 0
  const able = [...view.machines.values()].filter(
    one => archOfMachine(one) === arch && !view.unreachable?.has(one.id),
  )
  const idlest = (fits: (metadata: Record<string, string>) => boolean, load = loadOf): string | undefined =>
    able
      .filter(one => !isDrained(one) && fits(one.metadata))
      .map(({ id }) => id)
      .sort((a, b) => load(a) - load(b) || (a < b ? -1 : 1))[0]

  const homeId = home?.id ?? (homeMetadata && idlest(metadata => hasMetadata(metadata, homeMetadata)))
  const users = services.filter(({ name }) => names.includes(name))
  if (users.some(({ isAtHome }) => isAtHome)) return able.find(({ id }) => id === homeId)?.id

  const suits = ({ name, since, unit }: Service, metadata: Record<string, string>): boolean => {
    const first = unitName({ app, service: name, since, index: 1 })
    return matchesMetadata(readRequirements(first, parseUnit(unit)).metadata, metadata)
  }
  // In a first deploy the home gets its units before the others, which mostly depend on them.
  const coming = view.units.has(homeUnit(app)) ? 0 : 1 + services.filter(({ isAtHome }) => isAtHome).length
  return idlest(
    metadata => users.some(service => suits(service, metadata)),
    id => loadOf(id) + (id === homeId ? coming : 0),
  )
}
