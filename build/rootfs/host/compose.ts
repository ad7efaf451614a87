import { join } from 'node:path'
import { readText } from '#lib/host/text.ts'
import type { PackageContents } from '../../deb/host/unpack.ts'
import { archOf, type Lock } from '../../deb/lock.ts'
import type { Tolerate } from '../../tolerance.ts'
import { changeTree } from '../../variants/host/tree.ts'
import type { Variant } from '../../variants/variant.ts'
import type { OrlopVersion } from '../../version.ts'
import { componentSizes } from '../components.ts'
import type { TreeEntry } from '../entry.ts'
import { applyEdits, applyLayout, parseLayout } from '../layout.ts'
import { keepLicences } from '../licences.ts'
import { mergePackages } from '../merge.ts'
import { parsePruneRules, pruneTree } from '../prune.ts'
import { Maker } from '../put.ts'
import type { Recipe } from '../recipe.ts'
import { type BundledSoftware, sbomText } from '../sbom.ts'
import type { Tree } from '../tree.ts'
import { moveVar } from '../var.ts'
import { checkTree } from './checks.ts'
import { libraryCache, readElfFiles } from './libraries.ts'
import { readOverlay } from './overlay.ts'
import { putPresets } from './presets.ts'
import { readText as readContent } from './read-content.ts'
import { certificateBundle, osRelease, treeDigest } from './texts.ts'
import { unprune } from './unprune.ts'
import { type AccountsFile, composeAccounts, parseAccountsFile, putAccounts } from './users.ts'

/** The one binary of our programs. Their names are links to it in usr/bin. */
export const BINARY_PATH = 'usr/lib/orlop/orlop'

export const SBOM_PATH = 'usr/share/orlop/sbom.spdx.json'
const CERTIFICATES_PATH = 'etc/ssl/certs/ca-certificates.crt'

export interface RootInput {
  /** The packages of the lock's group `root`, unpacked. */
  packages: PackageContents[]
  /** The modules that the image shall have, pruned and with their indexes, and the kernel's release. */
  kernel: { entries: TreeEntry[]; release: string }
  binary: { path: string; size: number; sha256: string }
  /** Names under which the binary is called. */
  programs: string[]
  bundled?: BundledSoftware[]
  /** The repository's image folder: overlay/, prune.json, layout.json, accounts.json. */
  imageFolder: string
  /** By default those of accounts.json in `imageFolder`. */
  accounts?: AccountsFile
  sysctl: string
  recipe: Recipe
  /** The Orlop that builds, for os-release. */
  orlop?: OrlopVersion
  lock: Lock
  /** Absent: the default image. */
  variant?: Variant | undefined
  /** Holds the folder that the variant lays over the root; by default variants/ in `imageFolder`. */
  variantsFolder?: string
  tolerate?: Tolerate | undefined
}

export interface Root {
  tree: Tree
  /** SPDX JSON; also in the tree. */
  sbom: string
  report: {
    /** Uncompressed bytes by component. */
    components: Record<string, number>
  }
}

/**
 * Makes the root file system of an image out of unpacked packages: what maintainer scripts would do on an installed
 * machine is done here, once, as data. Nothing depends on the host or the time.
 *
 * @throws UserError when the recipe's files are wrong or the result is not whole
 */
export async function composeRoot(input: RootInput): Promise<Root> {
  const { lock, recipe, imageFolder, tolerate } = input
  const named = (name: string) => ({
    name: `image/${name}`,
    text: () => readText(join(imageFolder, name), { place: `image/${name}` }),
  })
  const files = {
    prune: named('prune.json'),
    layout: named('layout.json'),
    accounts: named('accounts.json'),
  }
  const layout = parseLayout(await files.layout.text(), files.layout.name, archOf(lock))
  const rules = parsePruneRules(await files.prune.text(), files.prune.name, archOf(lock))
  const ownAccounts = input.accounts ?? parseAccountsFile(await files.accounts.text(), files.accounts.name)

  const tree = mergePackages(input.packages, lock.date)
  const maker = new Maker(tree, lock.date)
  const accounts = composeAccounts(tree, ownAccounts, files.accounts.name, tolerate)
  const licences = keepLicences(
    maker,
    input.packages.map(contents => contents.package.name),
  )
  const certificates = certificateBundle(tree)
  // A variant may lack the files that a rule names. The build of the default image detects stale rules.
  const isOptional = input.variant !== undefined
  const whole = tree.list()
  pruneTree(
    tree,
    isOptional ? rules.map(rule => ({ ...rule, optional: true })) : rules,
    files.prune.name,
    tolerate,
  )
  const pruned = whole.filter(({ path }) => !tree.has(path))

  for (const entry of input.kernel.entries) tree.put({ ...entry, mtime: Math.min(entry.mtime, lock.date) })
  for (const entry of await readOverlay(join(imageFolder, 'overlay'), lock.date)) tree.put(entry)
  putBinary(maker, input)
  for (const { name, texts = [] } of input.bundled ?? [])
    if (texts.length > 0) maker.file(`usr/share/licenses/npm/${name}/copyright`, `${texts.join('\n\n')}\n`)
  maker.file('usr/lib/sysctl.d/50-orlop.conf', input.sysctl)
  maker.file(CERTIFICATES_PATH, certificates)
  putAccounts(tree, accounts, lock.date)
  applyLayout(maker, layout, accounts, files.layout.name)
  applyEdits(maker, layout, readContent, files.layout.name)
  if (input.variant)
    await changeTree(maker, input.variant, input.variantsFolder ?? join(imageFolder, 'variants'), tolerate)
  if (tolerate) unprune(tree, pruned, tolerate, archOf(lock))
  moveVar(maker, accounts, tolerate)
  putPresets(tree, lock.date)

  const elfs = readElfFiles(tree)
  maker.file('etc/ld.so.cache', libraryCache(tree, elfs))
  const distribution = lock.suites[0]?.name ?? 'debian'
  const sbom = sbomText(lock, { recipe, distribution, bundled: input.bundled ?? [], licences })
  maker.file(SBOM_PATH, sbom)
  maker.file('usr/lib/os-release', osRelease(recipe, treeDigest(tree).slice(0, 16), input.orlop))
  checkTree(tree, elfs, layout.outside)
  return { tree, sbom, report: { components: componentSizes(tree, BINARY_PATH) } }
}

function putBinary(maker: Maker, { binary, programs }: RootInput): void {
  maker.file(BINARY_PATH, '', { mode: 0o755, content: { kind: 'blob', ...binary } })
  for (const name of programs) maker.link(`usr/bin/${name}`, `../lib/orlop/orlop`)
}
