// Readers of Docker's API, version 1.44. They skip what they do not understand.

import {
  GENERATION_LABEL,
  INTERNAL_LABEL,
  NETWORKS_LABEL,
  NETWORKS_LABEL_LENGTH_MAX,
} from '#lib/apps/network-labels.ts'
import { fieldsIn, fieldsOf } from '#lib/object.ts'
import { isAddress, isNetwork } from '../core/address.ts'
import { isContainerId, isNetworkName } from './report.ts'

/** `Container` is one that runs, also if it is paused. */
export interface Container {
  readonly id: string
  readonly name: string
  /** The ID of its image. */
  readonly image: string
  readonly health: 'healthy' | 'starting' | 'unhealthy'
  readonly isHost: boolean
  /** In the order of the networks' names. */
  readonly addresses: readonly { readonly network: string; readonly address: string }[]
  /** The labels `orlop.name` and `orlop.port`, unchecked. */
  readonly nameLabel: string | undefined
  readonly portLabel: string | undefined
  readonly isTrusted: boolean
  /** It has the label `orlop.app`. */
  readonly isOfApp?: boolean
  /** Compose's networks, by its label. Absent without one: it is then in all networks of its bridges. */
  readonly composeNetworks?: readonly string[]
  /** From the label that appd gives the containers on an app's home. */
  readonly generation?: number
  /** All of those are internal. */
  readonly isInternal?: boolean
}

/** `Labelled` is a container with Compose's networks, which need not run. */
export interface Labelled {
  readonly id: string
  /** The names of its Docker networks. */
  readonly networks: readonly string[]
}

/** `Network` is a bridge network of Docker's with an IPv4 subnet. */
export interface Network {
  readonly name: string
  readonly subnet: string
  readonly isInternal: boolean
  /** Whether its containers may not reach one another, as with `--icc=false` and on a swarm's `docker_gwbridge`. */
  readonly isolates: boolean
  /** The name of its interface, if that is not `br-ID`. */
  readonly bridge: string | undefined
  /** It is the own network of the app of that name. */
  readonly isOfApp?: boolean
}

export interface Listing {
  readonly containers: readonly Container[]
  readonly networks: readonly Network[]
  readonly labelled?: readonly Labelled[]
}

export const NO_LISTING: Listing = { containers: [], networks: [] }
export const TRUSTED_LABEL = 'orlop.trusted'
const APP_LABEL = 'orlop.app'
const DOCKERS_OWN = ['host', 'none', 'bridge', 'default']

/** `parseContainers` reads `GET /containers/json`, and sorts by ID. */
export function parseContainers(answer: unknown): Container[] {
  const containers = itemsOf(answer).flatMap((item): Container[] => {
    const { Id: id, Names, ImageID, State, Status, Labels, HostConfig, NetworkSettings } = fieldsOf(item)
    // The listing also has containers that wait for their restart.
    if (!isContainerId(id) || (State !== 'running' && State !== 'paused')) return []
    const labels = fieldsOf(Labels)
    // `--link` adds names such as /other/alias.
    const name = itemsOf(Names)
      .map(textOf)
      .find(name => name?.lastIndexOf('/') === 0)
    const addresses = Object.entries(fieldsOf(fieldsOf(NetworkSettings).Networks)).flatMap(
      ([network, endpoint]) => {
        const address = fieldsOf(endpoint).IPAddress
        return isNetworkName(network) && isAddress(address) ? [{ network, address }] : []
      },
    )
    // Its own network comes first: the first address is the one that its names give.
    const { NetworkMode } = fieldsOf(HostConfig)
    const rank = ({ network }: { network: string }): string => (network === NetworkMode ? '' : network)
    const composeNetworks = composeNetworksOf(item)
    const generation = textOf(labels[GENERATION_LABEL]) ?? ''
    return [
      {
        id,
        name: name?.slice(1) ?? '',
        image: textOf(ImageID) ?? '',
        health: State === 'paused' ? 'unhealthy' : healthOf(textOf(Status) ?? ''),
        isHost: NetworkMode === 'host',
        addresses: addresses.sort((a, b) => (rank(a) < rank(b) ? -1 : 1)),
        nameLabel: textOf(labels['orlop.name']),
        portLabel: textOf(labels['orlop.port']),
        isTrusted: labels[TRUSTED_LABEL] === 'true',
        ...(labels[APP_LABEL] !== undefined && { isOfApp: true }),
        ...(/^\d{1,15}$/.test(generation) && { generation: Number(generation) }),
        ...(composeNetworks && { composeNetworks, isInternal: labels[INTERNAL_LABEL] === 'true' }),
      },
    ]
  })
  return containers.sort((a, b) => (a.id < b.id ? -1 : 1))
}

