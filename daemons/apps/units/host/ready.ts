import { connect } from 'node:net'
import type { Service } from '#lib/apps/revision.ts'
import { UserError } from '#lib/errors.ts'
import type { Clock } from '#lib/time/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import type { Docker } from '../../docker/host/docker.ts'
import type { ContainerDetails } from '../../docker/shapes.ts'
import { closedLine, healthLine, verdictOf } from '../passed.ts'
import { Inside } from './kernel.ts'
import type { Mesh } from './mesh.ts'

/** The interval between polls while Docker has no event about the container. */
const POLL_MS = 1_000
/** No event tells of a port that opens, so a closed one is tried this often. */
const KNOCK_MS = 100
/** After each this many polls of closed ports, the unit says so, and reads its ports again: a route may be corrected. */
const MISSES_TOLD = 10
/** Optional ports may stay closed this long. */
const OPTIONAL_MS_MAX = 60_000
/** The output of a failing check is repeated after this many polls, to keep it among the unit's last lines. */
const HEALTH_POLLS = 30
const CONNECT_MS_MAX = 2_000
/** A container without a health check must still run this long after it has got its names. */
const STEADY_MS = 5_000
/** `docker start` has begun beside `ready`, and has failed without a trace if nothing happens for this long. */
const START_MS_MAX = 5 * 60_000

export interface Start {
  root: string
  docker: Docker
  mesh: Pick<Mesh, 'set'>
  clock: Clock
  /** The name of the container. */
  name: string
  service: Service
  /** Reads the service from etcd. */
  reread(): Promise<Service>
  /** It is woken by Docker's events about the container. */
  news?: Wakeup
  /** Gets the ID of a container that has its names, and has yet to stay up. */
  onServing?(container: string): void
  progress(line: string): void
  /** Gets the line about closed ports, at each poll. */
  onClosed(line: string): void
  /** Judges a container without a health check, once its port is open. It spaces its own requests. */
  answersWell?(details: ContainerDetails): Promise<boolean>
}

/**
 * `untilPassed` returns when a container has passed, and has its names. The wait for a port or for health ends only
 * with the container: a roll-out has its own deadline, and a database that recovers for an hour must not be restarted.
 */
export async function untilPassed(start: Start, signal: AbortSignal): Promise<void> {
  const { docker, mesh, clock, name, progress, news = new Wakeup() } = start
  const ports = new Ports(start)
  const begunAt = clock.now()
  for (let isUndrained = false, unhealthy = 0; ;) {
    signal.throwIfAborted()
    const details = await docker.inspectContainer(name)
    const verdict = verdictOf(details?.State)
    if (typeof verdict === 'object') throw new UserError(verdict.failure)
    if (verdict === 'ended' || isUndrained) return
    const complaint = healthLine(details!.State)
    if (complaint !== undefined && unhealthy++ % HEALTH_POLLS === 0) progress(complaint)
    if (details?.State.Status === 'created' && clock.now() - begunAt > START_MS_MAX)
      throw new UserError('Docker has not started the container')
    isUndrained = verdict === 'healthy' || (verdict === 'runs' && (await ports.pass(details!)))
    // A unit that is being stopped must not get its names.
    signal.throwIfAborted()
    if (isUndrained) await mesh.set('undrain', name)
    if (verdict === 'healthy') return
    if (isUndrained) {
      start.onServing?.(details!.Id)
      await clock.sleep(STEADY_MS, signal)
    } else if (verdict === 'runs' && ports.areClosed) await ports.knock(details!, signal)
    else await news.wait(clock, POLL_MS, signal)
  }
}

/** `Ports` stands in for the health check of a container that has none. */
class Ports {
  readonly #start: Start
  #service: Service
  #firstAt: number | undefined
  #misses = 0
  #told = ''
  areClosed = false

  constructor(start: Start) {
    this.#start = start
    this.#service = start.service
  }

  async pass(details: ContainerDetails): Promise<boolean> {
    const { root, clock, progress, onClosed, reread, answersWell } = this.#start
    const { readyPorts, arePortsOptional } = this.#service
    this.#firstAt ??= clock.now()
    this.areClosed = !(await answers(details, readyPorts))
    if (!this.areClosed) return (await answersWell?.(details)) ?? true
    if (arePortsOptional && clock.now() - this.#firstAt >= OPTIONAL_MS_MAX) return true
    if (++this.#misses % MISSES_TOLD !== 0) return false
    const line = closedLine(this.#service, await new Inside(root, details).ports())
    if (line !== this.#told) progress(line)
    this.#told = line
    onClosed(line)
    this.#service = await reread().catch(() => this.#service)
    return false
  }

  /** Waits until the next poll, or until a port opens. */
  async knock(details: ContainerDetails, signal: AbortSignal): Promise<void> {
    const { clock } = this.#start
    const endAt = clock.now() + POLL_MS
    do await clock.sleep(KNOCK_MS, signal)
    while (!signal.aborted && clock.now() < endAt && !(await answers(details, this.#service.readyPorts)))
  }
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
