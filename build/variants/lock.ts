import { UserError } from '#lib/errors.ts'
import type { Lock } from '../deb/lock.ts'
import type { Request } from '../deb/request.ts'
import { nearestOf } from '../rootfs/strict.ts'
import type { Variant } from './variant.ts'

/** The group of the lock that has what a variant adds. */
function groupOf({ id }: Variant): string {
  return `variant ${id}`
}

/** The request with a group for each variant that adds packages, so that `orlop lock` finds them and what they need. */
export function withVariants(request: Request, variants: readonly Variant[]): Request {
  const groups = { ...request.groups }
  for (const variant of variants) {
    const wanted = variant.add.packages.flatMap(({ names }) => names)
    if (wanted.length > 0)
      groups[groupOf(variant)] = { ...request.groups.root!, wanted: [...new Set(wanted)].sort() }
  }
  return { ...request, groups }
}

/**
 * Returns the lock from which the variant's image is built.
 *
 * @throws UserError when a package is dropped that the default image does not have
 */
export function variantLock(lock: Lock, variant: Variant): Lock {
  const root = lock.groups.root ?? []
  const dropped = new Set(
    variant.drop.packages.flatMap(({ names, place }) =>
      names.map(name => {
        if (root.includes(name)) return name
        const nearest = nearestOf(name, root)
        throw new UserError(
          `${place}: the default image has no package ${name}`,
          nearest ? `did you mean ${nearest}?` : 'image/packages.lock.json lists them under groups.root',
        )
      }),
    ),
  )
  const names = new Set([
    ...root.filter(name => !dropped.has(name)),
    ...(lock.groups[groupOf(variant)] ?? []),
  ])
  return { ...lock, groups: { ...lock.groups, root: [...names].sort() } }
}