/** `parseLabelled` reads `GET /containers/json?all=1`. A container has its networks before it has addresses. */
export function parseLabelled(answer: unknown): Labelled[] {
  return itemsOf(answer).flatMap((item): Labelled[] => {
    const { Id: id, NetworkSettings } = fieldsOf(item)
    if (!isContainerId(id) || composeNetworksOf(item) === undefined) return []
    return [{ id, networks: Object.keys(fieldsOf(fieldsOf(NetworkSettings).Networks)) }]
  })
}

/**
 * A container inherits its image's labels. This one only takes from what a container reaches without it, but it also has
 * a whole bridge filtered, so it counts only on the own network of an app.
 */
function composeNetworksOf(container: unknown): string[] | undefined {
  const { Labels, HostConfig } = fieldsOf(container)
  const [label, app] = [NETWORKS_LABEL, APP_LABEL].map(name => textOf(fieldsOf(Labels)[name]))
  if (label === undefined || app === undefined || DOCKERS_OWN.includes(app)) return undefined
  if (app !== fieldsOf(HostConfig).NetworkMode) return undefined
  return label.length > NETWORKS_LABEL_LENGTH_MAX ? [] : label.split(',').filter(isNetworkName).sort()
}

/** `parseNetworks` reads `GET /networks`, and sorts by name. */
export function parseNetworks(answer: unknown): Network[] {
  const networks = itemsOf(answer).flatMap((item): Network[] => {
    const { Name: name, Driver, Internal, IPAM, Options, Labels } = fieldsOf(item)
    const subnet = itemsOf(fieldsOf(IPAM).Config)
      .map(config => fieldsOf(config).Subnet)
      .find(isNetwork)
    if (Driver !== 'bridge' || !isNetworkName(name) || subnet === undefined) return []
    const option = (key: string) => textOf(fieldsOf(Options)[`com.docker.network.bridge.${key}`])
    // Docker takes all of Go's spellings.
    const isolates = /^(false|f|0)$/i.test(option('enable_icc') ?? '')
    const app = fieldsOf(Labels)[APP_LABEL] === name && { isOfApp: true }
    return [{ name, subnet, isInternal: Internal === true, isolates, bridge: option('name'), ...app }]
  })
  return networks.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** `parseRun` reads `GET /containers/NAME/json`. `endedAt` changes each time that the container ends. */
export function parseRun(answer: unknown): { id: string; endedAt: string } | undefined {
  const { Id: id, State } = fieldsOf(answer)
  const endedAt = textOf(fieldsOf(State).FinishedAt)
  return isContainerId(id) && endedAt !== undefined ? { id, endedAt } : undefined
}

/** `leavesTrustToUser` reads `GET /images/ID/json`, and says whether the image is there and does not trust itself. */
export function leavesTrustToUser(answer: unknown): boolean {
  const { Id, Config } = fieldsOf(answer)
  return Id !== undefined && fieldsOf(fieldsOf(Config).Labels)[TRUSTED_LABEL] !== 'true'
}

/** `deathIn` reads a line of `GET /events`, and returns the ID of the container if one has ended. */
export function deathIn(line: string): string | undefined {
  const { Type, Action, Actor } = fieldsIn(line)
  return Type === 'container' && Action === 'die' ? textOf(fieldsOf(Actor).ID) : undefined
}

/** The listing has the health only in words, such as `Up 2 seconds (health: starting)`. */
function healthOf(status: string): Container['health'] {
  if (status.endsWith('(health: starting)')) return 'starting'
  return status.endsWith('(unhealthy)') ? 'unhealthy' : 'healthy'
}

function itemsOf(value: unknown): unknown[] {
  return Array.isArray(value) ? value : []
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined
}
