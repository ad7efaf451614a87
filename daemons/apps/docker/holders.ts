// Which machines pull an image before a unit needs it: docs/protocols/apps.md, "Pulled images".

import { unitName } from '#lib/apps/names.ts'
import type { Image, Service } from '#lib/apps/revision.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import { DEFAULT_ARCH } from '#lib/architecture.ts'
import { archOfMachine } from '#lib/fleet/architecture.ts'
import { parseUnit } from '#lib/fleet/unit/file.ts'
import { matchesMetadata, readRequirements } from '#lib/fleet/unit/requirements.ts'

type Machines = FleetView['machines']

/** `pulledServices` returns the services of an app's running revision whose images come from a registry. */
export function pulledServices({ head, revisions }: AppState): Service[] {
  if (head.phase === 'removing') return []
  return (revisions.get(head.good)?.services ?? []).filter(
    ({ image }) => !image.isSent && image.reference.includes('@'),
  )
}

/** `imagesHeldBy` returns the pulled images that a machine is to have, each once. */
export function imagesHeldBy(machineId: string, apps: readonly AppState[], machines: Machines): Image[] {
  const held = apps.flatMap(app =>
    pulledServices(app).filter(service => holdersOf(app, service, machines).includes(machineId)),
  )
  return [...new Map(held.map(({ image }) => [image.reference, image])).values()]
}

/**
 * fleet may move an instance to any machine that meets its constraints, so all of those hold its image: a digest
 * does not survive `docker save`, so no machine could pass the image on. If that is only one, the next by ID joins it.
 */
function holdersOf({ name: app, head, revisions }: AppState, service: Service, machines: Machines): string[] {
  const unit = unitName({ app, service: service.name, since: service.since, index: 1 })
  const { metadata } = readRequirements(unit, parseUnit(service.unit))
  const arch = revisions.get(head.good)?.arch ?? DEFAULT_ARCH
  const ids = [...machines.keys()].filter(id => archOfMachine(machines.get(id)!) === arch).sort()
  const places =
    service.isAtHome && head.home !== undefined
      ? [head.home.id]
      : ids.filter(id => matchesMetadata(metadata, machines.get(id)!.metadata))
  if (places.length !== 1) return places
  return [...places, ...[...ids.filter(id => id > places[0]!), ...ids].slice(0, 1)]
}
