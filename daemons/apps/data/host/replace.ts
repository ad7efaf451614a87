import { lstat, realpath, rename, rm, rmdir, statfs } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { outermost, placeOf, volumeOf } from '#lib/apps/archive/manifest.ts'
import { sizeText } from '#lib/apps/backup/points.ts'
import type { Head, Home } from '#lib/apps/head.ts'
import { dataFolder } from '#lib/apps/names.ts'
import { type Datum, keyOf, type Revision } from '#lib/apps/revision.ts'
import { isWithin } from '#lib/apps/translate/paths.ts'
import { isAppPath } from '#lib/apps/translate/system.ts'
import { UserError } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import { isThere, unlessAbsent } from '#lib/host/files.ts'
import { choresOf } from '../replacement.ts'
import type { Volumes } from '../volumes.ts'
import type { AppData } from './data.ts'
import { hasMounts, mountPointOf } from './disk.ts'
import { lackRefusals } from './given.ts'
import { keysOf, type Ledger, Ledgers } from './ledgers.ts'
import { isInUse, meeting } from './neighbours.ts'
import { setAside, withOld } from './old.ts'
import { holdsAnything, STAGED } from './unpack.ts'

/** etcd and the journal may share the disk, so a backup never takes its last bytes. */
const FREE_BYTES_MIN = 256 << 20

/** `Incoming` describes the data of a backup. */
export interface Incoming {
  app: string
  data: Datum[]
  /** By key, the mount point of the file system on which it was. */
  disks: Record<string, string>
  bytes: number
  /** The `neededPaths`, which the backup lacks. */
  needs?: string[] | undefined
  /** This machine is the app's home already. */
  isAtHome?: boolean | undefined
  /** The keys that the app shared with another app on the home that made the backup. */
  shared?: string[] | undefined
}

interface Options {
  root: string
  machine: Home
  data: AppData
  volumes: Volumes
  /** Tells whether any container of an app runs. */
  runs(app: string): Promise<boolean>
  log(line: string): void
}

/** `dataOf` returns a datum for each key. The revision lacks those that no service mounts any more. */
export function dataOf(keys: readonly string[], ...revisions: readonly Revision[]): Datum[] {
  const known = revisions.flatMap(({ data }) => data)
  return keys.map(key => {
    const name = volumeOf(key)
    const plain: Datum = name
      ? { kind: 'volume', name, isExternal: false }
      : { kind: 'folder', path: key, source: '' }
    return known.find(datum => keyOf(datum) === key) ?? plain
  })
}

/** `Replacement` puts a backup in the place of an app's data. It renames what is in the way, and overwrites nothing. */
export class Replacement {
  readonly #options: Options
  readonly #ledgers: Ledgers

  constructor(options: Options) {
    this.#options = options
    this.#ledgers = new Ledgers(options.root)
  }

