import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Key } from 'openpgp'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import type { Progress } from '#lib/progress.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { checkExtensionName, type ExtensionRecipe, parseExtensionRecipe } from '../../extensions/recipe.ts'
import { readVariants } from '../../variants/host/read.ts'
import { withVariants } from '../../variants/lock.ts'
import { recipePath } from '../extensions.ts'
import { checkLock, describeLockChange, formatLock, type Lock, parseLock } from '../lock.ts'
import type { Mirrors } from '../mirrors.ts'
import { parseRequest, type Request } from '../request.ts'
import { findMirrors } from './apt.ts'
import { readTrustedKeys } from './release.ts'
import { extendLock, makeLock, type RelockContext } from './relock.ts'

const REQUEST = 'image/packages.json'
const LOCK = 'image/packages.lock.json'
const KEYS = 'image/keys'
const EXTENSIONS = 'image/extensions'

/** Reads `image/packages.json` of the repository at `root`, and what the variants of the image add to it. */
export async function readRequest(root: string): Promise<Request> {
  const request = parseRequest(await readFile(join(root, REQUEST), 'utf8'), REQUEST)
  return withVariants(request, await readVariants(root))
}

/**
 * Reads `image/packages.lock.json` and makes sure that it matches `image/packages.json`.
 *
 * @throws UserError when it is missing, broken or outdated
 */
export async function readLock(root: string): Promise<Lock> {
  const text = await readOptional(join(root, LOCK))
  if (text === undefined) throw new UserError(`${LOCK} is missing`, 'run `npm run orlop -- lock` to make it')
  const lock = parseLock(text, LOCK)
  checkLock(lock, await readRequest(root), LOCK)
  return lock
}

/** Reads the keys that may sign package indexes. */
export async function readKeyFolder(root: string): Promise<Key[]> {
  const names = (await readdir(join(root, KEYS))).filter(name => name.endsWith('.asc')).sort()
  if (names.length === 0)
    throw new UserError(`${KEYS} holds no keys (*.asc)`, 'restore it from the repository')
  const files = names.map(async name => ({
    name: `${KEYS}/${name}`,
    text: await readFile(join(root, KEYS, name), 'utf8'),
  }))
  return await readTrustedKeys(await Promise.all(files))
}

/** The recipes of extensions, by their names. @throws UserError naming the file */
export async function readRecipes(root: string): Promise<Map<string, ExtensionRecipe>> {
  const names = await readdir(join(root, EXTENSIONS)).catch(error => {
    if (errorCode(error) === 'ENOENT') return []
    throw error
  })
  const recipes = new Map<string, ExtensionRecipe>()
  for (const file of names.filter(name => name.endsWith('.json')).sort()) {
    const name = checkExtensionName(file.slice(0, -'.json'.length))
    recipes.set(
      name,
      parseExtensionRecipe(await readFile(join(root, EXTENSIONS, file), 'utf8'), recipePath(name)),
    )
  }
  return recipes
}

/** Adds to the lock what the recipes of extensions ask for, and leaves all else as it is. */
export async function lockRecipes(root: string, context: RefreshContext): Promise<Lock> {
  const before = await readLock(root)
  const lock = await extendLock(before, await relockContext(root, context))
  await replaceFile(join(root, LOCK), formatLock(lock))
  return lock
}

/** The context of `refreshLock` and `lockRecipes`. */
export interface RefreshContext {
  cache: Cache
  progress: Progress
  signal?: AbortSignal | undefined
  /** Defaults to the mirrors from apt's sources or the environment. */
  mirrors?: Mirrors
}

/**
 * Makes the lock anew and writes it if it changed: the `lock` command.
 *
 * @returns the lock and what changed, one line for each package
 */
export async function refreshLock(
  root: string,
  context: RefreshContext,
): Promise<{ lock: Lock; changes: string[] }> {
  const old = await readOptional(join(root, LOCK))
  const lock = await makeLock({ ...(await relockContext(root, context)), previous: parseOld(old) })
  const text = formatLock(lock)
  if (text !== old) await replaceFile(join(root, LOCK), text)
  return { lock, changes: describeLockChange(parseOld(old), lock) }
}

async function relockContext(root: string, context: RefreshContext): Promise<RelockContext> {
  return {
    request: await readRequest(root),
    requestName: REQUEST,
    keys: await readKeyFolder(root),
    mirrors: context.mirrors ?? (await findMirrors()),
    cache: context.cache,
    progress: context.progress,
    signal: context.signal,
    acceptExpired: process.env.ORLOP_DEBIAN_ACCEPT_EXPIRED === '1',
    extensions: await readRecipes(root),
  }
}

/** A broken lock must not keep anybody from making a new one. */
function parseOld(text: string | undefined): Lock | undefined {
  try {
    return text === undefined ? undefined : parseLock(text, LOCK)
  } catch {
    return undefined
  }
}

async function readOptional(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8')
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined
    throw error
  }
}
