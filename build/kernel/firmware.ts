import { UserError } from '#lib/errors.ts'
import type { PackageContents } from '../deb/host/unpack.ts'
import type { FileEntry, TreeEntry } from '../rootfs/entry.ts'
import { compileGlob } from '../rootfs/glob.ts'
import { mergePackages } from '../rootfs/merge.ts'
import { Tree } from '../rootfs/tree.ts'
import { moduleName } from './index.ts'

export const FIRMWARE_FOLDER = 'usr/lib/firmware'
/** A message names this many modules, and this many files of each. */
const NAMED_MAX = 3

/** Module → the firmware files that it names, as paths or patterns below `FIRMWARE_FOLDER`. */
export type FirmwareNames = ReadonlyMap<string, readonly string[]>

/** Firmware files that modules name and the image goes without. */
export interface FirmwareWaiver {
  /** Names as the modules have them, or patterns. */
  names: string[]
  /** Its location, for messages. */
  place: string
  /** It may match nothing: a variant may have dropped the module. */
  isOptional?: boolean
}

/** Reads the output of `modinfo FILE…`. Modules that name no firmware are left out. */
export function parseFirmwareNames(modinfo: string): FirmwareNames {
  const names = new Map<string, string[]>()
  let module = ''
  for (const [, key, value] of modinfo.matchAll(/^(filename|firmware): +(.+)$/gm)) {
    if (key === 'filename') module = moduleName(value!)
    else names.set(module, [...(names.get(module) ?? []), value!])
  }
  return names
}

/**
 * Cuts firmware packages down to the files that modules name, and their licence. A link becomes the file that it leads
 * to. Packages of which nothing is used are left out.
 *
 * @param used packages that the image uses in another way, so that their licence is needed
 */
export function pickFirmware(
  names: FirmwareNames,
  packages: PackageContents[],
  used: readonly string[] = [],
): PackageContents[] {
  const tree = mergePackages(packages, Number.MAX_SAFE_INTEGER)
  const files = namedFiles(names, tree)
  return packages.flatMap(contents => {
    const { name } = contents.package
    const own = files.filter(file => file.origin === name)
    if (own.length === 0 && !used.includes(name)) return []
    const licence = fileAt(tree, `usr/share/doc/${name}/copyright`)
    if (licence.length === 0)
      throw new UserError(`the firmware package ${name} has no copyright file`, 'it cannot be distributed')
    return [{ ...contents, entries: [...own, ...licence] }]
  })
}

/** The files of a root that these modules name, with the folders above them: for the initrd. */
export function firmwareEntries(names: FirmwareNames, root: Tree): TreeEntry[] {
  const tree = new Tree()
  for (const file of namedFiles(names, root)) tree.put(file)
  return tree.list().filter(({ path }) => path.startsWith(FIRMWARE_FOLDER))
}

/** Finds the files that a root lacks without a waiver, and the waivers that are stale. */
export function firmwareProblems(
  names: FirmwareNames,
  root: Tree,
  waivers: readonly FirmwareWaiver[],
): { lacking: string | undefined; stale: string | undefined } {
  const absent = [...names].map(([module, files]) => ({
    module,
    files: files.filter(name => filesOf(name, root).length === 0),
  }))
  const patterns = waivers.flatMap(waiver =>
    waiver.names.map(name => {
      const glob = compileGlob(name)
      return { ...waiver, name, covers: (file: string) => glob.test(file) }
    }),
  )
  const lacking = absent
    .map(({ module, files }) => ({
      module,
      files: files.filter(file => !patterns.some(one => one.covers(file))),
    }))
    .filter(({ files }) => files.length > 0)
  const stale = patterns.find(one => !one.isOptional && !absent.some(({ files }) => files.some(one.covers)))
  // Each module is named, so that nobody has to build again to learn of the next one.
  const listed = lacking.map(({ module, files }, at) =>
    at < NAMED_MAX ? `${module} (${someOf(files)})` : module,
  )
  return {
    lacking: lacking.length === 0 ? undefined : `the image lacks firmware for ${listed.join(', ')}`,
    stale: stale && `${stale.place}: the waiver "${stale.name}" matches no missing firmware file`,
  }
}

function someOf(files: readonly string[]): string {
  const more = files.length > NAMED_MAX ? ` and ${files.length - NAMED_MAX} more` : ''
  return `${files.slice(0, NAMED_MAX).join(', ')}${more}`
}

function namedFiles(names: FirmwareNames, tree: Tree): FileEntry[] {
  const files = [...names.values()].flat().flatMap(name => filesOf(name, tree))
  return [...new Map(files.map(file => [file.path, file])).values()]
}

/** Debian's kernel also loads a file that is compressed with xz or zstd, as those of a variant's folder may be. */
function filesOf(name: string, tree: Tree): FileEntry[] {
  const path = `${FIRMWARE_FOLDER}/${name}`
  return ['', '.zst', '.xz']
    .flatMap(suffix => (/[*?]/.test(name) ? tree.glob(`${path}${suffix}`) : [`${path}${suffix}`]))
    .flatMap(found => fileAt(tree, found))
}

function fileAt(tree: Tree, path: string): FileEntry[] {
  const { entry } = tree.resolve(path)
  return entry?.type === 'file' ? [{ ...entry, path }] : []
}
