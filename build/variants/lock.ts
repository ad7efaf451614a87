import { UserError } from '#lib/errors.ts'
import { FIRMWARE, type Lock } from '../deb/lock.ts'
import { type Request, requestHash } from '../deb/request.ts'
import { nearestOf } from '../rootfs/strict.ts'
import { type Tolerate, warnOrThrow } from '../tolerance.ts'
import type { Choice, Variant } from './variant.ts'

/** The group of the lock that has what a variant adds. */
function groupOf({ id }: Variant): string {
  return `variant ${id}`
}

/** The group of the lock that has a variant's packages of firmware and microcode. */
function firmwareGroupOf(variant: Variant): string {
  return `${groupOf(variant)} ${FIRMWARE}`
}

function namesOf(choices: readonly Choice[]): string[] {
  return [...new Set(choices.flatMap(({ names }) => names))].sort()
}

/** The request with a group for each variant that adds packages, so that `orlop lock` finds them and what they need. */
export function withVariants(request: Request, variants: readonly Variant[]): Request {
  const groups = { ...request.groups }
  for (const variant of variants) {
    const { packages, firmware = [], microcode = [] } = variant.add
    if (packages.length > 0) groups[groupOf(variant)] = { ...request.groups.root!, wanted: namesOf(packages) }
    const wanted = namesOf([...firmware, ...microcode])
    if (wanted.length > 0)
      groups[firmwareGroupOf(variant)] = { wanted, closure: false, follow: [], exclude: {} }
  }
  return { ...request, groups }
}

/** Identifies the packages that a variant adds; undefined when it adds none. */
function hashOf(request: Request, variant: Variant): string | undefined {
  const whole = withVariants(request, [variant])
  const adds = groupOf(variant) in whole.groups || firmwareGroupOf(variant) in whole.groups
  return adds ? requestHash(whole) : undefined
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
export function variantLock(lock: Lock, variant: Variant, tolerate?: Tolerate): Lock {
  const changed = (group: string, drop: readonly Choice[], added: string): string[] => {
    const dropped = droppedFrom(lock, group, drop, tolerate)
    const kept = (lock.groups[group] ?? []).filter(name => !dropped.has(name))
    return [...new Set([...kept, ...(lock.groups[added] ?? [])])].sort()
  }
  const groups: Lock['groups'] = {
    ...lock.groups,
    root: changed('root', variant.drop.packages, groupOf(variant)),
  }
  const firmware = changed(FIRMWARE, variant.drop.firmware ?? [], firmwareGroupOf(variant))
  if (firmware.length > 0 || FIRMWARE in groups) groups[FIRMWARE] = firmware
  return { ...lock, groups }
}

/** `checkCanEncrypt` refuses a variant whose machines could not encrypt STATE. @throws UserError */
export function checkCanEncrypt({ id, drop }: Variant): void {
  const name = namesOf(drop.packages).find(name => /cryptsetup|^libtss2-/.test(name))
  if (name !== undefined)
    throw new UserError(
      `the variant ${id} cannot encrypt STATE, because it drops ${name}`,
      'use the default image or metal',
    )
}

function droppedFrom(lock: Lock, group: string, drop: readonly Choice[], tolerate?: Tolerate): Set<string> {
  const members = lock.groups[group] ?? []
  for (const { names, place } of drop) {
    const name = names.find(name => !members.includes(name))
    if (name === undefined) continue
    const nearest = nearestOf(name, members)
    warnOrThrow(
      tolerate,
      'files',
      `${place}: the default image has no package ${name}`,
      nearest ? `did you mean ${nearest}?` : `image/packages.lock.json lists them under groups.${group}`,
    )
  }
  return new Set(drop.flatMap(({ names }) => names))
}
