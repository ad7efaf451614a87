// One machine of a simulated cluster: the real engine of backups, on fake repositories, data and neighbours.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { POINT_FILE } from '#lib/apps/backup/manifest.ts'
import { spareBytes } from '#lib/apps/backup/schedule.ts'
import { BACKUPS_PATH } from '#lib/apps/backup/shapes.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { ErrorCode, EtcdError } from '#lib/etcd/errors.ts'
import { dispatch } from '../../../daemons/apps/api/host/server.ts'
import { openEngine } from '../../../daemons/apps/backup/host/engine.ts'
import { BACKUPS_FOLDER, folderOf, Places } from '../../../daemons/apps/backup/host/places.ts'
import { Shelf } from '../../../daemons/apps/backup/host/shelf.ts'
import { RUN_FOLDER } from '../../../daemons/apps/backup/host/work.ts'
import { ResticError, STATUS } from '../../../daemons/apps/backup/restic/output.ts'
import { choresOf } from '../../../daemons/apps/data/replacement.ts'
import { SiteAway } from '../../../daemons/apps/world.ts'
import type { Cluster } from './cluster.ts'
import { FakeRepository, type Files, Store } from './restic.ts'
import { MINUTE, onMachine } from './time.ts'

export const KEY = 'volume shop_db'
export const PLACE = 'volumes/shop_db'
const DISK_BYTES = 1e12

/** `Machine` keeps its disk over a restart of its daemon. */
export class Machine {
  readonly cluster: Cluster
  readonly id: string
  readonly name: string
  readonly ip: string
  readonly metadata = {}
  readonly root: string
  isUp = true
  skewMs = 0
  freePart = 1
  /** Its repositories. */
  readonly stores = new Map<string, Store>()
  /** The app's files, if it has them. */
  data: Files | undefined
  /** A container of the app runs. */
  runs = false
  /** Why it cannot take the data. */
  refusals: string[] = []
  /** As in a ledger. */
  unpacked: { generation: number; source?: string; files: Files } | undefined
  savedIn: number | undefined
  old: { path: string; generation: number; isHeld: boolean; files: Files }[] = []
  engine: ReturnType<typeof openEngine>
  readonly #repositories = new Map<string, FakeRepository>()

  constructor(cluster: Cluster, number: number) {
    this.cluster = cluster
    this.id = `${cluster.name}${number}`
    this.name = `core-0${number}`
    this.ip = this.id
    this.root = `${cluster.world.folder}/${this.id}`
    mkdirSync(this.root + BACKUPS_FOLDER, { recursive: true })
    this.restart()
  }

