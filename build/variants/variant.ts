import { type Arch, parseArch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { KernelArguments } from '#lib/kernel-arguments.ts'
import { VARIANT_NAME } from '#lib/update-conf/keys.ts'
import { BOOT_WORD } from '../../update-engine/release/release.ts'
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

export interface Hardware {
  /** Modules for the initrd, and for the root too. */
  initrd?: Choice[]
  /** Packages from which the files are taken that modules name. */
  firmware?: Choice[]
  /** Packages with microcode for processors. */
  microcode?: Choice[]
}

export interface Variant {
  /** Name of its file, and part of the names of its images. */
  id: string
  /** The display name. */
  name: string
  /** `firmware` names packages of the default image's group `firmware`. */
  drop: Changes & { files: Choice[]; firmware?: Choice[] }
  /** `files` is a folder beside the variant's file, laid over the root. */
  add: Changes & Hardware & { files?: string }
  /** Firmware files that its modules name and it goes without. */
  waivedFirmware?: Choice[]
  /** Kernel arguments, beside or in place of those of kernel-config/cmdline.json. */
  cmdline?: KernelArguments
  /** The one architecture that it is for. */
  only?: Arch
  /** Its machines refuse releases of other variants. */
  ownUpdates?: boolean
  /** Files that are compressed otherwise than in the default image. */
  special: ErofsSettings['special']
}

/** Names of variants: one becomes part of names of files and groups. */
export const VARIANT_ID = VARIANT_NAME
const PACKAGE = /^[a-z0-9][a-z0-9+.-]+$/
const UNIT = /^[A-Za-z0-9:_.\\@-]+\.(service|socket|target|timer|path|mount|automount|slice|swap)$/

/**
 * Parses image/variants/ID.json.
 *
 * @throws UserError naming the file and the key
 */
export function parseVariant(text: string, file: string, id: string, arch?: Arch): Variant {
  const top = parseStrict(text, file, arch)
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
  if (add?.has('initrd')) variant.add.initrd = choicesIn(add, file, 'add.initrd')
  if (add?.has('firmware')) variant.add.firmware = packagesIn(add, file, 'add.firmware')
  if (add?.has('microcode')) variant.add.microcode = packagesIn(add, file, 'add.microcode')
  if (drop?.has('firmware')) variant.drop.firmware = packagesIn(drop, file, 'drop.firmware')
  if (top.has('waivedFirmware')) variant.waivedFirmware = choicesIn(top, file, 'waivedFirmware')
  if (add?.has('cmdline') || drop?.has('cmdline'))
    variant.cmdline = { add: wordsIn(add, file, 'add.cmdline'), remove: wordsIn(drop, file, 'drop.cmdline') }
  if (top.has('only')) variant.only = parseArch(top.text('only'), `${file}: "only"`)
  if (top.flag('ownUpdates')) variant.ownUpdates = true
  for (const object of [drop, add, top]) object?.end()
  return variant
}

/** Extensions are built against the default image, so they fit a variant that has all of it and no further package. */
export function takesExtensions({ add, drop }: Variant): boolean {
  return [add.packages, drop.packages, drop.files, drop.modules, drop.units].every(list => list.length === 0)
}

function changesIn(object: StrictObject | undefined, file: string, key: string): Changes {
  return {
    packages: packagesIn(object, file, `${key}.packages`),
    modules: choicesIn(object, file, `${key}.modules`),
    units: choicesIn(object, file, `${key}.units`, UNIT, 'names of units such as "docker.socket"'),
  }
}

function packagesIn(object: StrictObject | undefined, file: string, path: string): Choice[] {
  return choicesIn(object, file, path, PACKAGE, 'names of Debian packages')
}

function wordsIn(object: StrictObject | undefined, file: string, path: string): string[] {
  return choicesIn(object, file, path, BOOT_WORD, 'kernel arguments without blanks and quotes').flatMap(
    ({ names }) => names,
  )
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
