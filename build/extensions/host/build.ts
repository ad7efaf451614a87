import { createReadStream, existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { type Arch, archSuffix } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import type { Progress } from '#lib/progress.ts'
import {
  decodeExtension,
  EXTENSION_TYPE,
  type Extension,
  imageBytes,
} from '../../../update-engine/extensions/document.ts'
import { encodeTrailer } from '../../../update-engine/extensions/file.ts'
import { encodeEnvelope } from '../../../update-engine/release/envelope.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { checkExtensionLock, groupOfExtension, recipePath } from '../../deb/extensions.ts'
import { openDeb, walkTar } from '../../deb/host/archive.ts'
import { fetchExtensionOrRefresh } from '../../deb/host/fallback.ts'
import { fetchPackages } from '../../deb/host/fetch.ts'
import { lockRecipes, readLock, readRecipe } from '../../deb/host/repository.ts'
import { type PackageContents, unpackPackages } from '../../deb/host/unpack.ts'
import { type Lock, packagesOf } from '../../deb/lock.ts'
import { makeRootImage } from '../../fs/host/erofs.ts'
import { holderOf, readData } from '../../host/data.ts'
import { type Prepared, prepareSystem } from '../../host/image.ts'
import { documentBytes, type Signer, signEnvelope } from '../../release/signing.ts'
import { sizeOf } from '../../rootfs/content.ts'
import { readOverlay } from '../../rootfs/host/overlay.ts'
import { readText } from '../../rootfs/host/read-content.ts'
import { parseLayout } from '../../rootfs/layout.ts'
import { parsePruneRules } from '../../rootfs/prune.ts'
import type { Tree } from '../../rootfs/tree.ts'
import type { Tolerate } from '../../tolerance.ts'
import { adviceOn, type Script } from '../advice.ts'
import type { ExtensionRecipe } from '../recipe.ts'
import { deedsOf } from '../scripts.ts'
import { accountsOf } from './accounts.ts'
import { composeExtension, releasePath } from './compose.ts'

/** A larger file is not a script or configuration. */
const SUPPLIED_BYTES_MAX = 64 * 1024

export interface ExtensionSources {
  /** The repository whose image/extensions is built. */
  root: string
  cache: Cache
  /** The version of the system that they are built for. Defaults to that of an image. */
  version?: string | undefined
  arch?: Arch | undefined
  keys: string
  progress: Progress
  signal?: AbortSignal | undefined
  /** Goes on with a refreshed lock from the cache, as a quick build does. Not for what is released. */
  mayRefresh?: boolean
  /** Compresses as a quick image is, for local machines that wait for it. */
  quick?: boolean
  /** A lock that has the extensions already, in place of the repository's. */
  lock?: Lock | undefined
  /** As for the image. */
  tolerate?: Tolerate | undefined
}

export interface ExtensionOptions extends ExtensionSources {
  out: string
  signers: readonly Signer[]
}

/** An extension that nobody has signed. */
export interface MadeExtension {
  extension: Extension
  /** Its file system, with the hash tree behind it. */
  path: string
  packages: PackageContents[]
  /** The text of the files with which it does the work of its packages' scripts. */
  supplied?: string
}

export interface BuiltExtension {
  path: string
  extension: Extension
  /** Work that scripts of its packages would do, each with the package's name. */
  undone: string[]
  /** The part of that work which the recipe does not do, and how to add it. */
  advice: string[]
}

type Context = Prepared['context']

/** Builds one extension by its recipe. @throws UserError for anything the user can put right */
export async function buildExtension(name: string, options: ExtensionOptions): Promise<BuiltExtension> {
  return (await buildExtensions([name], options))[0]!
}

/** Builds several extensions, and prepares the system for them once. @throws UserError as `buildExtension` */
export async function buildExtensions(
  names: readonly string[],
  options: ExtensionOptions,
): Promise<BuiltExtension[]> {
  const prepared = await prepareSystem({ ...options, quick: false, isOutline: true })
  const built: BuiltExtension[] = []
  for (const name of names) {
    const { extension, path: image, packages, supplied = '' } = await make(name, options, prepared)
    const path = join(
      options.out,
      `${name}-${extension.version}${archSuffix(prepared.system.inputs.arch)}.ext`,
    )
    await mkdir(options.out, { recursive: true })
    await writeExtension(path, image, extension, options.signers)
    const scripts = await scriptsOf(packages, prepared.context)
    const undone = scripts.flatMap(script => deedsOf(script.text).map(deed => `${script.package}: ${deed}`))
    built.push({ path, extension, undone, advice: adviceOn(scripts, name, supplied) })
  }
  return built
}

/** Makes extensions for a release, which signs them with itself. @throws UserError as `buildExtension` */
export async function makeExtensions(
  names: readonly string[],
  options: ExtensionSources,
): Promise<MadeExtension[]> {
  if (names.length === 0) return []
  const prepared = await prepareSystem({ ...options, quick: false, isOutline: true })
  const made: MadeExtension[] = []
  for (const name of names) made.push(await make(name, options, prepared))
  return made
}

async function make(name: string, options: ExtensionSources, prepared: Prepared): Promise<MadeExtension> {
  const { root, cache, progress, signal } = options
  const recipe = await readRecipe(root, name, prepared.system.inputs.arch)
  if (recipe === undefined)
    throw new UserError(`there is no ${recipePath(name)}`, 'create it by naming packages with --package')
  const { system, supply } = prepared
  const lock = await lockFor(name, recipe, options, prepared)
  const context = { ...prepared.context, mirrors: supply(lock) }
  const packages = await contentsOf(lock, groupOfExtension(name), context)
  const tree = await compose({ name, recipe, packages, lock, system }, options, context)
  const { erofs, quick } = system.inputs.recipe
  const image = await makeRootImage(
    {
      tree,
      settings: { ...((options.quick && quick) || erofs), special: [] },
      late: [releasePath(name)],
      time: lock.date,
    },
    { cache, progress, signal, tools: context.tools },
  )
  const document = {
    type: 'extension',
    name,
    version: system.inputs.recipe.version,
    arch: system.inputs.arch,
    summary: recipe.summary,
    verity: image.verity,
    units: recipe.enable,
    packages: packages.map(({ package: item }) => `${item.name} ${item.version}`),
    needs: recipe.needs?.length ? recipe.needs : undefined,
  }
  // The document is decoded as machines will decode it, so that the build rejects anything they would reject.
  const extension = decodeExtension(documentBytes(document), `the document of extension ${name}`)
  return { extension, path: image.path, packages, supplied: suppliedBy(tree, system.composed.tree, packages) }
}

/** Returns the text of the accounts, the tmpfiles.d, and the small files that come from no package. */
function suppliedBy(tree: Tree, image: Tree, packages: readonly PackageContents[]): string {
  const names = new Set(packages.map(contents => contents.package.name))
  const own = tree
    .list()
    .filter(({ path, origin }) => /^usr\/lib\/(sysusers|tmpfiles)\.d\//.test(path) || !names.has(origin))
  const { users, groups } = accountsOf(image)
  const texts = own.map(entry =>
    entry.type === 'file' && sizeOf(entry.content) <= SUPPLIED_BYTES_MAX
      ? readText(entry.content)
      : `/${entry.path}`,
  )
  return [...users.keys(), ...groups.keys(), ...texts].join('\n')
}

/** The lock that has the packages of the prepared system and of the recipe. */
async function lockFor(
  name: string,
  recipe: ExtensionRecipe,
  options: ExtensionSources,
  prepared: Prepared,
): Promise<Lock> {
  // The user's lock cannot be extended while the system is made of other packages.
  const isGiven = prepared.isRefreshed || options.lock !== undefined
  const lock = isGiven ? prepared.lock : await extendedLock(name, recipe, options)
  if (!options.mayRefresh) return lock
  return await fetchExtensionOrRefresh(lock, name, recipe, { ...options, supply: prepared.supply })
}

/** Returns the lock, after adding the recipe if the lock does not cover it yet. */
async function extendedLock(name: string, recipe: ExtensionRecipe, options: ExtensionSources): Promise<Lock> {
  const lock = await readLock(options.root, {
    arch: options.arch,
    maySubstitute: options.mayRefresh === true,
  })
  try {
    checkExtensionLock(lock, name, recipe)
    return lock
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    return await lockRecipes(options.root, options)
  }
}

async function contentsOf(lock: Lock, group: string, context: Context): Promise<PackageContents[]> {
  const items = packagesOf(lock, group)
  return await unpackPackages(items, await fetchPackages(items, context), context)
}

async function compose(
  parts: {
    name: string
    recipe: ExtensionRecipe
    packages: PackageContents[]
    lock: Lock
    system: Prepared['system']
  },
  { root, tolerate }: ExtensionSources,
  context: Context,
): Promise<Tree> {
  const { name, recipe, packages, lock, system } = parts
  const read = async <T>(file: string, parse: (text: string, file: string, arch: Arch) => T) =>
    parse(await readData(root, file), file, system.inputs.arch)
  const own = join(holderOf(root, `image/extensions/${name}`), 'image/extensions', name)
  return composeExtension({
    name,
    recipe,
    packages,
    tolerate,
    file: recipePath(name),
    time: lock.date,
    version: system.inputs.recipe.version,
    id: system.inputs.recipe.id,
    own: existsSync(own) ? await readOverlay(own, lock.date) : [],
    rules: (await read('image/prune.json', parsePruneRules)).filter(rule => rule.extensions),
    image: {
      tree: system.composed.tree,
      packages: await contentsOf(lock, 'root', context),
      outside: (await read('image/layout.json', parseLayout)).outside,
      accounts: system.inputs.accounts,
    },
  })
}

async function writeExtension(
  path: string,
  image: string,
  extension: Extension,
  signers: readonly Signer[],
): Promise<void> {
  const document = { payloadType: EXTENSION_TYPE, payload: documentBytes(extension) }
  const envelope = Buffer.from(encodeEnvelope(signEnvelope(document, signers)))
  await replaceFile(path, async file => {
    for await (const piece of createReadStream(image, { end: imageBytes(extension.verity) - 1 }))
      await file.writeFile(piece)
    await file.writeFile(Buffer.concat([envelope, encodeTrailer(envelope.length)]))
  })
}

/** Reads the scripts of the new packages only. The image build already does the work of the image's scripts. */
async function scriptsOf(packages: readonly PackageContents[], context: Context): Promise<Script[]> {
  const debs = await fetchPackages(
    packages.map(contents => contents.package),
    context,
  )
  const found: Script[] = []
  for (const { package: item } of packages) {
    const path = debs.get(item.sha256)!
    await walkTar(path, (await openDeb(path)).control, ({ name }, bytes) => {
      if (!/^(\.\/)?(postinst|preinst)$/.test(name)) return
      found.push({ package: item.name, text: bytes.toString('utf8') })
    })
  }
  return found
}
