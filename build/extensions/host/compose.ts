import { ARCHITECTURES, type Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { nearest } from '#lib/text/nearest.ts'
import type { PackageContents } from '../../deb/host/unpack.ts'
import { fillArch } from '../../for-arch.ts'
import { archOfTree } from '../../rootfs/architecture.ts'
import type { TreeEntry } from '../../rootfs/entry.ts'
import { compileGlob } from '../../rootfs/glob.ts'
import { presetLinks } from '../../rootfs/host/presets.ts'
import { readText } from '../../rootfs/host/read-content.ts'
import { unprune } from '../../rootfs/host/unprune.ts'
import type { AccountsFile } from '../../rootfs/host/users.ts'
import { keepLicences } from '../../rootfs/licences.ts'
import { mergePackages } from '../../rootfs/merge.ts'
import { type PruneRule, pruneTree } from '../../rootfs/prune.ts'
import { Maker } from '../../rootfs/put.ts'
import { nameOf, type Tree } from '../../rootfs/tree.ts'
import type { Tolerate } from '../../tolerance.ts'
import { adviceFor } from '../chain.ts'
import type { ExtensionRecipe } from '../recipe.ts'
import { putUsers } from './accounts.ts'
import { checkBeside, leaveImage } from './beside.ts'
import { restoreLibraries } from './libraries.ts'
import { moveOutside } from './outside.ts'

export interface ExtensionInput {
  name: string
  /** The name of the recipe in messages. */
  file: string
  recipe: ExtensionRecipe
  /** The version of the system that the extension is built for. */
  version: string
  /** ID in os-release. */
  id: string
  packages: PackageContents[]
  /** The extension's own files, which override those of the packages. */
  own: TreeEntry[]
  /** The image that is extended, and the packages it was built from. */
  image: { tree: Tree; packages: PackageContents[]; outside: string[]; accounts: AccountsFile }
  /** The prune rules that also apply to extensions. */
  rules: PruneRule[]
  /** Seconds since the epoch. */
  time: number
  tolerate?: Tolerate | undefined
}

const PRESET = 'usr/lib/systemd/system-preset/50-extension.preset'
const UNITS = 'usr/lib/systemd/system'

/** Returns the path of the file in which systemd checks whether an extension fits the system. */
export function releasePath(name: string): string {
  return `usr/lib/extension-release.d/extension-release.${name}`
}

/**
 * Makes the tree of an extension: only a usr, which is overlaid on the image's. Its tmpfiles.d creates the entries in
 * /etc and /var, and its sysusers.d creates its users, with the image's IDs.
 *
 * @throws UserError when it would replace a file of the image, or is not whole beside it
 */
export function composeExtension(input: ExtensionInput): Tree {
  const { name, file, recipe, packages, image, time, tolerate } = input
  const arch = archOfTree(image.tree)
  const tree = mergePackages(packages, time)
  const maker = new Maker(tree, time)
  keepLicences(
    maker,
    packages.map(contents => contents.package.name),
  )
  const whole = tree.list()
  pruneTree(tree, input.rules, 'image/prune.json', tolerate)
  pruneTree(tree, [{ remove: recipe.remove, keep: [], reason: '"remove"', optional: false }], file, tolerate)
  for (const path of recipe.restore) tree.put(leftOut(path, input))
  for (const entry of input.own) tree.put(withArch(entry, arch))
  const pruned = whole.filter(({ path }) => !tree.has(path) && !image.tree.has(path))
  if (tolerate) unprune(tree, pruned, tolerate, arch)
  restoreLibraries(tree, image, time)
  putUsers(maker, name, image, tolerate)
  enableUnits(maker, recipe.enable, file)
  const linked = tree.list().filter(({ path }) => path.startsWith('etc/'))
  moveOutside(maker, name, image.tree, tolerate)
  leaveImage(tree, image.tree, file)
  maker.file(
    releasePath(name),
    `ID=${input.id}\nVERSION_ID=${input.version}\nARCHITECTURE=${ARCHITECTURES[arch].title}\nEXTENSION_RELOAD_MANAGER=1\n`,
  )
  checkBeside(tree, { ...image, linked }, file, origin => adviceFor(origin, recipe.wanted, packages))
  return tree
}

/** tmpfiles.d has no specifier for the folder of libraries, so it gets the placeholders of recipes. */
function withArch(entry: TreeEntry, arch: Arch): TreeEntry {
  if (entry.type !== 'file' || !entry.path.startsWith('usr/lib/tmpfiles.d/')) return entry
  const text = readText(entry.content)
  const filled = fillArch(text, arch)
  return filled === text ? entry : { ...entry, content: { kind: 'bytes', bytes: Buffer.from(filled) } }
}

/** A file that the image's packages have, and the image has not. */
function leftOut(path: string, { image, file, time }: ExtensionInput): TreeEntry {
  const entry = image.packages.flatMap(contents => contents.entries).find(one => one.path === path)
  if (entry === undefined) throw new UserError(`${file}: "restore": no package of the image has ${path}`)
  return { ...entry, mtime: Math.min(entry.mtime, time) }
}

/** Enables units through links in /usr, so that the links come and go with the extension. */
function enableUnits(maker: Maker, units: readonly string[], file: string): void {
  const { tree } = maker
  const known = [UNITS, 'etc/systemd/system'].flatMap(folder =>
    tree.children(folder).map(({ path }) => nameOf(path)),
  )
  for (const unit of units) {
    // A template is followed by its instances.
    const pattern = compileGlob(unit.trim().split(/\s/, 1)[0]!)
    if (known.some(name => pattern.test(name))) continue
    const meant = nearest(unit.includes('.') ? unit : `${unit}.service`, known)
    throw new UserError(
      `${file}: "enable": the extension has no unit ${unit}`,
      meant && `did you mean ${meant}?`,
    )
  }
  if (units.length > 0) {
    maker.file(PRESET, `${units.map(unit => `enable ${unit}\n`).join('')}disable *\n`)
    for (const { path, unit } of presetLinks(tree)) {
      const place = path.replace(/^etc\/systemd\/system/, UNITS)
      const isAlias = !place.slice(UNITS.length + 1).includes('/')
      maker.link(place, isAlias ? nameOf(unit) : `../${nameOf(unit)}`)
    }
  }
  tree.remove('usr/lib/systemd/system-preset')
}
