// What a machine tells the others about its containers and units (docs/protocols/mesh-network.md, "Names").

import { NETWORKS_LABEL_LENGTH_MAX } from '#lib/apps/network-labels.ts'
import { isAddress, isNetwork } from '../core/address.ts'
import { check, type Fields, listOf, objectOf } from '../core/fields.ts'
import { isContainerName } from './name.ts'

/** A block has addresses for 1,961 containers. */
export const INSTANCES_MAX = 2_048
export const NAMES_MAX = 8
export const NETWORKS_MAX = 256
export const UNITS_MAX = 4_096

const STATES = ['healthy', 'starting', 'unhealthy', 'drained'] as const
const CONTAINER_ID = /^[0-9a-f]{64}$/
const NETWORK_NAME = /^\P{C}{1,128}$/u
const SERVICE = /^[\w:.\\@-]{1,248}\.service$/

/** `Instance` is a running container that has a name and an address. */
export interface Instance {
  readonly names: readonly string[]
  readonly address: string
  readonly port: number | null
  /** The name of the Docker network that the address is in. */
  readonly network: string
  /** Its addresses in further networks, by their names. Absent if it has none. */
  readonly others?: Readonly<Record<string, string>>
  /** Compose's networks. Without them, as from an earlier release, it is in all networks of its bridges. */
  readonly composeNetworks?: readonly string[]
  /** That of its app's data, if it runs on the app's home. */
  readonly generation?: number
  readonly container: string
  readonly state: (typeof STATES)[number]
}

/** `Report` holds a machine's whole lists. Each report replaces the one before. */
export type Report = {
  /** Subnets by the name of their Docker network. */
  readonly networks: Readonly<Record<string, string>>
  readonly instances: readonly Instance[]
  /** The names of fleet's active services. */
  readonly units: readonly string[]
  /** Those of `networks` that are an app's own. Absent if there are none. */
  readonly apps?: readonly string[]
}

export const NO_REPORT: Report = { networks: {}, instances: [], units: [] }

/**
 * `decodeReport` checks another machine's report. A missing list is empty, and fields of later releases are ignored.
 *
 * @throws UserError that names the field, and quotes nothing
 */
export function decodeReport({ networks = {}, instances = [], units = [], apps }: Fields): Report {
  return {
    networks: decodeByNetwork(networks, 'networks', isNetwork, 'a subnet'),
    instances: listOf(instances, 'instances', INSTANCES_MAX, decodeInstance),
    units: listOf(units, 'units', UNITS_MAX, (unit, path) =>
      check(unit, path, isService, 'the name of a service'),
    ),
    ...(apps !== undefined && { apps: listOf(apps, 'apps', NETWORKS_MAX, decodeNetworkName) }),
  }
}

/** `shareNetwork` tells whether two containers on one bridge are in one of Compose's networks. */
export function shareNetwork(
  one: readonly string[] | undefined,
  other: readonly string[] | undefined,
): boolean {
  return one === undefined || other === undefined || one.some(name => other.includes(name))
}

/** `isContainerId` accepts Docker's long form. */
export function isContainerId(value: unknown): value is string {
  return typeof value === 'string' && CONTAINER_ID.test(value)
}

/** `isNetworkName` accepts what can be printed, since Docker has almost no rule for the name of a network. */
export function isNetworkName(value: unknown): value is string {
  return typeof value === 'string' && NETWORK_NAME.test(value)
}

/** `isService` accepts the name of a systemd service. */
export function isService(value: unknown): value is string {
  return typeof value === 'string' && SERVICE.test(value)
}

/** `isPort` accepts 1 to 65535. */
export function isPort(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= 65_535
}

function decodeNetworkName(value: unknown, path: string): string {
  return check(value, path, isNetworkName, 'the name of a network')
}

function decodeByNetwork(
  value: unknown,
  field: string,
  isValid: (value: unknown) => value is string,
  what: string,
): Record<string, string> {
  const networks = objectOf(value, field)
  return Object.fromEntries(
    listOf(Object.keys(networks), field, NETWORKS_MAX, (key, path) => {
      const name = decodeNetworkName(key, path)
      return [name, check(networks[name], path, isValid, what)]
    }),
  )
}

function decodeInstance(value: unknown, path: string): Instance {
  const { names, address, port, network, others, composeNetworks, generation, container, state } = objectOf(
    value,
    path,
  )
  const nameOf = (name: unknown, path: string) => check(name, path, isContainerName, '1 to 3 DNS labels')
  return {
    names: listOf(names, `${path}.names`, NAMES_MAX, nameOf),
    address: check(address, `${path}.address`, isAddress, 'an IPv4 address'),
    port: port === null ? null : check(port, `${path}.port`, isPort, 'a port or null'),
    network: decodeNetworkName(network, `${path}.network`),
    ...(others !== undefined && {
      others: decodeByNetwork(others, `${path}.others`, isAddress, 'an IPv4 address'),
    }),
    ...(composeNetworks !== undefined && {
      composeNetworks: listOf(
        composeNetworks,
        `${path}.composeNetworks`,
        NETWORKS_LABEL_LENGTH_MAX,
        decodeNetworkName,
      ),
    }),
    ...(generation !== undefined && {
      generation: check(generation, `${path}.generation`, isGeneration, 'a whole number'),
    }),
    container: check(container, `${path}.container`, isContainerId, '64 hex digits'),
    state: check(state, `${path}.state`, isState, `one of ${STATES.join(', ')}`),
  }
}

function isGeneration(value: unknown): value is number {
  return Number.isSafeInteger(value)
}

function isState(value: unknown): value is Instance['state'] {
  return STATES.some(state => state === value)
}
