import { connect } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { containerName, type Instance, instanceOf } from '#lib/apps/names.ts'
import type { Revision, Service, Volume } from '#lib/apps/revision.ts'
import { type AppState, versionOf } from '#lib/apps/rollout/view.ts'
import { requestOf } from '#lib/apps/translate/request.ts'
import { UserError } from '#lib/errors.ts'
import type { Clock } from '#lib/time/clock.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import type { AppData } from '../../data/host/data.ts'
import { APP_LABEL } from '../../data/volumes.ts'
import type { Docker } from '../../docker/host/docker.ts'
import type { Images } from '../../docker/host/images.ts'
import type { ContainerDetails, ContainerRequest } from '../../docker/shapes.ts'
import type { AppStore } from '../../store/store.ts'
import { healthLine, verdictOf } from '../passed.ts'
import { Copies, type Copy } from './copies.ts'
import type { Mesh } from './mesh.ts'

/** With a copy at hand, etcd gets only this long. */
const STORE_MS_MAX = 5_000
const LOOK_MS = 1_000
/** After this many looks at closed ports, the unit's journal says so. */
const MISSES_TOLD = 10
/** The output of a failing check is repeated after this many looks, to keep it among the unit's last lines. */
const HEALTH_LOOKS = 30
const CONNECT_MS_MAX = 2_000
/** A container without a health check must still run this long after it has got its names. */
const STEADY_MS = 5_000
/** `docker start` has begun beside `ready`, and has failed without a trace if nothing happens for this long. */
const START_MS_MAX = 5 * 60_000

type Progress = (line: string) => void

export interface UnitsOptions {
  root: string
  docker: Docker
  images: Pick<Images, 'fetch'>
  mesh: Pick<Mesh, 'set'>
  store: Pick<AppStore, 'read' | 'apps' | 'unreadable'>
  data: Pick<AppData, 'checkData'>
  clock?: Clock
}

/** `Units` does the work of `appctl` for the units on this machine. */
export class Units {
  readonly #options: UnitsOptions
  readonly #copies: Copies
  readonly #clock: Clock
  /** By unit. Docker may still work on a start that was cancelled when the next one comes. */
  readonly #creations = new Map<string, Promise<void>>()
  /** Changes of /run/apps and of networks take turns. */
  #turn: Promise<unknown> = Promise.resolve()

  constructor(options: UnitsOptions) {
    this.#options = options
    this.#copies = new Copies(options.root)
    this.#clock = options.clock ?? systemClock
  }

