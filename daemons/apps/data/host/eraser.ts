// `undeploy --delete-data` on one machine: docs/apps-data.md, "Deleting".

import { rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { volumeOf } from '#lib/apps/archive/manifest.ts'
import type { Head, Home } from '#lib/apps/head.ts'
import { dataFolder } from '#lib/apps/names.ts'
import { isWithin } from '#lib/apps/translate/paths.ts'
import { isThere } from '#lib/host/files.ts'
import { judgeDeletion } from '../deletion.ts'
import { choresOf } from '../replacement.ts'
import { APP_LABEL, folderOf, type Volumes } from '../volumes.ts'
import { type Ledger, Ledgers } from './ledgers.ts'
import { type Holding, isInUse, meeting } from './neighbours.ts'
import { holdsAnything, STAGED } from './unpack.ts'

interface Options {
  root: string
  machine: Home
  volumes: Volumes
  /** The data of all other apps. */
  others: readonly Holding[]
  log(line: string): void
}

/** `Item` is a datum that `judgeDeletion` lets go. */
interface Item {
  volume: string | undefined
  /** The path, or the folder of the volume. A volume's `device` is not the volume's, and stays. */
  path: string | undefined
  /** Where a service has seen its files. */
  files: string | undefined
}

/** `eraseData` deletes an app's data on its home, with the copies that restores have left. It can be repeated. */
export async function eraseData(app: string, made: readonly string[], options: Options): Promise<void> {
  const { root, volumes, others, log } = options
  const ledgers = new Ledgers(root)
  const ledger = await ledgers.read(app)
  const items = await ownItems(app, made, ledger, options)
  const old = await eraseCopies(app, ledger, items, options)
  const holdsOld = (folder: string): boolean => old.some(({ path }) => isWithin(path, folder))
  for (const { volume, path } of items) {
    // Docker would delete the old data beside the volume's too.
    if (volume !== undefined && !(path && holdsOld(dirname(path)))) await volumes.removeVolume(volume)
    else if (!holdsOld(path!)) await rm(path!, { recursive: true, force: true })
  }
  const folder = root + dataFolder(app)
  if (!holdsOld(folder) && !(await isInUse(folder, others)))
    await rm(folder, { recursive: true, force: true })
  for (const { path } of old)
    log(`${app}: ${path} is kept, because it is in use or was not made for this app`)
  // The ledger goes last, so that a second try has its proof. `fleetctl backups` lists the old data that stays in it.
  if (old.length > 0) await ledgers.save(app, { format: 1, created: [], external: [], old })
  else await ledgers.remove(app)
}

/**
 * `eraseLeftovers` deletes what restores and moves have left on a machine that is not the home. Other data stays: after
 * a deploy with `--home` and `--empty`, it is the only copy of something that the user did not name.
 */
export async function eraseLeftovers(app: string, head: Head, options: Options): Promise<void> {
  const { root, machine } = options
  const ledgers = new Ledgers(root)
  const ledger = await ledgers.read(app)
  // A former home that has just returned has not set its data aside yet.
  if (choresOf(head, ledger, machine.id, -1).setsAside) return await eraseData(app, head.made, options)
  if (ledger.generation === undefined && ledger.old === undefined) return
  const keys = [...head.made, ...Object.keys(ledger.disks ?? {})]
  const items = await ownItems(app, keys, ledger, { ...options, log() {} })
  const held = await Promise.all(items.map(({ files }) => files !== undefined && holdsAnything(files)))
  if (!held.includes(true)) return await eraseData(app, head.made, options)
  const { unpacked: _, staged: _staged, ...rest } = ledger
  await ledgers.save(app, { ...rest, old: await eraseCopies(app, ledger, items, options) })
}

async function ownItems(
  app: string,
  made: readonly string[],
  { created, external }: Ledger,
  { root, volumes, others, log }: Options,
): Promise<Item[]> {
  const items: Item[] = []
  for (const key of new Set([...made, ...created])) {
    const name = volumeOf(key)
    const volume = name === undefined ? undefined : await volumes.inspectVolume(name)
    const [path, files] =
      name === undefined ? [root + key, root + key] : [volume?.Mountpoint, volume && folderOf(volume)]
    const isShared = (await meeting(others, key, files)).length > 0
    const label = volume?.Labels?.[APP_LABEL]
    const verdict = judgeDeletion(app, key, { label, created, external, others: isShared ? [key] : [] })
    if (verdict.kind === 'delete') items.push({ volume: name, path, files })
    else if (files === undefined || (await isThere(files)))
      log(`${app}: ${key} is kept, because ${verdict.why}`)
  }
  return items
}

/**
 * `eraseCopies` deletes half-unpacked data and old data, and returns the old data that stays. A move also sets aside
 * what it finds in its way, and that was never the app's.
 */
async function eraseCopies(
  app: string,
  { old = [], unpacked, staged }: Ledger,
  items: readonly Item[],
  { root, others }: Options,
): Promise<NonNullable<Ledger['old']>> {
  for (const path of [...(unpacked?.parts.map(part => part.path) ?? []), ...(staged?.paths ?? [])])
    await rm(path + STAGED, { recursive: true, force: true })
  const own = [root + dataFolder(app), ...items.flatMap(({ path }) => path ?? [])]
  const kept = []
  for (const one of old) {
    if (!(await isThere(one.path))) continue
    const name = one.path.replace(/\.orlop-old-\d+$/, '')
    // An earlier release did not record `isOwn`.
    const isOwn = one.isHeld || (one.isOwn ?? own.some(path => isWithin(name, path)))
    if (isOwn && !(await isInUse(one.path, others))) await rm(one.path, { recursive: true, force: true })
    else kept.push(one)
  }
  return kept
}
