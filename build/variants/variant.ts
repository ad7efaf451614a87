import { UserError } from '#lib/errors.ts'
import { expandBraces } from '../rootfs/glob.ts'
import { compressionRules, type ErofsSettings } from '../rootfs/recipe.ts'
import { parseStrict, type StrictObject } from '../rootfs/strict.ts'

/** Names or patterns that go together, with the reason. */
export interface Choice {
  why: string
  names: string[]
  /** Its location, for messages: `image/variants/minimal.json: drop.units[0]`. */
  place: string
}

/** Things that a variant takes from the default image, or gives to it. */
export interface Changes {
  /** Debian packages by name. */
  packages: Choice[]
  /** As in kernel-config/modules.json. */
  modules: Choice[]
  /** Units that start by themselves. */
  units: Choice[]
}

/** An image that differs from the default one. */
export interface Variant {
  /** Name of its file, and part of the names of its images. */
  id: string
  /** The display name. */
  name: string
  drop: Changes & { files: Choice[] }
  /** `files` is a folder beside the variant's file, laid over the root. */
  add: Changes & { files?: string }
  /** Files that are compressed otherwise than in the default image. */
  special: ErofsSettings['special']
}

/** Names of variants: one becomes part of names of files and groups. */
export const VARIANT_ID = /^[a-z][a-z0-9-]{0,30}$/
const PACKAGE = /^[a-z0-9][a-z0-9+.-]+$/
const UNIT = /^[A-Za-z0-9:_.\\@-]+\.(service|socket|target|timer|path|mount|automount|slice|swap)$/

/**
 * Parses image/variants/ID.json.
 *
 * @throws UserError naming the file and the key
 */
export function parseVariant(text: string, file: string, id: string): Variant {
  const top = parseStrict(text, file)
  top.text('why', /\S/, 'a sentence')
  const name = top.text('name', /^[A-Za-z0-9][A-Za-z0-9 .-]{0,60}$/, 'a name of letters, digits and spaces')
  const drop = top.has('drop') ? top.object('drop') : undefined
  const add = top.has('add') ? top.object('add') : undefined
  const variant: Variant = {
    id,
    name,
    drop: { ...changesIn(drop, file, 'drop'), files: choicesIn(drop, file, 'drop.files') },
    add: changesIn(add, file, 'add'),
    special: compressionRules(top, 'compress'),
  }
  if (add?.has('files'))
    variant.add.files = add.text('files', /^[A-Za-z0-9_-]+$/, 'the name of a folder beside the file')
  for (const object of [drop, add, top]) object?.end()
  return variant
}

function changesIn(object: StrictObject | undefined, file: string, key: string): Changes {
  return {
    packages: choicesIn(object, file, `${key}.packages`, PACKAGE, 'names of Debian packages'),
    modules: choicesIn(object, file, `${key}.modules`),
    units: choicesIn(object, file, `${key}.units`, UNIT, 'names of units such as "docker.socket"'),
  }
}

function choicesIn(
  object: StrictObject | undefined,
  file: string,
  path: string,
  pattern = /\S/,
  must = 'names or patterns',
): Choice[] {
  const key = path.slice(path.indexOf('.') + 1)
  return (object?.objects(key) ?? []).map((item, index) => {
    const place = `${file}: "${path}[${index}]"`
    const choice = {
      why: item.text('why', /\S/, 'a sentence'),
      names: item.patterns('names').flatMap(expandBraces),
      place,
    }
    item.end()
    const wrong = choice.names.find(name => !pattern.test(name))
    if (wrong !== undefined || choice.names.length === 0)
      throw new UserError(`${place}: "names" must be ${must}${wrong === undefined ? '' : `, not "${wrong}"`}`)
    return choice
  })
}
