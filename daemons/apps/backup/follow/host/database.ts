import type { FileHandle } from 'node:fs/promises'
import type { DataMount } from '#lib/apps/head.ts'
import { UserError } from '#lib/errors.ts'
import { readUpTo } from '#lib/host/files.ts'
import { CONTROL_BYTES, type Control, parseControl } from '../control.ts'
import { placesOf, splitPlace } from '../layout.ts'
import { timelineOf } from '../wal.ts'
import { Folder } from './folder.ts'

/** The image of PostgreSQL 18 has its files two folders below the volume, and a project may add two of its own. */
const DEPTH_MAX = 4
/** The search must not walk a tree of uploads: it reads so many folders of a datum, and so many entries of each. */
const SEARCHED_FOLDERS_MAX = 256
const SEARCHED_ENTRIES_MAX = 256
/** With the usual segments that is a log of 128 GiB. */
export const WAL_ENTRIES_MAX = 8192
const TABLESPACES_MAX = 256
/** A read during a write is torn, and the next one is not. */
const CONTROL_READS_MAX = 3

/** `AppFiles` is an app's data: on its home, or as a backup was unpacked. */
export interface AppFiles {
  /** By key, where each datum lies. */
  paths: ReadonlyMap<string, string>
  mounts: readonly DataMount[]
}

/** `Database` holds the parts of one database open. */
export interface Database extends AsyncDisposable {
  folder: Folder
  wal: Folder
  controlFile: FileHandle
  control: Control
}

/** `findDatabases` returns the places that look like a folder of PostgreSQL. */
export async function findDatabases(files: AppFiles): Promise<string[]> {
  const places = new Set<string>()
  // A mount may lie within a datum that has too many folders to be searched.
  for (const top of new Set([...files.paths.keys(), ...files.mounts.map(({ key }) => key)])) {
    const queue = [{ place: top, depth: 0 }]
    for (const { place, depth } of queue) {
      await using folder = await openPlace(files, place)
      const entries = (await folder?.entries(SEARCHED_ENTRIES_MAX)) ?? []
      if (['PG_VERSION', 'global', 'pg_wal'].every(wanted => entries.some(({ name }) => name === wanted)))
        places.add(place)
      else if (depth < DEPTH_MAX)
        for (const { name, isFolder } of entries)
          if (isFolder && queue.length < SEARCHED_FOLDERS_MAX)
            queue.push({ place: `${place}/${name}`, depth: depth + 1 })
    }
  }
  return [...places].sort()
}

/** `openDatabase` refuses a database whose log cannot bring a backup up to date. @throws UserError with the reason */
export async function openDatabase(view: AppFiles, place: string): Promise<Database> {
  await using stack = new AsyncDisposableStack()
  const folder = stack.use(await openPlace(view, place))
  await using global = await folder?.folder('global')
  const controlFile = stack.use(await global?.file('pg_control'))
  if (folder === undefined || controlFile === undefined) throw new UserError('it has no global/pg_control')
  const control = await readControl(controlFile)
  if (control.isMinimal) throw new UserError('it runs with wal_level=minimal')
  await using standby = (await folder.file('standby.signal')) ?? (await folder.file('recovery.signal'))
  if (control.state === 'standby' || standby !== undefined) throw new UserError('it is a standby')
  await requireTablespaces(view, place, folder)
  for (const candidate of placesOf(view.mounts, place, 'pg_wal', await folder.link('pg_wal'))) {
    const wal = stack.use(await openPlace(view, candidate))
    const timelines = (await wal?.entries(WAL_ENTRIES_MAX))?.flatMap(({ name }) => timelineOf(name) ?? [])
    if (wal === undefined || !timelines?.length) continue
    // pg_control names the new timeline only after the first checkpoint of a standby that was promoted.
    if (timelines.some(one => one > control.timeline)) throw new UserError('it is changing its timeline')
    const kept = stack.move()
    return { folder, wal, controlFile, control, [Symbol.asyncDispose]: () => kept.disposeAsync() }
  }
  throw new UserError("its pg_wal is outside the app's data")
}

/** `readControl` reads the file anew. PostgreSQL writes it in place. @throws UserError */
export async function readControl(file: FileHandle): Promise<Control> {
  const bytes = Buffer.alloc(CONTROL_BYTES)
  for (let reads = 0; reads < CONTROL_READS_MAX; reads++) {
    const control = parseControl(bytes.subarray(0, await readUpTo(file, bytes, 0)))
    if (control.kind === 'control') return control
    if (control.kind === 'unknown') throw new UserError('its format is not that of PostgreSQL 13 to 18')
  }
  throw new UserError('its global/pg_control is damaged')
}

async function requireTablespaces(view: AppFiles, place: string, folder: Folder): Promise<void> {
  await using links = await folder.folder('pg_tblspc')
  for (const { name } of (await links?.entries(TABLESPACES_MAX)) ?? []) {
    const places = placesOf(view.mounts, place, `pg_tblspc/${name}`, await links!.link(name))
    if (!places.some(one => splitPlace(view.paths.keys(), one)))
      throw new UserError("it has a tablespace outside the app's data")
  }
}

/** `openPlace` returns undefined unless the place is a folder within the app's data, reached without a link. */
export async function openPlace({ paths }: AppFiles, place: string): Promise<Folder | undefined> {
  const split = splitPlace(paths.keys(), place)
  return split && (await Folder.open(paths.get(split.key)!, split.names))
}