  /** Creates the unit's container, drained and not yet started. */
  async create(unit: string, progress: Progress, signal: AbortSignal): Promise<void> {
    const run = () => this.#create(parse(unit), progress, signal)
    const creation = (this.#creations.get(unit) ?? Promise.resolve()).then(run, run)
    this.#creations.set(unit, creation)
    try {
      await creation
    } finally {
      if (this.#creations.get(unit) === creation) this.#creations.delete(unit)
    }
  }

  async #create(instance: Instance, progress: Progress, signal: AbortSignal): Promise<void> {
    const { docker, images, mesh, data } = this.#options
    const { app } = instance
    const copy = await this.#copyOf(instance)
    const { service } = copy
    await data.checkData(app, copy, service.data)
    await images.fetch(service.image.reference, progress, signal)
    signal.throwIfAborted()
    await this.#clear(instance, service)
    const request = requestOf({ app } as Revision, service, instance.index) as ContainerRequest
    const name = containerName(instance)
    await this.#inTurn(async () => {
      await this.#copies.write(instance, copy)
      const known = new Set((await docker.listNetworks()).map(({ Name }) => Name))
      for (const network of service.networks.filter(one => !known.has(one)))
        await docker.createNetwork(network, network === app ? { [APP_LABEL]: app } : {})
    })
    for (const volume of service.volumes) await this.#makeVolume(volume)
    signal.throwIfAborted()
    const { Id, Warnings } = await docker.createContainer(name, {
      ...request,
      Labels: { ...request.Labels, [APP_LABEL]: app },
    })
    // The unit's `docker rm` may have come before the container was there.
    if (signal.aborted) await docker.removeContainer(Id)
    signal.throwIfAborted()
    for (const warning of Warnings ?? []) progress(`Docker warns: ${warning}`)
    if (service.kind !== 'job') await mesh.set('drain', name)
  }

  /**
   * Returns when the unit's container has passed, and has its names. The wait for a port or for health ends only
   * with the container: a roll-out has its own deadline, and a database that recovers for an hour must not
   * be restarted meanwhile.
   */
  async ready(unit: string, progress: Progress, signal: AbortSignal): Promise<void> {
    const { docker, mesh } = this.#options
    const instance = parse(unit)
    const name = containerName(instance)
    const { readyPorts } = ((await this.#copies.read(instance)) ?? (await this.#copyOf(instance))).service
    const begunAt = this.#clock.now()
    for (let isUndrained = false, misses = 0, unhealthy = 0; ; ) {
      signal.throwIfAborted()
      const details = await docker.inspectContainer(name)
      const verdict = verdictOf(details?.State)
      if (typeof verdict === 'object') throw new UserError(verdict.failure)
      if (verdict === 'ended' || isUndrained) return
      const complaint = healthLine(details!.State)
      if (complaint !== undefined && unhealthy++ % HEALTH_LOOKS === 0) progress(complaint)
      if (details?.State.Status === 'created' && this.#clock.now() - begunAt > START_MS_MAX)
        throw new UserError('Docker has not started the container')
      isUndrained = verdict === 'healthy' || (verdict === 'runs' && (await answers(details!, readyPorts)))
      // A unit that is being stopped must not get its names.
      signal.throwIfAborted()
      if (isUndrained) await mesh.set('undrain', name)
      if (verdict === 'healthy') return
      if (verdict === 'runs' && !isUndrained && ++misses === MISSES_TOLD)
        progress(
          `waiting until port ${readyPorts.join(' or ')} accepts connections from outside the container`,
        )
      await this.#clock.sleep(isUndrained ? STEADY_MS : LOOK_MS, signal)
    }
  }

  async fetchImages({ services }: Revision, names: readonly string[]): Promise<void> {
    for (const { name, image } of services)
      if (names.includes(name)) await this.#options.images.fetch(image.reference, () => {})
  }

  /** Removes what a crash or a removed app has left: its copies with their secrets, containers and network. */
  sweep(): Promise<void> {
    return this.#inTurn(async () => {
      const { store, docker } = this.#options
      if (store.apps() === undefined) return
      const isRunning = await docker.isRunning()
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
  async #clear(instance: Instance, { stopsFirst }: Service): Promise<void> {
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
      await docker.removeContainer(Id)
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
    const { home, made } = answer.app.head
    return { service, made, ...(home && { home }) }
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const turn = this.#turn.then(work)
    this.#turn = turn.catch(() => {})
    return turn
  }
}

function parse(unit: string): Instance {
  const instance = instanceOf(unit)
  if (instance === undefined)
    throw new UserError('this is no unit of an app', 'name it APP.SERVICE.rN@I.service')
  return instance
}

function instanceNamed([name]: readonly string[]): Instance | undefined {
  return instanceOf(`${name?.slice(1).replace(/\.(\d+)$/, '@$1')}.service`)
}

function isLive(state: string): boolean {
  return state === 'running' || state === 'paused'
}

function versionsOf({ name: app, revisions }: AppState): Omit<Instance, 'index'>[] {
  return [...revisions.values()].flatMap(({ services }) =>
    services.map(({ name, since }) => ({ app, service: name, since })),
  )
}

/** `answers` tells whether one of the ports accepts a connection, and is true if there is none. */
async function answers(
  { HostConfig, NetworkSettings }: ContainerDetails,
  ports: readonly number[],
): Promise<boolean> {
  const mode = HostConfig.NetworkMode
  if (ports.length === 0 || mode === 'none') return true
  const host = mode === 'host' ? '127.0.0.1' : NetworkSettings.Networks?.[mode]?.IPAddress
  // Without an address Node would try this machine's own port.
  if (!host) return false
  const accepts = (port: number): Promise<boolean> =>
    new Promise(resolve => {
      const socket = connect({ host, port, timeout: CONNECT_MS_MAX })
      const end = (isOpen: boolean) => (): void => {
        socket.destroy()
        resolve(isOpen)
      }
      socket.on('connect', end(true)).on('error', end(false)).on('timeout', end(false))
    })
  return (await Promise.all(ports.map(accepts))).includes(true)
}
