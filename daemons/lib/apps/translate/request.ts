import type { HealthCheck } from '../images/image.ts'
import { filesFolder } from '../names.ts'
import type { Revision, Service } from '../revision.ts'
import type { RunBody } from '../shapes.ts'
import { composeLabels } from './socket.ts'

/** The first knows the networks of the container that asks, and the second all other names (docs/mesh.md). */
const NAME_SERVERS = ['169.254.53.54', '169.254.53.53']
/** Docker's default, in nanoseconds. */
const INTERVAL = 30e9
export const START_INTERVAL = 5e9
const RESERVATION_BYTES_MIN = 6 << 20

type Request = Record<string, unknown>

interface HostConfig {
  Mounts: object[]
  NetworkMode: string
  UTSMode?: string
  Memory?: number
  DnsOptions?: string[]
  PortBindings?: object
}

/**
 * `requestOf` returns the body of Docker's `POST /containers/create` for an instance. It holds secrets. Several
 * networks need version 1.44 of the API, and a volume's `subpath` needs 1.45.
 *
 * It adds what depends on the machine's release, so that a revision runs on any, and a new release restarts nothing.
 */
export function requestOf(
  revision: Revision,
  service: Service,
  index: number,
  imageCheck?: HealthCheck | null,
): Request {
  const host = service.container.HostConfig as HostConfig
  const folder = filesFolder({ app: revision.app, service: service.name, since: service.since })
  const sent = service.files.map(({ target }, at) => ({
    Type: 'bind',
    Source: `${folder}/${at}`,
    Target: target,
    ReadOnly: true,
  }))
  // Programs such as RabbitMQ find their data by the host name, which would else change with each container. Others get
  // none: Docker answers a host name itself, also that of a new version which is not healthy yet.
  const isStateful = service.data.length > 0 || service.stopsFirst !== ''
  const isNamed =
    isStateful && service.count === 1 && index === 1 && host.NetworkMode !== 'host' && host.UTSMode !== 'host'
  // With the option ndots, Docker would keep a name without a dot from the name servers.
  const { DnsOptions: _, ...plain } = host
  return {
    ...(isNamed && { Hostname: service.name }),
    ...service.container,
    Labels: { ...composeLabels(revision.app, service.name, index), ...(service.container.Labels as object) },
    ...earlyCheck(service.container.Healthcheck as HealthCheck | undefined, imageCheck ?? {}),
    ...endpointsOf(revision.app, service),
    HostConfig: {
      ...(service.networks.length > 0 ? { ...plain, Dns: NAME_SERVERS } : host),
      ...reservationOf(service, host),
      Mounts: [...host.Mounts, ...sent],
    },
  }
}

/** `oneOffRequest` returns the request for `fleetctl run`. The container has no port, check or name of the service. */
export function oneOffRequest(app: string, service: Service, name: string, order: RunBody): Request {
  const { Hostname: _, ...request } = requestOf({ app } as Revision, service, 0)
  const { PortBindings: _ports, ...host } = request.HostConfig as HostConfig
  const own = new Set(order.variables.map(pair => pair.split('=', 1)[0]))
  const variables = ((request.Env ?? []) as string[]).filter(pair => !own.has(pair.split('=', 1)[0]))
  return {
    ...request,
    ...(order.command.length > 0 && { Cmd: order.command }),
    ...(order.user !== '' && { User: order.user }),
    ...{ AttachStdin: true, AttachStdout: true, AttachStderr: true, OpenStdin: true, StdinOnce: true },
    Tty: order.hasTerminal,
    Env: [...variables, ...order.variables],
    Healthcheck: { Test: ['NONE'] },
    Labels: { ...(request.Labels as object), 'orlop.name': `${name}.${app}` },
    NetworkingConfig: { EndpointsConfig: Object.fromEntries(service.networks.map(network => [network, {}])) },
    HostConfig: { ...host, AutoRemove: true },
  }
}

/**
 * Docker 26 first checks after a whole interval, unless it has a start period and a start interval. A start period of
 * one interval makes no container unhealthy later than before.
 */
function earlyCheck(own: HealthCheck = {}, image: HealthCheck): Request {
  const [kind = 'NONE'] = (own.Test?.length ? own.Test : image.Test) ?? []
  if (kind === 'NONE') return {}
  const interval = own.Interval || image.Interval || INTERVAL
  const StartPeriod = Math.max(own.StartPeriod || image.StartPeriod || 0, interval)
  const StartInterval = own.StartInterval || image.StartInterval || Math.min(interval, START_INTERVAL)
  return { Healthcheck: { ...own, StartPeriod, StartInterval } }
}

/** Docker refuses a smaller one, and one above the limit. fleet counts those too. */
function reservationOf({ reservedBytes = 0 }: Service, { Memory }: HostConfig): Request {
  const fits = reservedBytes >= RESERVATION_BYTES_MIN && (!Memory || reservedBytes <= Memory)
  return fits ? { MemoryReservation: reservedBytes } : {}
}

/** Docker would answer an alias itself: with the containers of this machine alone, whatever their health. */
function endpointsOf(app: string, { container }: Service): Request {
  const { EndpointsConfig } = (container.NetworkingConfig ?? {}) as {
    EndpointsConfig?: Record<string, { Aliases: string[] }>
  }
  if (EndpointsConfig === undefined) return {}
  const inMesh = (container.Labels as Record<string, string>)['orlop.name']?.split(',') ?? []
  const endpoints = Object.entries(EndpointsConfig).map(([network, { Aliases }]) => [
    network,
    { Aliases: Aliases.filter(name => name.includes('.') || !inMesh.includes(`${name}.${app}`)) },
  ])
  return { NetworkingConfig: { EndpointsConfig: Object.fromEntries(endpoints) } }
}
