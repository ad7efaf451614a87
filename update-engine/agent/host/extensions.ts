import { constants, open, rename } from 'node:fs/promises'
import { errorCode } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import { isThere, unlessAbsent } from '#lib/host/files.ts'
import type { Extension } from '../../extensions/document.ts'
import { faultOf } from '../../extensions/host/open.ts'
import type { ExtensionStore } from '../../extensions/host/store.ts'
import { missingIn, type Sets, usedBy, withoutUpdates, withSet } from '../../extensions/sets.ts'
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
      `the update proceeds once it is released, or after \`extensionctl remove ${names.join(' ')}\``,
    )
  return extensions.filter(({ extension }) => set.some(({ name }) => name === extension.name))
}

/**
 * `bringExtensions` fetches this machine's extensions for another version and records them under that version. Those
 * of the running and the previous version stay, and those of earlier updates go. When all are here already, it reads
 * only the list, and asks no mirror.
 *
 * @param optional names of extensions that are brought if the release has them, and that no update waits for
 * @param changed is called with the version's extensions when they are not those of the last call
 */
export async function bringExtensions(
  store: ExtensionStore,
  running: string,
  supply: Supply,
  optional: readonly string[] = [],
  changed: (brought: readonly Extension[]) => void = () => {},
): Promise<Extension[]> {
  const { version, extensions } = supply.release
  const sets = await store.read()
  const required = (sets.systems.get(running) ?? []).filter(({ name }) => !optional.includes(name))
  // The machine runs without its missing extensions, so an update brings them back but does not wait for them.
  const welcome = [...optional, ...missingIn(sets, running).map(({ name }) => name)]
  const wanted = [
    ...extensionsFor(required, supply.release),
    ...extensions.filter(({ extension }) => welcome.includes(extension.name)),
  ]
  const fresh = wanted.map(({ extension }) => extension)
  if (sets.systems.size + wanted.length === 0 || (await hasAll(store, sets, version, fresh))) return fresh
  for (const one of wanted) {
    const old = usedBy(sets, running).find(({ name }) => name === one.extension.name)
    await fetchExtension(store, one, supply, old)
  }
  const after = withSet(withoutUpdates(sets, running), version, fresh)
  await store.write(after)
  await store.sweep(after)
  changed(fresh)
  return fresh
}

/** `dropBrought` removes the extensions that were brought for an update which is withdrawn. The caller holds the lock. */
export async function dropBrought(store: ExtensionStore, running: string): Promise<void> {
  const sets = await store.read()
  if (sets.systems.size === 0) return
  const after = withoutUpdates(sets, running)
  await store.write(after)
  await store.sweep(after)
}

/** The files were verified when they came, and are verified again at boot. */
async function hasAll(
  store: ExtensionStore,
  sets: Sets,
  version: string,
  wanted: readonly Extension[],
): Promise<boolean> {
  if (sets.systems.get(version)?.length !== wanted.length) return false
  const used = new Set(usedBy(sets, version).map(({ verity }) => verity.rootHash))
  for (const one of wanted)
    if (!used.has(one.verity.rootHash) || !(await isThere(store.pathOf(one)))) return false
  return true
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
  if ((await faultOf(path, extension)) === undefined) return
  await store.prepare()
  const partial = `${path}.partial`
  await using target = await open(partial, constants.O_RDWR | constants.O_CREAT)
  await using seedFile = old && (await unlessAbsent(open(store.pathOf(old))))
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
      'stateFull',
      `no room for extension ${extension.name}, which has ${Math.ceil(image.size / 1e6)} MB`,
      'free some space in /var',
      { cause: error },
    )
  }
  await rename(partial, path)
  await syncDirectory(store.folder)
}

function emptySeed(): Seed {
  const seed = new Seed(CUT_RULE)
  seed.finish()
  return seed
}
