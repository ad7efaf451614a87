import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { nearestOf } from '../../rootfs/strict.ts'
import { parseVariant, VARIANT_ID, type Variant } from '../variant.ts'

/** The folder that holds one file per variant. */
export const VARIANTS = 'image/variants'

/** @throws UserError for a name that no file has, or a file that is wrong */
export async function readVariant(root: string, id: string): Promise<Variant> {
  const known = await variantIds(root)
  if (!known.includes(id)) {
    const nearest = nearestOf(id, known)
    const there = known.length === 0 ? `${VARIANTS} is empty` : `there is ${known.join(', ')}`
    throw new UserError(`no variant is called "${id}"`, nearest ? `did you mean ${nearest}?` : there)
  }
  const file = `${VARIANTS}/${id}.json`
  return parseVariant(await readFile(join(root, file), 'utf8'), file, id)
}

/** Reads all variants, ordered by name. */
export async function readVariants(root: string): Promise<Variant[]> {
  return await Promise.all((await variantIds(root)).map(id => readVariant(root, id)))
}

async function variantIds(root: string): Promise<string[]> {
  const names = await readdir(join(root, VARIANTS)).catch(error => {
    if (errorCode(error) === 'ENOENT') return []
    throw error
  })
  return names
    .filter(name => name.endsWith('.json'))
    .map(name => name.slice(0, -'.json'.length))
    .filter(id => VARIANT_ID.test(id))
    .sort()
}