  /** Returns all reasons why this machine cannot take the data. It changes nothing. */
  async refusals(incoming: Incoming, generation?: number): Promise<string[]> {
    const { root, machine } = this.#options
    const { app, disks, bytes, needs = [], isAtHome } = incoming
    const { data, refusals } = await this.#sort(incoming)
    if (!isAtHome) refusals.push(...(await lackRefusals(needs, this.#options)))
    const free = new Map<string, number>()
    for (const datum of data) {
      const [key, path] = [keyOf(datum), await this.#futurePath(datum)]
      const [disk, was] = [await mountPointOf(path), disks[key]]
      const { bavail, bsize } = await statfs(disk)
      // /etc is an overlay whose room is that of /var.
      free.set(disk === '/etc' ? '/var' : disk, bavail * bsize - FREE_BYTES_MIN)
      if (await hasMounts(path))
        refusals.push(
          `${key} is or has a mount point on ${machine.name}. Let the service use a folder below it`,
        )
      // A disk that is mounted later would hide the data. Docker's and our own folders may lie anywhere.
      const isNamed = ![dataFolder(app), '/var/lib/docker'].some(folder => isWithin(path, root + folder))
      if (isNamed && was !== undefined && !isWithin(disk, was) && !(await holdsAnything(was)))
        refusals.push(
          `${key} was on the disk at ${was}, which ${machine.name} lacks. Mount one, or put any file into that folder`,
        )
    }
    const room = Math.max(
      0,
      [...free.values()].reduce((sum, one) => sum + one, 0),
    )
    // A step that is repeated has used some of the room already.
    const hasBegun =
      generation !== undefined && (await this.#ledgers.read(app)).unpacked?.generation === generation
    if (data.length > 0 && room < bytes && !hasBegun)
      refusals.push(`${machine.name} has room for ${sizeText(room)}, and the data has ${sizeText(bytes)}`)
    return refusals
  }

  /**
   * `#sort` returns the data that is to take its place, and refuses what another app has here. Apps that have shared a
   * path like /etc/letsencrypt go on sharing it, as it is on this machine: else neither could be restored.
   */
  async #sort({
    app,
    data,
    shared = [],
    isAtHome,
  }: Incoming): Promise<{ data: Datum[]; refusals: string[] }> {
    const { data: store, machine } = this.#options
    const [others, own] = [await store.neighbours.of(app), keysOf(await this.#ledgers.read(app))]
    const sorted = { data: [] as Datum[], refusals: [] as string[] }
    for (const datum of data) {
      const [key, path] = [keyOf(datum), await this.#futurePath(datum)]
      const met = await meeting(others, key, path)
      const wasShared = met.length > 0 && isAppPath(key) && (isAtHome || shared.includes(key))
      const isWhole = own.includes(key) || met.some(one => isWithin(key, one.key))
      if (wasShared && isWhole && (await holdsAnything(path))) continue
      sorted.data.push(datum)
      if (met.length > 0) sorted.refusals.push(`${key} is data of another app on ${machine.name}`)
    }
    return sorted
  }

  /** Returns the folders into which the parts are unpacked, and the `source` that is there from this generation. */
  prepare(incoming: Incoming, generation: number) {
    const [{ data: store }, { app }] = [this.#options, incoming]
    return store.inTurn(app, async () => {
      let { unpacked } = await this.#ledgers.read(app)
      if (unpacked?.generation !== generation) {
        await this.#discard(app)
        unpacked = await store.neighbours.alone(() => this.#claim(incoming, generation))
        for (const { path } of unpacked.parts) await rm(path + STAGED, { recursive: true, force: true })
      }
      const parts = unpacked.parts.map(({ key, path }) => ({ place: placeOf(key), into: path + STAGED }))
      return { parts, source: unpacked.source }
    })
  }

  /** Another app may have been deployed since `refusals` was asked. */
  async #claim(incoming: Incoming, generation: number): Promise<NonNullable<Ledger['unpacked']>> {
    const { data: store, volumes } = this.#options
    const { data, refusals } = await this.#sort(incoming)
    if (refusals.length > 0) throw new UserError(refusals.join('; '), 'choose another machine')
    // The backup has the files of an external volume too, and a new cluster lacks it.
    for (const datum of data)
      if (datum.kind === 'volume' && datum.isExternal && !(await volumes.inspectVolume(datum.name)))
        await volumes.createVolume({ Name: datum.name })
    const ledger = await store.reserve(incoming.app, data)
    const parts: { key: string; path: string }[] = []
    for (const datum of data) parts.push({ key: keyOf(datum), path: await this.#futurePath(datum) })
    const unpacked = { generation, parts }
    await this.#ledgers.save(incoming.app, { ...ledger, generation, unpacked })
    return unpacked
  }

  /** Returns, by key, where the parts of a generation are unpacked. There are none once their swap has begun. */
  async unpackedPaths(app: string, generation: number): Promise<Map<string, string>> {
    const { unpacked, swappingIn } = await this.#ledgers.read(app)
    const parts = unpacked?.generation === generation && swappingIn !== generation ? unpacked.parts : []
    return new Map(parts.map(({ key, path }) => [key, unpackedPath(key, path)]))
  }

  noteUnpacked(app: string, source: string, made: string[]): Promise<void> {
    return this.#change(app, ledger => ({ ...ledger, unpacked: { ...ledger.unpacked!, source, made } }))
  }

  /** Records that a whole backup has all of this machine's data as it stays. */
  noteSaved(app: string, savedIn: number): Promise<void> {
    return this.#change(app, ledger => ({ ...ledger, savedIn, generation: savedIn }))
  }

  /** Tells whether a backup is unpacked whole for this generation, or has taken its place. */
  async holds(app: string, generation: number, point: string): Promise<boolean> {
    const { swapped, unpacked } = await this.#ledgers.read(app)
    if (swapped?.generation === generation) return true
    return unpacked?.generation === generation && unpacked.source?.split(' ')[0] === point
  }

  /** Gives the unpacked backup its names, and returns its keys. After a crash at any step, the same call finishes the work. */
  swap(app: string, generation: number): Promise<string[]> {
    return this.#options.data.inTurn(app, async () => {
      const before = await this.#ledgers.read(app)
      if (before.swapped?.generation === generation) return before.swapped.made
      const { unpacked, swappingIn: _, savedIn, disks = {}, ...rest } = before
      if (unpacked?.generation !== generation || unpacked.made === undefined)
        throw new UserError(
          `the unpacked backup is gone from ${this.#options.machine.name}`,
          'run the command again',
        )
      // A swap that has begun must end, so all that can refuse it comes first.
      if (before.swappingIn !== generation) await this.#requireSwappable(app, unpacked.parts)
      const old = withOld(before, unpacked.parts, generation, savedIn === generation)
      await this.#ledgers.save(app, { ...before, old, swappingIn: generation })
      for (const { key, path } of unpacked.parts) {
        const fresh = unpackedPath(key, path)
        if ((await unlessAbsent(lstat(fresh))) !== undefined) {
          await setAside(path, generation)
          await rename(fresh, path)
        } else if (!(await isThere(path))) throw missing(key)
        await unlessAbsent(rmdir(path + STAGED))
        await syncDirectory(dirname(path))
      }
      const others = Object.entries(disks).filter(
        ([key]) => !unpacked.parts.some(part => isWithin(key, part.key)),
      )
      const swapped = { generation, made: unpacked.made }
      await this.#ledgers.save(app, {
        ...rest,
        old,
        disks: Object.fromEntries(others),
        swapped,
        generation: generation + 1,
      })
      return unpacked.made
    })
  }

  async #requireSwappable(app: string, parts: readonly { key: string; path: string }[]): Promise<void> {
    const { data, machine } = this.#options
    for (const { key, path } of parts)
      if ((await unlessAbsent(lstat(unpackedPath(key, path)))) === undefined) throw missing(key)
    const [taken] = await data.neighbours.sharedOf(
      app,
      parts.map(({ key }) => key),
    )
    if (taken !== undefined)
      throw new UserError(
        `${taken} has become data of another app on ${machine.name}`,
        'choose another machine',
      )
  }

  apps(): Promise<string[]> {
    return this.#ledgers.apps()
  }

  async oldData(app: string): Promise<NonNullable<Ledger['old']>> {
    const { old = [] } = await this.#ledgers.read(app)
    const present = await Promise.all(old.map(({ path }) => isThere(path)))
    return old.filter((_, at) => present[at])
  }

  /**
   * Does the chores of `choresOf`.
   *
   * @param headOf returns the present head, if etcd answers
   * @param isSound tells whether the backup of the old data of a generation has just been read back
   */
  tend(
    app: string,
    headOf: () => Head | undefined,
    pointGeneration: number,
    isSound: (generation: number) => boolean = () => true,
  ): Promise<void> {
    const { data, machine, runs, log } = this.#options
    return data.inTurn(app, async () => {
      const [ledger, head] = [await this.#ledgers.read(app), headOf()]
      if (head === undefined) return
      const { discards, setsAside, deletes } = choresOf(head, ledger, machine.id, pointGeneration)
      if (discards) await this.#discard(app)
      if (setsAside && !(await runs(app))) await this.#retire(app, head.transferredIn!)
      for (const path of deletes) {
        if (!ledger.old?.some(old => old.path === path && isSound(old.generation))) continue
        if (await isInUse(path, await data.neighbours.of(app))) continue
        await rm(path, { recursive: true, force: true })
        const now = await this.#ledgers.read(app)
        await this.#ledgers.save(app, { ...now, old: now.old!.filter(one => one.path !== path) })
        log(`${app}: its old data is deleted, since a backup has it (${path})`)
      }
      if (head.home?.id === machine.id && !head.transfer && (head.generation ?? 0) > (ledger.generation ?? 0))
        await this.#ledgers.save(app, { ...(await this.#ledgers.read(app)), generation: head.generation! })
    })
  }

  /** `#retire` sets aside the data that was made here. What was found here, or is shared, stays as it is. */
  async #retire(app: string, generation: number): Promise<void> {
    const { data, log } = this.#options
    const ledger = await this.#ledgers.read(app)
    const shared = await data.neighbours.sharedOf(app, ledger.created)
    const parts: { key: string; path: string }[] = []
    for (const key of outermost(ledger.created)) {
      const path = await data.pathOf(key)
      const isOwn = path !== undefined && !shared.includes(key)
      if (isOwn && !(await hasMounts(path))) parts.push({ key, path })
    }
    const old = withOld(ledger, parts, generation, ledger.savedIn === generation)
    await this.#ledgers.save(app, { ...ledger, old })
    for (const { path } of parts)
      if (await setAside(path, generation)) log(`${app} has another home, so ${path} is renamed`)
    const stays = (key: string): boolean => !parts.some(part => isWithin(key, part.key))
    const disks = Object.fromEntries(Object.entries(ledger.disks ?? {}).filter(([key]) => stays(key)))
    const { swappingIn: _, savedIn: _saved, ...rest } = ledger
    await this.#ledgers.save(app, {
      ...rest,
      old,
      generation: generation + 1,
      disks,
      created: ledger.created.filter(stays),
    })
  }

  async #discard(app: string): Promise<void> {
    const { unpacked, ...ledger } = await this.#ledgers.read(app)
    if (unpacked === undefined) return
    // The ledger goes first, so that half of a backup is never taken for a whole one.
    await this.#ledgers.save(app, { ...ledger, unpacked: { generation: 0, parts: unpacked.parts } })
    for (const { path } of unpacked.parts) await rm(path + STAGED, { recursive: true, force: true })
    await this.#ledgers.save(app, ledger)
  }

  #change(app: string, change: (ledger: Ledger) => Ledger): Promise<void> {
    return this.#options.data.inTurn(
      app,
      async () => void (await this.#ledgers.save(app, change(await this.#ledgers.read(app)))),
    )
  }

  /** `#futurePath` follows links, since a rename would replace the link and leave its target behind. */
  async #futurePath(datum: Datum): Promise<string> {
    const path = await this.#options.data.neighbours.placeOf(datum)
    if (path === undefined)
      throw new UserError(`${keyOf(datum)} is stored on a device that only Docker mounts`)
    return (await unlessAbsent(lstat(path)))?.isSymbolicLink() ? await realpath(path) : path
  }
}

function unpackedPath(key: string, path: string): string {
  return `${path}${STAGED}/${basename(placeOf(key))}`
}

function missing(key: string): UserError {
  return new UserError(`${key} was unpacked, and is missing`, 'mount its disk, and run the command again')
}