  /** Starts a new daemon, which remembers nothing. */
  restart(): void {
    const context = this.#context()
    const places = Object.assign(new Places(context), this.#places())
    const shelf = Object.assign(new Shelf(context, places), this.#shelf(places))
    this.engine = onMachine(this, () =>
      openEngine(context, { places, shelf, replacement: this.#replacement() }),
    )
  }

  /** Does timed work once. A failure is logged, as by the daemon. */
  async runTasks(...names: string[]): Promise<void> {
    for (const name of names)
      if (this.isUp)
        await onMachine(this, this.engine.tasks[name]).catch(error => {
          if (describeFailure(error) === undefined && !(error instanceof SiteAway)) throw error
          this.#log(error.message)
        })
  }

  /** Calls a route below /v1/backups. */
  async ask(path: string, body?: object) {
    if (!this.isUp) throw new SiteAway(`appd on ${this.name} does not answer`)
    let result: unknown
    const exchange = {
      path: BACKUPS_PATH + path,
      request: { method: body === undefined ? 'GET' : 'POST' },
      json: async () => JSON.parse(JSON.stringify(body)),
      send: answer => (result = answer),
      lines: async work => (result = await work(() => {})),
    }
    await onMachine(this, () => dispatch(this.engine.routes, exchange))
    return JSON.parse(JSON.stringify(result))
  }

  #log(line: string): void {
    this.cluster.world.log(`${this.id}: ${line}`)
  }

  #usage() {
    return { usedBytes: DISK_BYTES * (1 - this.freePart), totalBytes: DISK_BYTES }
  }

  #context() {
    const { cluster } = this
    const container = { Id: 'c', State: 'running', Names: ['/shop.db.r1.1'] }
    return {
      ...{ root: this.root, machine: { id: this.id, name: this.name }, minuteMs: MINUTE },
      tools: {
        marker: this.root,
        prefix: [],
        work: (name, signal) => this.#work(name, signal),
        usageOf: async () => this.#usage(),
      },
      keys: { get: () => Promise.reject(new EtcdError(ErrorCode.keyNotFound, '', '', 0)) },
      etcd: { endpoints: [] },
      fleetPrefix: async () => '/fleet',
      store: cluster.store,
      records: cluster.records,
      fleet: { view: () => cluster.view(), look: async () => cluster.view() },
      docker: {
        isRunning: async () => true,
        listContainers: async label => (this.runs && label.endsWith('=shop') ? [container] : []),
      },
      data: {
        checkData: async () => {
          if (this.data === undefined) throw new UserError(`${KEY} is missing on ${this.name}`)
        },
        pathOf: async () => '/',
        neighbours: { sharedOf: async () => [] },
        makeData: async () => [KEY],
      },
      images: { fetch: async () => {} },
      log: line => this.#log(line),
      signal: new AbortController().signal,
    }
  }

  #open(place: string, url: string, stores: () => Map<string, Store>, name: string, isFull?: () => boolean) {
    const { world } = this.cluster
    const repository = new FakeRepository(place, url, {
      store: () => stores().get(name),
      create: () => void stores().set(name, new Store()),
      around: (args, command) =>
        world.step(`${args[0] === 'repair' ? args.slice(0, 2).join(' ') : args[0]} at ${place}`, command),
      isFull,
    })
    this.#repositories.set(url, repository)
    return repository
  }

