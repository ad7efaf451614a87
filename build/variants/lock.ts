import { UserError } from '#lib/errors.ts'
import type { Lock } from '../deb/lock.ts'
import { type Request, requestHash } from '../deb/request.ts'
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

/** Identifies the packages that a variant adds; undefined when it adds none. */
function hashOf(request: Request, variant: Variant): string | undefined {
  const whole = withVariants(request, [variant])
  return groupOf(variant) in whole.groups ? requestHash(whole) : undefined
}

/** Records in a lock what each variant asked for, so that a change in one leaves the lock valid for the other images. */
export function withVariantHashes(lock: Lock, request: Request, variants: readonly Variant[]): Lock {
  const hashes = variants
    .map(variant => [variant.id, hashOf(request, variant)])
    .filter(([, hash]) => hash !== undefined)
  return hashes.length === 0
    ? lock
    : { ...lock, base: requestHash(request), variants: Object.fromEntries(hashes) }
}

/**
 * Whether a lock was made for the default image of a request, and for `variant` if that is given.
 *
 * @param variants all that there are: a lock without `base` has one hash for them and the request together
 */
export function fitsRequest(
  lock: Lock,
  request: Request,
  variants: readonly Variant[],
  variant?: Variant,
): boolean {
  if (lock.request === requestHash(withVariants(request, variants))) return true
  if ((lock.base ?? lock.request) !== requestHash(request)) return false
  if (variant === undefined) return true
  const locked = Object.entries(lock.variants ?? {}).find(([id]) => id === variant.id)
  return locked?.[1] === hashOf(request, variant)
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
