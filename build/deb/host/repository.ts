import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { ARCHS, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import type { Progress } from '#lib/progress.ts'
import { EXTENSION_NAME } from '../../../update-engine/extensions/document.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { type ExtensionRecipe, parseExtensionRecipe } from '../../extensions/recipe.ts'
import { holderOf, listData, namesIn, ownFolder, readData } from '../../host/data.ts'
import { noteOnce } from '../../host/notes.ts'
import { readValidVariants, readVariants } from '../../variants/host/read.ts'
import { fitsRequest, withVariantHashes, withVariants } from '../../variants/lock.ts'
import type { Variant } from '../../variants/variant.ts'
import { recipePath } from '../extensions.ts'
import {
  archOf,
  describeLockChange,
  formatLock,
  type Lock,
  lockPath,
  parseLock,
  unknownKeys,
} from '../lock.ts'
import type { Mirrors } from '../mirrors.ts'
import { parseRequest, type Request } from '../request.ts'
import { snapshotService } from '../snapshot.ts'
import { findMirrors } from './apt.ts'
import { fetchPackages, SupersededError } from './fetch.ts'
import { REQUEST, readKeyFolder } from './keys.ts'
import { extendLock, makeLock, type RelockContext } from './relock.ts'

export { readKeyFolder }

/** The path of the default architecture's lock. */
export const LOCK: string = lockPath()
const EXTENSIONS = 'image/extensions'
/** The names in image/ that an installed Orlop reads from the user's own folder. */
const OWN_NAMES = [
  ...ARCHS.map(arch => basename(lockPath(arch))),
  'variants',
  'extensions',
  'accounts.json',
  'keys',
]

/** Reads `image/packages.json` of the repository at `root`, and what the variants of the image add to it. */
export async function readRequest(root: string, arch?: Arch): Promise<Request> {
  return withVariants(await readBaseRequest(root, arch), await readVariants(root, arch))
}

async function readBaseRequest(root: string, arch: Arch | undefined): Promise<Request> {
  return parseRequest(await readData(root, REQUEST), REQUEST, arch)
}

export interface LockOptions {
  arch?: Arch | undefined
  /** The lock must cover this variant too. Other variants do not matter. */
  variant?: Variant | undefined
  /** Takes the package's lock when the user's own was made for another version of Orlop. */
  maySubstitute?: boolean
  note?: ((line: string) => void) | undefined
}

/**
 * Reads an architecture's lock and makes sure that it matches `image/packages.json`.
 *
 * @throws UserError when it is missing, broken or outdated
 */
export async function readLock(root: string, options: LockOptions = {}): Promise<Lock> {
  const { arch = DEFAULT_ARCH } = options
  const path = lockPath(arch)
  const relock = 'run `npm run orlop -- lock`'
  const holder = holderOf(root, path)
  if (!existsSync(join(holder, path))) throw new UserError(`${path} is missing`, `${relock} to make it`)
  let lock = parseLock(await readData(holder, path), path)
  const [unknown, ...more] = unknownKeys(lock)
  if (unknown !== undefined)
    options.note?.(
      `${path}: ignored the unknown key ${JSON.stringify(unknown)}${more.length > 0 ? ` and ${more.length} more` : ''}`,
    )
  const request = await readBaseRequest(root, arch)
  const { variants } = await readValidVariants(root, arch)
  if (holder !== root) {
    const shipped = parseLock(await readData(root, path), join(root, path))
    const cure = `${relock}, or delete it`
    if (!fitsRequest(lock, request, variants)) {
      const problem = `${join(holder, path)} was made for another version of Orlop`
      if (!options.maySubstitute) throw new UserError(problem, cure)
      options.note?.(`${problem}: using the lock that came with this one; ${cure}`)
      lock = shipped
    } else if (lock.date < shipped.date)
      options.note?.(`${join(holder, path)} has older packages than this version of Orlop came with; ${cure}`)
  }
  if (!fitsRequest(lock, request, variants))
    throw new UserError(`${path}: was made for another list of wanted packages`, `${relock} to regenerate it`)
  const { variant } = options
  if (variant !== undefined && !fitsRequest(lock, request, variants, variant))
    throw new UserError(`${path} does not match the packages that variant ${variant.id} adds`, relock)
  return lock
}

/** One line for each file of the user's that a build does not read. */
export async function ignoredFiles(root: string): Promise<string[]> {
  const lines = [...(await readValidVariants(root)).ignored, ...(await listRecipes(root)).ignored]
  const own = ownFolder(root)
  if (own === root) return lines
  const unread: string[] = []
  for (const folder of ['image', 'kernel-config']) {
    const shipped = await namesIn(join(root, folder))
    for (const name of await namesIn(join(own, folder)))
      if (shipped.includes(name) && !OWN_NAMES.includes(name)) unread.push(`${folder}/${name}`)
  }
  if (unread.length === 0) return lines
  const read = OWN_NAMES.map(name => `image/${name}`).join(', ')
  return [...lines, `ignored in ${own}: ${unread.join(', ')}; an installed Orlop reads only ${read} there`]
}

/** The recipes of extensions, by their names. @throws UserError naming the file */
export async function readRecipes(root: string, arch?: Arch): Promise<Map<string, ExtensionRecipe>> {
  const recipes = new Map<string, ExtensionRecipe>()
  for (const name of (await listRecipes(root)).names) recipes.set(name, (await readRecipe(root, name, arch))!)
  return recipes
}

/** The recipe of one extension, or undefined when there is none. @throws UserError naming the file */
export async function readRecipe(
  root: string,
  name: string,
  arch?: Arch,
): Promise<ExtensionRecipe | undefined> {
  if (!(await listRecipes(root)).names.includes(name)) return undefined
  const path = recipePath(name)
  return parseExtensionRecipe(await readData(holderOf(root, path), path), path, arch)
}

function listRecipes(root: string): ReturnType<typeof listData> {
  return listData(root, EXTENSIONS, EXTENSION_NAME, 'lower-case letters, digits and "-", 32 at most')
}

/** Adds to the lock what the recipes of extensions ask for, and leaves all else as it is. */
export async function lockRecipes(root: string, context: RefreshContext): Promise<Lock> {
  const before = await readLock(root, { arch: context.arch })
  const extensions = await readRecipes(root, context.arch)
  const lock = await extendLock(before, { ...(await relockContext(root, context)), extensions })
  await writeLock(root, lock)
  return lock
}

export interface RefreshContext {
  arch?: Arch | undefined
  cache: Cache
  progress: Progress
  signal?: AbortSignal | undefined
  /** Defaults to the mirrors from apt's sources or the environment. */
  mirrors?: Mirrors
  /** The user's own folder. Its image/keys may have the key of a mirror that signs by itself. */
  folder?: string
}

/**
 * Resolves the lock again and writes it if it changed: the `lock` command.
 *
 * @returns the lock and what changed, one line for each package
 */
export async function refreshLock(
  root: string,
  context: RefreshContext,
): Promise<{ lock: Lock; changes: string[] }> {
  // A broken lock must not keep anybody from making a new one.
  const path = lockPath(context.arch)
  const old = await readData(holderOf(root, path), path).catch(() => undefined)
  const previous = parseOld(old)
  const variants = await readVariants(root, context.arch)
  const extensions = await readRecipes(root, context.arch)
  const lock = await lockVariants({ ...(await relockContext(root, context)), extensions, previous }, variants)
  if (formatLock(lock) !== old) await writeLock(root, lock)
  return { lock, changes: describeLockChange(previous, lock) }
}

/** Makes a lock for the request of the context and for these variants. It keeps the Node of the previous lock. */
export async function lockVariants(context: RelockContext, variants: readonly Variant[]): Promise<Lock> {
  const lock = await makeLock({ ...context, request: withVariants(context.request, variants) })
  const node = context.previous?.node
  return withVariantHashes(node === undefined ? lock : { ...lock, node }, context.request, variants)
}

/** The context for locking `image/packages.json`, without variants and extensions. */
export async function relockContext(root: string, context: RefreshContext): Promise<RelockContext> {
  const { cache, progress, signal } = context
  const note = noteOnce(progress)
  const { folder = ownFolder(root) } = context
  const hasKeys =
    folder !== root && (await namesIn(join(folder, 'image/keys'))).some(one => one.endsWith('.asc'))
  const request = await readBaseRequest(root, context.arch)
  const keys = [...(await readKeyFolder(root)), ...(hasKeys ? await readKeyFolder(folder) : [])]
  const mirrors =
    context.mirrors ?? (await findMirrors(process.env, undefined, { root, signal, note, warn: note }))
  return {
    request,
    requestName: REQUEST,
    keys,
    mirrors,
    cache,
    progress,
    signal,
    acceptExpired: process.env.ORLOP_DEBIAN_ACCEPT_EXPIRED === '1',
    canFetch: (item, suites) => {
      const url = snapshotService(process.env)
      const snapshot = url === undefined ? undefined : { url, suites }
      return fetchPackages([item], { cache, progress, signal, mirrors: { ...mirrors, snapshot } }).then(
        () => true,
        (error: unknown) => {
          if (error instanceof SupersededError) return false
          throw error
        },
      )
    },
  }
}

async function writeLock(root: string, lock: Lock): Promise<void> {
  await mkdir(join(ownFolder(root), 'image'), { recursive: true })
  await replaceFile(join(ownFolder(root), lockPath(archOf(lock))), formatLock(lock))
}

function parseOld(text: string | undefined): Lock | undefined {
  try {
    return text === undefined ? undefined : parseLock(text, LOCK)
  } catch {
    return undefined
  }
}