  #places() {
    const { cluster } = this
    const reach = ({ id, name }): Machine => {
      const machine = cluster.machines.find(one => one.id === id && one.isUp)
      if (machine === undefined) throw new ResticError(STATUS.silent, `${name} does not answer`)
      return machine
    }
    const machineOf = ({ id }) => cluster.machines.find(one => one.id === id)
    return {
      own: name =>
        this.#open(this.name, `${this.root}${BACKUPS_FOLDER}/${folderOf(name)}`, () => this.stores, name),
      on: (to, name) =>
        this.#open(
          to.name,
          `rest:${to.id}/${name}`,
          () => reach(to).stores,
          name,
          () => spareBytes(reach(to).#usage()) <= 0,
        ),
      offsite: async ({ url }, name) =>
        this.#open('off-site', `${url}/${name}`, () => cluster.world.offsiteAt(url), name),
      probe: async () => ({ ...cluster.world.protection, at: Date.now() }),
      ask: (to, name, work, body = {}) =>
        cluster.world.step(`${work} on ${to.name}`, () => machineOf(to).ask(`/site/${name}/${work}`, body)),
      site: async ({ id, name, ip }) => {
        const away = { state: 'away', usage: { usedBytes: 0, totalBytes: 0 }, repositories: [], old: [] }
        return {
          id,
          name,
          ip,
          ...(await machineOf({ id })
            .ask('/site')
            .catch(error => (error instanceof SiteAway ? away : Promise.reject(error)))),
        }
      },
    }
  }

  #shelf(places: Places) {
    return {
      usage: async () => this.#usage(),
      apps: async () => [...this.stores.keys()].filter(name => !name.startsWith('_')),
      bytesOf: async () => 1000,
      ensure: async (name, like) => {
        if (!this.stores.has(name)) await places.own(name).init(await like())
        mkdirSync(`${this.root}${BACKUPS_FOLDER}/${folderOf(name)}`, { recursive: true })
        return places.own(name)
      },
      remove: name => this.cluster.world.step(`delete at ${this.name}`, async () => this.stores.delete(name)),
    }
  }

  #replacement() {
    const { world } = this.cluster
    const step = (name: string, work: () => unknown) =>
      world.step(`${name} on ${this.name}`, async () => work())
    return {
      apps: async () => ['shop'],
      oldData: async () => this.old,
      refusals: async () => this.refusals,
      holds: async (_, generation, point) =>
        this.unpacked?.generation === generation && this.unpacked.source?.split(' ')[0] === point,
      prepare: (_, generation) =>
        step('prepare', () => {
          if (this.unpacked?.generation !== generation) this.unpacked = { generation, files: {} }
          return { parts: [{ place: PLACE, into: 'new' }], source: this.unpacked.source }
        }),
      noteUnpacked: (_, source) => step('note unpacked', () => Object.assign(this.unpacked, { source })),
      noteSaved: (_, generation) => step('note saved', () => Object.assign(this, { savedIn: generation })),
      swap: (_, generation) =>
        step('swap data', () => {
          if (this.runs) world.violate('data is swapped under a running container')
          if (this.unpacked?.source === undefined) throw new UserError('the unpacked backup is gone')
          this.setAside(generation)
          ;[this.data, this.unpacked] = [this.unpacked.files, undefined]
          return [KEY]
        }),
      tend: async (_, headOf, pointGeneration, isSound = () => true) => {
        const { deletes = [] } = headOf()
          ? choresOf(headOf(), { old: this.old }, this.id, pointGeneration)
          : {}
        const doomed = this.old.filter(
          ({ path, generation }) => deletes.includes(path) && isSound(generation),
        )
        for (const { files } of doomed) world.onOldDataDeleted(files)
        this.old = this.old.filter(one => !doomed.includes(one))
      },
    }
  }

  setAside(generation: number): void {
    if (this.data === undefined) return
    this.old.push({
      path: `old-${generation}`,
      generation,
      isHeld: this.savedIn === generation,
      files: this.data,
    })
    this.data = undefined
  }

  /** Stands in for orlop-backup. */
  async #work(name: string, signal: AbortSignal): Promise<void> {
    const folder = `${this.root}${RUN_FOLDER}/${name}`
    const order = JSON.parse(readFileSync(`${folder}/order.json`, 'utf8'))
    const failed = error =>
      error instanceof UserError ? { error: error.message, status: error.status } : Promise.reject(error)
    const answer =
      order.kind === 'keys'
        ? { result: [] }
        : order.kind === 'points'
          ? { result: [{ tookMs: 0, ...(await this.#makePoint(order.points[0], signal).catch(failed)) }] }
          : await this.#unpack(order).then(result => ({ result }), failed)
    writeFileSync(`${folder}/result.json`, JSON.stringify(answer))
  }

  async #makePoint({ access, tags, manifest, parent, data }, signal: AbortSignal) {
    const [repository, at, { world }] = [
      this.#repositories.get(access.env.RESTIC_REPOSITORY),
      Date.now(),
      this.cluster,
    ]
    const own = PLACE in data ? this.data : {}
    const id = await world.step(`backup at ${access.place}`, async () => {
      signal.throwIfAborted()
      if (parent !== undefined) repository.restore(parent)
      return repository.backup({ ...own, [`/${POINT_FILE}`]: manifest }, tags, at)
    })
    const sizes = PLACE in data ? { [PLACE]: Object.keys(own).length * 4096 } : {}
    world.onPoint(this, repository.open().snapshots.get(id), own)
    return { id: await repository.tag(id), at, bytes: 1000, sizes }
  }

  #unpack({ access, id, parts, onDamage, over }) {
    const repository = this.#repositories.get(access.env.RESTIC_REPOSITORY)
    return this.cluster.world.step(`restore at ${access.place}`, async () => {
      const isData = (path: string): boolean => path.startsWith(`/${PLACE}/`)
      const { files, lost: all } = repository.restore(id)
      const lost = all.filter(isData)
      if (parts[0]?.into === 'new') {
        // A damaged file is left with zeros, and with the size and time by which a quick restore takes it for sound.
        const zeros = Object.entries(this.unpacked.files).filter(
          ([, blob]) => over !== undefined && blob === 'zeros',
        )
        const remains = lost.map(path => [onDamage === 'rename' ? `${path}.orlop-damaged` : path, 'zeros'])
        this.unpacked.files = Object.fromEntries([
          ...Object.entries(files).filter(([path]) => isData(path)),
          ...zeros,
          ...remains,
        ])
      }
      if (lost.length > 0 && onDamage === undefined) throw new UserError('ciphertext verification failed')
      return lost.length > 0 ? { lost } : {}
    })
  }
}
