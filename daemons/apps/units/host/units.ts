import { randomBytes } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { containerName, type Instance, instanceOf, unitOfContainer } from '#lib/apps/names.ts'
import { GENERATION_LABEL, NETWORKS_LABEL } from '#lib/apps/network-labels.ts'
import type { Revision, Service, Volume } from '#lib/apps/revision.ts'
import { type AppState, versionOf } from '#lib/apps/rollout/view.ts'
import type { RunBody } from '#lib/apps/shapes.ts'
import { oneOffRequest, requestOf } from '#lib/apps/translate/request.ts'
import { UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { DOCKER_ENV, MESH_SETTINGS } from '#lib/mesh-files.ts'
import { inParallel } from '#lib/parallel.ts'
import type { Clock } from '#lib/time/clock.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import { KeyedTurns, Turns } from '#lib/turns.ts'
import type { AppData } from '../../data/host/data.ts'
import { APP_LABEL } from '../../data/volumes.ts'
import type { Docker } from '../../docker/host/docker.ts'
import type { Images } from '../../docker/host/images.ts'
import { READER_LABEL, Users } from '../../docker/host/users.ts'
import { PULLS_MAX } from '../../docker/image.ts'
import type { ContainerRequest } from '../../docker/shapes.ts'
import type { AppStore } from '../../store/store.ts'
import type { Failover } from '../../world.ts'
import { Answers, type AnswersOptions } from './answers.ts'
import { Copies, type Copy } from './copies.ts'
import type { Mesh } from './mesh.ts'
import type { Monitor } from './monitor.ts'
import { untilPassed } from './ready.ts'

/** With a copy at hand, etcd gets only this long. */
const STORE_MS_MAX = 5_000
const ONE_OFF_LABEL = 'orlop.one-off'
/** A container that is not an instance, and has not been started after this long, was forgotten. */
const UNSTARTED_MS_MAX = 10 * 60_000

type Progress = (line: string) => void

export interface UnitsOptions {
  root: string
  docker: Docker
  images: Pick<Images, 'fetch'>
  mesh: Pick<Mesh, 'set'>
  store: Pick<AppStore, 'read' | 'apps' | 'unreadable'>
  data: Pick<AppData, 'checkData'> & Partial<Pick<AppData, 'admit' | 'checkPaths'>>
  monitor?: Pick<Monitor, 'follow' | 'setClosed'> &
    Partial<Pick<Monitor, 'onEvent' | 'setServing'>> &
    AnswersOptions['monitor']
  view?: NonNullable<AnswersOptions['view']>
  users?: Users
  failover?: Pick<Failover, 'admit'>
  clock?: Clock
}

/** `Units` does the work of `appctl` for the units on this machine. */
export class Units {
  readonly #options: UnitsOptions
  readonly #copies: Copies
  readonly #clock: Clock
  readonly #users: Users
  /** By unit. Docker may still work on a start that was cancelled when the next one comes. */
  readonly #creations = new KeyedTurns()
  /** Changes of /run/apps and of networks take turns. */
  readonly #turns = new Turns()
  /** What `fetchImages` waits for, each with its last line of progress. */
  readonly #fetches = new Set<{ app: string; line?: string }>()

  constructor(options: UnitsOptions) {
    this.#options = options
    this.#copies = new Copies(options.root)
    this.#users = options.users ?? new Users(options.docker)
    this.#clock = options.clock ?? systemClock
  }

  /** Creates the unit's container, drained and not yet started. */
  async create(unit: string, progress: Progress, signal: AbortSignal): Promise<void> {
    await this.#creations.take(unit, () => this.#create(parse(unit), progress, signal))
  }

  async #create(instance: Instance, progress: Progress, signal: AbortSignal): Promise<void> {
    const { docker, mesh, monitor } = this.#options
    const copy = await this.#fetch(instance, progress, signal)
    const { service } = copy
    await this.#clear(instance, service)
    await monitor?.follow()
    const image = await docker.inspectImage(service.image.reference)
    const request = requestOf(
      { app: instance.app } as Revision,
      service,
      instance.index,
      image?.Config?.Healthcheck,
    )
    const name = containerName(instance)
    await this.#make(instance, copy, { name, request }, progress, signal)
    if (service.kind !== 'job') await mesh.set('drain', name)
  }

  /** Creates a container for `fleetctl run`, which is like those of a unit, and returns its name. */
  async createOneOff(
    instance: Instance,
    order: RunBody,
    progress: Progress,
    signal: AbortSignal,
  ): Promise<string> {
    const copy = await this.#fetch(instance, progress, signal)
    const word = `run-${randomBytes(4).toString('hex')}`
    const name = `${instance.app}.${instance.service}.${word}`
    const request: ContainerRequest = oneOffRequest(instance.app, copy.service, word, order)
    request.Labels = { ...request.Labels, [ONE_OFF_LABEL]: '' }
    await this.#make(instance, copy, { name, request }, progress, signal)
    return name
  }

  /** Checks the data of an instance, and gets its image. */
  async #fetch(instance: Instance, progress: Progress, signal: AbortSignal): Promise<Copy> {
    const { images, data, failover } = this.#options
    const { app } = instance
    const copy = await this.#copyOf(instance)
    const { service } = copy
    if (service.isAtHome) await failover?.admit(app, progress, signal)
    await data.checkData(app, copy, service.data)
    await data.checkPaths?.(service)
    await images.fetch(service.image.reference, progress, signal)
    signal.throwIfAborted()
    return copy
  }

  /** Makes a container, with its files, networks and the volumes that are not data. */
  async #make(
    instance: Instance,
    copy: Copy,
    { name, request }: { name: string; request: ContainerRequest },
    progress: Progress,
    signal: AbortSignal,
  ): Promise<void> {
    const { docker, data, mesh, failover } = this.#options
    const [{ app }, { service }] = [instance, copy]
    const user = service.files.length + service.data.length > 0 ? await this.#users.of(service) : undefined
    if (user !== undefined) await data.admit?.(app, service, user)
    await this.#turns.take(async () => {
      await this.#copies.write(instance, copy, user)
      const known = new Set((await docker.listNetworks()).map(({ Name }) => Name))
      for (const network of service.networks.filter(one => !known.has(one))) {
        await this.#needBlock()
        await docker.createNetwork(network, network === app ? { [APP_LABEL]: app } : {})
      }
    })
    for (const volume of service.volumes) await this.#makeVolume(volume)
    signal.throwIfAborted()
    const { Id, Warnings } = await docker.createContainer(name, {
      ...request,
      Labels: {
        ...request.Labels,
        [APP_LABEL]: app,
        ...(service.isAtHome && { [GENERATION_LABEL]: `${copy.generation ?? 0}` }),
      },
    })
    // The unit's `docker rm` may have come before the container was there.
    if (signal.aborted) await docker.removeContainer(Id)
    signal.throwIfAborted()
    if (service.isAtHome) await failover?.admit(app, progress, signal, Id)
    for (const warning of Warnings ?? []) progress(`Docker warns: ${warning}`)
    // Until meshd has heard of it, the first container on a bridge would reach everything.
    if (request.Labels?.[NETWORKS_LABEL] !== undefined) await mesh.set('filter', Id)
  }

  /** A network keeps its addresses for ever, so one that is made outside the mesh would never be reached. */
  async #needBlock(): Promise<void> {
    const { root } = this.#options
    if ((await isThere(root + MESH_SETTINGS)) && !(await isThere(root + DOCKER_ENV)))
      throw new UserError('Docker is outside the mesh', `see fleetctl ssh ${thisMachine()} meshctl status`)
  }

  /** Returns when the unit's container has passed, and has its names. */
  async ready(unit: string, progress: Progress, signal: AbortSignal): Promise<void> {
    const { root, docker, mesh, monitor } = this.#options
    const instance = parse(unit)
    const { service } = (await this.#copies.read(instance)) ?? (await this.#copyOf(instance))
    const answers = new Answers({ ...this.#options, clock: this.#clock, instance, service, progress })
    const news = new Wakeup()
    const leave = monitor?.onEvent?.(unit, () => news.request())
    const own = {
      news,
      onServing: (container: string) => monitor?.setServing?.(unit, container),
      name: containerName(instance),
      answersWell: answers.pass.bind(answers),
      reread: async () => (await this.#copyOf(instance)).service,
      onClosed: (line: string) => monitor?.setClosed(unit, line),
    }
    try {
      await untilPassed({ root, docker, mesh, clock: this.#clock, service, progress, ...own }, signal)
    } finally {
      leave?.()
      monitor?.setClosed(unit, undefined)
    }
  }

  async fetchImages({ app, services }: Revision, names: readonly string[]): Promise<void> {
    const references = services.filter(({ name }) => names.includes(name)).map(({ image }) => image.reference)
    const fetch = async (reference: string): Promise<void> => {
      const entry = { app }
      this.#fetches.add(entry)
      try {
        await this.#options.images.fetch(reference, line => Object.assign(entry, { line }))
      } finally {
        this.#fetches.delete(entry)
      }
    }
    await inParallel([...new Set(references)], fetch, PULLS_MAX)
  }

  /** Says how far each image of `fetchImages` has come. A new leader asks for the same images again. */
  pullLines(app: string): string[] {
    return [
      ...new Set(this.#fetches.values().flatMap(one => (one.app === app && one.line ? [one.line] : []))),
    ]
  }

  /** Removes what a crash or a removed app has left: its copies with their secrets, containers and network. */
  sweep(): Promise<void> {
    return this.#turns.take(async () => {
      const { store, docker } = this.#options
      if (store.apps() === undefined) return
      const isRunning = await docker.isRunning()
      if (isRunning) await this.#removeUnstarted()
      const networks = isRunning ? await docker.listNetworks() : []
      const owners = networks.flatMap(({ Labels }) => Labels?.[APP_LABEL] ?? [])
      for (const name of new Set([...(await this.#copies.apps()), ...owners])) {
        // etcd may be empty or restored to an older state, while containers still have their files mounted.
        const containers = isRunning ? await docker.listContainers(`${APP_LABEL}=${name}`) : []
        const inUse = containers
          .filter(({ State }) => isLive(State))
          .flatMap(({ Names }) => instanceNamed(Names) ?? [])
        const apps = store.apps()
        if (apps === undefined || store.unreadable().has(name)) continue
        const app = apps.get(name)
        await this.#copies.keepOnly(name, [...inUse, ...(app === undefined ? [] : versionsOf(app))])
        if (inUse.length > 0 || (app !== undefined && app.head.phase !== 'removed')) continue
        if (isRunning) await this.removeContainers(name)
        for (const { Id, Labels } of networks)
          if (Labels?.[APP_LABEL] === name) await docker.removeNetwork(Id)
      }
    })
  }

  async #removeUnstarted(): Promise<void> {
    const { docker } = this.#options
    for (const label of [ONE_OFF_LABEL, READER_LABEL])
      for (const { Id, State, Created = 0 } of await docker.listContainers(label))
        if (!isLive(State) && this.#clock.now() - Created * 1000 > UNSTARTED_MS_MAX)
          await docker.removeContainer(Id, { anonymous: label === READER_LABEL })
  }

  /** Removes an app's containers that do not run. They would keep its volumes from being deleted. */
  async removeContainers(app: string): Promise<void> {
    const { docker } = this.#options
    for (const { Id, State } of await docker.listContainers(`${APP_LABEL}=${app}`))
      if (!isLive(State)) await docker.removeContainer(Id)
  }

  /**
   * `#clear` removes this instance's old container. A machine that was cut off may start a new version while the old
   * one still stops, and two versions of a stop-first service must never run together, so those go too.
   */
  async #clear(instance: Instance, { stopsFirst, kind }: Service): Promise<void> {
    const { docker } = this.#options
    for (const { Id, Names, State } of await docker.listContainers(`${APP_LABEL}=${instance.app}`)) {
      const other = instanceNamed(Names)
      if (other?.service !== instance.service) continue
      const isInTheWay =
        other.since === instance.since
          ? other.index === instance.index
          : State === 'exited' || stopsFirst !== ''
      if (!isInTheWay) continue
      await docker.stopContainer(Id)
      await docker.removeContainer(Id, { anonymous: kind === 'job' })
    }
  }

  /** Docker would keep the old options of a volume without a word, such as the address of an NFS server. */
  async #makeVolume({ name, options }: Volume): Promise<void> {
    const { Options } = await this.#options.docker.createVolume({ Name: name, DriverOpts: options })
    if (options !== undefined && !isDeepStrictEqual(Options ?? {}, options))
      throw new UserError(
        `volume ${name} exists on this machine with other driver_opts`,
        'give it a new name',
      )
  }

  async #copyOf(instance: Instance): Promise<Copy> {
    const copy = await this.#copies.read(instance)
    const reading = this.#options.store.read(instance.app).then(app => ({ app }))
    const done = new AbortController()
    const answer = await (copy === undefined
      ? reading
      : Promise.race([reading.catch(() => undefined), this.#clock.sleep(STORE_MS_MAX, done.signal)]))
    done.abort()
    if (!answer) return copy!
    const service = answer.app && versionOf(answer.app, instance)
    if (answer.app === undefined || service === undefined)
      throw new UserError(
        `${instance.app} has no revision with this unit`,
        'destroy the unit, or deploy again',
      )
    const { home, made, transferredIn } = answer.app.head
    return { service, made, ...(home && { home }), ...(transferredIn && { generation: transferredIn }) }
  }
}

function parse(unit: string): Instance {
  const instance = instanceOf(unit)
  if (instance === undefined)
    throw new UserError('this unit does not belong to an app', 'name it APP.SERVICE.rN@I.service')
  return instance
}

function instanceNamed([name]: readonly string[]): Instance | undefined {
  return instanceOf(unitOfContainer(name?.slice(1) ?? '') ?? '')
}

function isLive(state: string): boolean {
  return state === 'running' || state === 'paused'
}

function versionsOf({ name: app, revisions }: AppState): Omit<Instance, 'index'>[] {
  return [...revisions.values()].flatMap(({ services }) =>
    services.map(({ name, since }) => ({ app, service: name, since })),
  )
}
