// Checks the names in cluster.yml from which releases are built. A wrong one would fail every nightly build.

import { join } from 'node:path'
import { DEFAULT_ARCH } from '#lib/architecture.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { nearest } from '#lib/text/nearest.ts'
import { readRecipe } from '../../deb/host/repository.ts'
import { root } from '../../place.ts'
import { readVariant, VARIANTS } from '../../variants/host/read.ts'
import { SETTINGS_FILE, type Settings } from '../settings.ts'
import type { Folder } from './folder.ts'

const EXTENSIONS = 'image/extensions'

/** `buildMistakes` returns a line for each variant or extension that a build would not find, or could not read. */
export async function buildMistakes(
  folder: Pick<Folder, 'path' | 'shown'>,
  { variant, extensions, architecture: arch = DEFAULT_ARCH }: Settings,
): Promise<string[]> {
  const namesAt = async (base: string, place: string) =>
    (await namesIn(join(base, place))).flatMap(file => (file.endsWith('.json') ? file.slice(0, -5) : []))
  const check = async (
    kind: string,
    place: string,
    name: string,
    read: (base: string) => Promise<unknown>,
  ) => {
    const own = await namesAt(folder.path, place)
    const known = [...new Set([...own, ...(await namesAt(root, place))])].sort()
    try {
      if (known.includes(name)) await read(own.includes(name) ? folder.path : root)
      else if (kind !== 'variant' || name !== 'default') {
        const near = nearest(name, kind === 'variant' ? ['default', ...known] : known)
        const hint = `use one of ${known.join(', ')}, or write ${folder.shown(`${place}/${name}.json`)}`
        throw new UserError(
          `there is no ${kind} '${name}'`,
          near === undefined ? hint : `did you mean '${near}'?`,
        )
      }
      return []
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      return [`${folder.shown(SETTINGS_FILE)}: ${describeFailure(error)}`]
    }
  }
  const results = await Promise.all([
    check('variant', VARIANTS, variant, base => readVariant(base, variant, arch)),
    ...extensions.map(name => check('extension', EXTENSIONS, name, base => readRecipe(base, name, arch))),
  ])
  return results.flat()
}
