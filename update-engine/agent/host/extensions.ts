import { type FileHandle, open, rename, stat } from 'node:fs/promises'
import { errorCode } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import type { Extension } from '../../extensions/document.ts'
import { faultOf } from '../../extensions/host/open.ts'
import type { ExtensionStore } from '../../extensions/host/store.ts'
import { usedBy, withSet } from '../../extensions/sets.ts'
import { CUT_RULE } from '../../release/chunks.ts'
import { UpdateError } from '../../release/failure.ts'
import { releaseFolder } from '../../release/places.ts'
import type { Release, ReleaseExtension } from '../../release/release.ts'
import { treeBytes } from '../../slots/verity.ts'
import { Seed } from '../seed.ts'
import { rangeBytesOf, type Source } from '../source.ts'
import { assemble } from './assemble.ts'
import { ChunkStream } from './stream.ts'
import { findWritten, listWanted, missingOf, readSeed } from './wanted.ts'

/** `Supply` says where extensions of a release come from, and how fast. */
export interface Supply {
  source: Source
  release: Release
  rate: number
}

/**
 * `extensionsFor` returns a release's builds of the extensions that a machine has installed.
 *
 * @throws UpdateError that names the extensions the release lacks, since the machine would boot without them
 */
export function extensionsFor(
  set: readonly Extension[],
  { version, extensions }: Release,
): ReleaseExtension[] {
  const missing = set.filter(({ name }) => !extensions.some(({ extension }) => extension.name === name))
  const names = missing.map(({ name }) => name)
  if (names.length > 0)
    throw new UpdateError(
      'extension',
      `version ${version} waits: there is no extension ${names.join(', ')} for it, which this machine has`,
      `it is taken when there is one, or after \`extensionctl remove ${names.join(' ')}\``,
    )
  return extensions.filter(({ extension }) => set.some(({ name }) => name === extension.name))
}

/**
 * `bringExtensions` fetches this machine's extensions for another version and records them under that version. The
 * current extensions stay unchanged for as long as the machine may roll back.
 *
 * @param optional names of extensions that are brought if the release has them, and that no update waits for
 */
export async function bringExtensions(
  store: ExtensionStore,
  running: string,
  supply: Supply,
  optional: readonly string[] = [],
): Promise<Extension[]> {
  const sets = await store.read()
  const set = sets.systems.get(running) ?? []
  const required = set.filter(({ name }) => !optional.includes(name))
  const wanted = [
    ...extensionsFor(required, supply.release),
    ...supply.release.extensions.filter(({ extension }) => optional.includes(extension.name)),
  ]
  if (wanted.length === 0) return []
  for (const one of wanted) {
    const old = usedBy(sets, running).find(({ name }) => name === one.extension.name)
    await fetchExtension(store, one, supply, old)
  }
  const fresh = wanted.map(({ extension }) => extension)
  // The running system's set is recorded as second newest, so that trying many versions does not evict it.
  await store.write(withSet(withSet(sets, running, set), supply.release.version, fresh))
  return fresh
}

/**
 * `fetchExtension` fetches an extension's file unless an intact copy exists. It reuses chunks from the old version and
 * from an earlier attempt.
 */
export async function fetchExtension(
  store: ExtensionStore,
  { extension, image }: ReleaseExtension,
  { source, release, rate }: Supply,
  old: Extension | undefined,
): Promise<void> {
  const path = store.pathOf(extension)
  if ((await isThere(path)) && (await faultOf(path, extension)) === undefined) return
  await store.prepare()
  const partial = `${path}.partial`
  const target = await open(partial, (await isThere(partial)) ? 'r+' : 'w+')
  const seedFile = old === undefined ? undefined : await openIfThere(store.pathOf(old))
  try {
    await target.truncate(image.size + treeBytes(image.verity.dataBlocks))
    const folder = releaseFolder(release.version, release.arch)
    const seed = seedFile === undefined ? emptySeed() : await readSeed(seedFile, old!.verity.dataBlocks)
    const wanted = await listWanted(source, { folder, root: image }, seed)
    await findWritten(target, wanted)
    const stream = new ChunkStream(source, `${folder}/${image.name}`, missingOf(wanted), rangeBytesOf(rate))
    const { verity } = image
    await assemble({ wanted, stream, verity, target, running: seedFile ?? target, progress: () => {} })
    await target.sync()
  } catch (error) {
    if (errorCode(error) !== 'ENOSPC') throw error
    throw new UpdateError(
      'write',
      `no room for extension ${extension.name}, which has ${Math.ceil(image.size / 1e6)} MB`,
      'free some space in /var',
      { cause: error },
    )
  } finally {
    await target.close()
    await seedFile?.close()
  }
  await rename(partial, path)
  await syncDirectory(store.folder)
}

function emptySeed(): Seed {
  const seed = new Seed(CUT_RULE)
  seed.finish()
  return seed
}

async function openIfThere(path: string): Promise<FileHandle | undefined> {
  try {
    return await open(path)
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') throw error
    return undefined
  }
}

async function isThere(path: string): Promise<boolean> {
  return await stat(path).then(
    () => true,
    () => false,
  )
}
