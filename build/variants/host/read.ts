import { type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { holderOf, listData, readData } from '../../host/data.ts'
import { nearestOf } from '../../rootfs/strict.ts'
import { parseVariant, VARIANT_ID, type Variant } from '../variant.ts'

export const VARIANTS = 'image/variants'

/** @throws UserError for a name that no file has, a file that is wrong, or a variant of another architecture */
export async function readVariant(root: string, id: string, arch: Arch = DEFAULT_ARCH): Promise<Variant> {
  const { names, ignored } = await listVariants(root)
  if (!names.includes(id)) {
    const misnamed = ignored.find(line => line.toLowerCase().startsWith(`${VARIANTS}/${id.toLowerCase()}`))
    const nearest = nearestOf(id, names)
    const there = names.length === 0 ? `${VARIANTS} is empty` : `known variants: ${names.join(', ')}`
    throw new UserError(`unknown variant "${id}"`, misnamed ?? (nearest ? `did you mean ${nearest}?` : there))
  }
  const variant = await readListed(root, id, arch)
  if (!isFor(variant, arch))
    throw new UserError(
      `the variant ${id} is for ${variant.only} only, not for ${arch}`,
      'use the default image',
    )
  return variant
}

/** Reads the variants of an architecture, ordered by name. @throws UserError for a file that is wrong */
export async function readVariants(root: string, arch: Arch = DEFAULT_ARCH): Promise<Variant[]> {
  const all = await Promise.all((await listVariants(root)).names.map(id => readListed(root, id, arch)))
  return all.filter(variant => isFor(variant, arch))
}

/** Reads the variants that are valid, for work that needs none of the others. `ignored` has a line for each other file. */
export async function readValidVariants(
  root: string,
  arch: Arch = DEFAULT_ARCH,
): Promise<{ variants: Variant[]; ignored: string[] }> {
  const { names, ignored } = await listVariants(root)
  const variants: Variant[] = []
  for (const id of names) {
    try {
      variants.push(await readListed(root, id, arch))
    } catch (error) {
      const problem = describeFailure(error)
      if (problem === undefined) throw error
      ignored.push(`variant ${id} is ignored: ${problem}`)
    }
  }
  return { variants: variants.filter(variant => isFor(variant, arch)), ignored }
}

function isFor({ only }: Variant, arch: Arch): boolean {
  return (only ?? arch) === arch
}

async function readListed(root: string, id: string, arch: Arch): Promise<Variant> {
  const file = `${VARIANTS}/${id}.json`
  return parseVariant(await readData(holderOf(root, file), file), file, id, arch)
}

function listVariants(root: string): ReturnType<typeof listData> {
  return listData(root, VARIANTS, VARIANT_ID, 'lower-case letters, digits and "-", and begins with a letter')
}
