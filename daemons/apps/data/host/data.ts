import { mkdir, stat, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { packData } from '#lib/apps/archive/host/pack.ts'
import { destinations, volumeOf } from '#lib/apps/archive/manifest.ts'
import { readManifest } from '#lib/apps/archive/read.ts'
import type { Head, Home, Seed } from '#lib/apps/head.ts'
import { mountsOf, neededPaths } from '#lib/apps/mounted.ts'
import { dataFolder } from '#lib/apps/names.ts'
import { type Datum, keyOf, type Revision, type Service } from '#lib/apps/revision.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { isWithin } from '#lib/apps/translate/paths.ts'
import { isAppPath } from '#lib/apps/translate/system.ts'
import { UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { runTool } from '#lib/host/run.ts'
import { KeyedTurns } from '#lib/turns.ts'
import type { User } from '../owners.ts'
import { APP_LABEL, folderOf, type Volumes } from '../volumes.ts'
import { mountPointOf } from './disk.ts'
import { eraseData, eraseLeftovers } from './eraser.ts'
import { lackRefusals, requireConfiguration, requireReadPaths, withContent } from './given.ts'
import { keysOf, type Ledger, Ledgers } from './ledgers.ts'
import { type Holding, Neighbours } from './neighbours.ts'
import { handOver } from './owners.ts'
import { holdsAnything, NO_DEADLINE, place, stage } from './unpack.ts'
import { Uploads } from './uploads.ts'

type Bytes = AsyncIterable<Uint8Array>

export interface DataOptions {
  /** Goes before each path; `''` on a machine. */
  root: string
  machine: Home
  volumes: Volumes
  /** Reads an upload from another machine. */
  fetchUpload(seed: Seed): Promise<Bytes>
  /** Without it, all containers count as root's. */
  userOf?(service: Service): Promise<User>
  /** The apps as etcd has them. Without that, every other app counts as a writer of its data. */
  apps?(): ReadonlyMap<string, AppState> | undefined
  log(line: string): void
}

/** No app's name begins with a dot. */
const UPLOADS = dataFolder('.uploads')

/** `AppData` makes, checks, exports and deletes the data of the apps whose home is this machine. */
export class AppData {
  readonly neighbours: Neighbours
  readonly #options: DataOptions
  readonly #uploads: Uploads
  readonly #ledgers: Ledgers
  /** The changes of one app take turns. */
  readonly #turns = new KeyedTurns()

  constructor(options: DataOptions) {
    this.#options = options
    this.neighbours = new Neighbours(options, key => this.pathOf(key))
    this.#ledgers = new Ledgers(options.root)
    this.#uploads = new Uploads(options.root + UPLOADS, options.machine.name)
  }

  /** Rejects unless a service that mounts these data may start here. */
  async checkData(
    app: string,
    { home, made }: Pick<Head, 'home' | 'made'>,
    keys: readonly string[],
  ): Promise<void> {
    if (keys.length === 0) return
    const { id, name } = this.#options.machine
    if (home?.id !== id)
      throw new UserError(`the data of ${app} is on ${home?.name ?? 'no machine'}, not on ${name}`)
    const early = keys.find(key => !made.includes(key))
    if (early !== undefined) throw new UserError(`${early} has not been made yet on ${name}`)
    await this.#require(app, keys)
    // Data of an older release has no record yet. A start waits for no other change, and a full disk does not stop it.
    if (this.#turns.isBusy(app)) return
    await this.inTurn(app, () => this.#recordDisks(app, keys)).catch((error: Error) =>
      this.#options.log(`${app}: cannot update its ledger: ${error.message}`),
    )
  }

  /** Tells whether this machine has been an app's home, and has not deleted its data since. */
  async hasData(app: string): Promise<boolean> {
    return keysOf(await this.#ledgers.read(app)).length > 0
  }

  /** Makes the data that is not in `made`. After a crash at any step, the same call finishes the work. */
  makeData(revision: Revision, made: readonly string[], seed: Seed | undefined): Promise<string[]> {
    return this.inTurn(revision.app, async () => {
      const fresh = revision.data.filter(datum => !made.includes(keyOf(datum)))
      // Another app's deletion may take long, and holds up only those who claim data.
      if (fresh.length === 0) return [...made]
      if (seed?.isRestore !== true) await this.#requireDisks(revision.app, fresh.map(keyOf))
      // An archive may bring a path that is only read. `--data` brings none of the system's.
      const given = seed === undefined ? fresh : fresh.filter(datum => isAppPath(keyOf(datum)))
      if (seed?.isRestore !== true) await requireReadPaths(revision, given, this.#options)
      try {
        const ledger = await this.neighbours.alone(async () => {
          await this.neighbours.claim(revision, fresh)
          return await this.reserve(revision.app, fresh)
        })
        if (seed !== undefined) await this.#seed(revision, made, seed, ledger)
        await this.#fill(revision, fresh, seed)
      } finally {
        this.neighbours.release(revision.app)
      }
      return [...made, ...fresh.map(keyOf)]
    })
  }

  /** `#fill` makes the paths that are still missing, and returns when all new data is on disk and in the ledger. */
  async #fill(revision: Revision, fresh: readonly Datum[], seed: Seed | undefined): Promise<void> {
    const { root } = this.#options
    for (const datum of fresh) {
      if (datum.kind === 'volume') continue
      if (!(await isThere(root + datum.path))) {
        await mkdir(root + (datum.kind === 'file' ? dirname(datum.path) : datum.path), { recursive: true })
        if (datum.kind === 'file') await writeFile(root + datum.path, '', { flag: 'wx' })
      }
      await this.#handOver(revision, datum, seed)
    }
    const paths = await Promise.all(fresh.map(datum => this.pathOf(keyOf(datum))))
    const written = paths.filter(path => path !== undefined)
    if (written.length > 0) await runTool('sync', ['--file-system', '--', ...written], NO_DEADLINE)
    await this.#recordDisks(revision.app, fresh.map(keyOf))
  }

  /** Rejects if a service would start here without configuration that it reads from the machine. */
  checkPaths(service: Service): Promise<void> {
    return requireConfiguration(service, this.#options)
  }

  withContent(paths: readonly string[]): Promise<string[]> {
    return withContent(paths, this.#options)
  }

  /** Records new data in the ledger, and makes its volumes. Call it in the app's turn. */
  async reserve(app: string, fresh: readonly Datum[]): Promise<Ledger> {
    const ledger = await this.#claim(app, fresh)
    for (const datum of fresh) if (datum.kind === 'volume') await this.#makeVolume(app, datum)
    return ledger
  }

  /** Gives the folders that are still empty and root's to a container's user, who may be new to the service. */
  async admit(app: string, service: Service, user: User): Promise<void> {
    if (user.uid === 0 || service.data.length === 0) return
    const { created } = await this.#ledgers.read(app)
    for (const key of service.data.filter(one => volumeOf(one) === undefined && created.includes(one))) {
      const path = this.#options.root + key
      if (writes(service, key) && (await stat(path)).uid === 0 && !(await holdsAnything(path)))
        await handOver(path, undefined, [user])
    }
  }

  /** Deletes an app's data, as far as `judgeDeletion` allows, and the copies that restores have left of it. */
  deleteData(app: string, made: readonly string[]): Promise<void> {
    return this.#erasing(app, others => eraseData(app, made, { ...this.#options, others }))
  }

  /** Deletes what restores and moves have left of an app here, unless this machine is its home. */
  async deleteLeftovers(app: string, head: Head): Promise<void> {
    if (head.home?.id === this.#options.machine.id || !(await this.#ledgers.apps()).includes(app)) return
    await this.#erasing(app, others => eraseLeftovers(app, head, { ...this.#options, others }))
  }

  /** No other app may begin to share the data between the check and the deletion. */
  #erasing(app: string, work: (others: Holding[]) => Promise<void>): Promise<void> {
    const { neighbours } = this
    return this.inTurn(app, () => neighbours.alone(async () => await work(await neighbours.of(app))))
  }

  /** Returns an archive of all data. It rejects before the first byte if any is missing. */
  async exportData(app: string, made: readonly string[]): Promise<Bytes> {
    await this.#require(app, made)
    const places = new Map<string, string>()
    for (const key of made) places.set(key, await this.#filesOf(key))
    return packData(app, places)
  }

  saveUpload(body: Bytes): Promise<string> {
    return this.#ledgers.prepare().then(() => this.#uploads.save(body, this.#awaitedUploads()))
  }

  readUpload(id: string): Promise<Bytes> {
    return this.#uploads.read(id)
  }

  sweepUploads(): Promise<void> {
    return this.#uploads.sweep(this.#awaitedUploads())
  }

  #awaitedUploads(): string[] {
    return [...(this.#options.apps?.()?.values() ?? [])].flatMap(({ head }) => head.seed?.upload ?? [])
  }

  async #require(app: string, keys: readonly string[]): Promise<void> {
    await this.#requireDisks(app, keys)
    const { created, swappingIn } = await this.#ledgers.read(app)
    if (swappingIn !== undefined)
      throw new UserError(`a restore of ${app} was interrupted`, `run fleetctl restore ${app} again`)
    for (const key of keys)
      if (!(await this.#exists(key, created.includes(key))))
        throw new UserError(
          `${key} is missing on ${this.#options.machine.name}`,
          'put it back, or restore a backup',
        )
  }

  /** A disk that is not mounted leaves an empty folder. Data that was moved off its disk on purpose has content. */
  async #requireDisks(app: string, keys: readonly string[]): Promise<void> {
    const { disks = {} } = await this.#ledgers.read(app)
    for (const key of keys) {
      const [disk, path] = [disks[key], await this.pathOf(key)]
      if (disk === undefined || path === undefined) continue
      if (isWithin(await mountPointOf(path), disk) || (await holdsAnything(path))) continue
      throw new UserError(
        `${key} was on the disk at ${disk}, which is not mounted on ${this.#options.machine.name}`,
        'mount it, or restore a backup',
      )
    }
  }

  async #recordDisks(app: string, keys: readonly string[]): Promise<void> {
    const ledger = await this.#ledgers.read(app)
    const disks = { ...ledger.disks }
    for (const key of keys) {
      const path = await this.pathOf(key)
      if (path !== undefined) disks[key] = await mountPointOf(path)
    }
    if (keys.some(key => disks[key] !== ledger.disks?.[key]))
      await this.#ledgers.save(app, { ...ledger, disks })
  }

  async #exists(key: string, wasCreated = false): Promise<boolean> {
    const name = volumeOf(key)
    if (name === undefined) return await isThere(this.#options.root + key)
    const volume = await this.#options.volumes.inspectVolume(name)
    if (volume === undefined) return false
    const folder = folderOf(volume)
    if (folder === undefined) return true
    // Any `docker run -v` makes a deleted volume again, empty and without the label.
    return wasCreated && volume.Labels?.[APP_LABEL] === undefined
      ? await holdsAnything(folder)
      : await isThere(folder)
  }

  /** `#claim` records what is about to be made, so that a repeated call does not mistake it for somebody else's. */
  async #claim(app: string, fresh: readonly Datum[]): Promise<Ledger> {
    const ledger = await this.#ledgers.read(app)
    const [created, external] = [new Set(ledger.created), new Set(ledger.external)]
    for (const datum of fresh) {
      const key = keyOf(datum)
      const isFound = await this.#exists(key)
      if (datum.kind === 'volume' && datum.isExternal) {
        const { name } = this.#options.machine
        if (!isFound)
          throw new UserError(
            `the external ${key} does not exist on ${name}`,
            `make it by fleetctl ssh ${thisMachine()} docker volume create NAME`,
          )
        external.add(key)
        created.delete(key)
      } else if (!isFound) created.add(key)
    }
    return await this.#ledgers.save(app, { ...ledger, created: [...created], external: [...external] })
  }

  /** Data that was found here keeps its owners, and so does a restore. */
  async #handOver(
    revision: Revision,
    datum: Extract<Datum, { path: string }>,
    seed: Seed | undefined,
  ): Promise<void> {
    const { root, userOf } = this.#options
    const { created, staged } = await this.#ledgers.read(revision.app)
    const path = root + datum.path
    const isCopy =
      staged !== undefined && staged.upload === seed?.upload && staged.paths.some(top => isWithin(path, top))
    if (isCopy ? seed.isRestore : !created.includes(datum.path) || (await holdsAnything(path))) return
    const writers: User[] = []
    for (const service of revision.services)
      if (userOf !== undefined && writes(service, datum.path)) writers.push(await userOf(service))
    await handOver(path, isCopy ? undefined : datum.ownership, writers)
  }

  async #makeVolume(app: string, { name, options }: Datum & { kind: 'volume' }): Promise<void> {
    const { volumes } = this.#options
    if ((await volumes.inspectVolume(name)) === undefined)
      await volumes.createVolume({
        Name: name,
        Labels: { [APP_LABEL]: app },
        ...(options && { DriverOpts: options }),
      })
    const folder = await this.pathOf(`volume ${name}`)
    if (folder !== undefined) await mkdir(folder, { recursive: true })
  }

  /** `#seed` fills new data from an archive. All of it is on disk before any of it gets its name. */
  async #seed(revision: Revision, made: readonly string[], seed: Seed, ledger: Ledger): Promise<void> {
    const { machine, fetchUpload, log } = this.#options
    let { staged } = ledger
    if (staged?.upload !== seed.upload) {
      const read = () => (seed.machineId === machine.id ? this.#uploads.read(seed.upload) : fetchUpload(seed))
      const paths = new Map<string, string>()
      const manifest = await readManifest(await read())
      for (const [from, key] of destinations(manifest, revision)) {
        const path = await this.#filesOf(key)
        if (!made.includes(key) && !(await holdsAnything(path))) paths.set(from, path)
        else if (seed.isRestore)
          throw new UserError(
            `${key} exists on ${machine.name}, and nothing is restored over data`,
            'remove it there, or choose another --home',
          )
        else log(`${revision.app}: ${key} exists, so the client's copy is not used`)
      }
      const brought = [...made, ...destinations(manifest, revision).values()]
      const lacks = seed.isRestore ? await lackRefusals(neededPaths(revision, brought), this.#options) : []
      if (lacks.length > 0) throw new UserError(lacks.join('; '))
      await stage(await read(), paths)
      staged = { upload: seed.upload, paths: [...paths.values()] }
      await this.#ledgers.save(revision.app, { ...ledger, staged })
    }
    for (const path of staged.paths) await place(path)
    await this.#uploads.remove(seed.upload)
  }

  /** Returns where the files of a datum lie; undefined for a volume that is missing, or that only Docker mounts. */
  async pathOf(key: string): Promise<string | undefined> {
    const name = volumeOf(key)
    if (name === undefined) return this.#options.root + key
    const volume = await this.#options.volumes.inspectVolume(name)
    return volume && folderOf(volume)
  }

  async #filesOf(key: string): Promise<string> {
    const path = await this.pathOf(key)
    if (path === undefined)
      throw new UserError(`${key} is stored on a device that only Docker mounts`, 'copy it by a container')
    return path
  }

  /** Runs a change of an app's data or ledger when the earlier ones have ended. */
  inTurn<T>(app: string, work: () => Promise<T>): Promise<T> {
    return this.#turns.take(app, work)
  }
}

function writes(service: Service, key: string): boolean {
  return mountsOf({ services: [service] } as Revision).some(
    one => one.key === key && one.kind === 'data' && one.isWritable,
  )
}
