import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { BUILD_PACKAGES, BUNDLES, isPackage, root } from '../../place.ts'

export interface PinnedPackage {
  name: string
  version: string
  /** npm's form: `sha512-` and base64. */
  integrity: string
}

/** Reads what Orlop pins of an npm package. */
export async function pinnedPackage(name: string): Promise<PinnedPackage> {
  const read = async (path: string) => JSON.parse(await readFile(join(root, path), 'utf8'))
  const { version, integrity } = isPackage
    ? (await read(`${BUNDLES}/${BUILD_PACKAGES}`))[name]
    : (await read('package-lock.json')).packages[`node_modules/${name}`]
  return { name, version, integrity }
}
