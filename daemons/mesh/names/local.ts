// This machine's report, from Docker's listing and fleet's list of services.

import { printable } from '#lib/printable.ts'
import { contains } from '../core/address.ts'
import type { Container, Listing } from './docker.ts'
import { isContainerName } from './name.ts'
import {
  INSTANCES_MAX,
  type Instance,
  isPort,
  isService,
  NAMES_MAX,
  NETWORKS_MAX,
  type Report,
  UNITS_MAX,
} from './report.ts'

export interface Local extends Listing {
  /** The machine's address. */
  readonly address: string
  readonly block: string | undefined
  readonly drained: { has(id: string): boolean }
  /** Those of the drained containers that wait for their first sign of health, and not for their end. */
  readonly starting?: { has(id: string): boolean }
  /** The text of /run/fleet/active. */
  readonly active: string
}

const QUOTE_LENGTH_MAX = 80

/** `reportOf` returns a report that every machine accepts, and a line for each thing that it had to leave out. */
export function reportOf(local: Local): { report: Report; problems: string[] } {
  const { block } = local
  const problems: string[] = []
  const atMost = <T>(max: number, what: string, items: T[]): T[] => {
    if (items.length > max) problems.push(`ignored all but ${max} ${what}`)
    return items.slice(0, max)
  }
  const shared = local.networks.filter(
    ({ subnet, isInternal }) => !isInternal && block !== undefined && contains(block, subnet),
  )
  const networks = new Map(atMost(NETWORKS_MAX, 'networks', shared).map(network => [network.name, network]))
  // The firewall lets the containers of other machines into each network that the report has.
  const open = [...networks.values()].filter(({ isolates }) => !isolates)
  const apps = open.filter(({ isOfApp }) => isOfApp).map(({ name }) => name)
  const instances = local.containers.flatMap((container): Instance[] => {
    const [place, ...more] = container.isHost
      ? [{ network: 'host', address: local.address }]
      : container.addresses.filter(({ network }) => networks.has(network))
    if (place === undefined) return []
    const complain = (problem: string) => problems.push(`container ${quote(container.name)}: ${problem}`)
    const names = atMost(NAMES_MAX, `names of ${quote(container.name)}`, namesOf(container, complain))
    const port = portOf(container, complain)
    const state = stateOf(container, local)
    const others = more.length > 0 && {
      others: Object.fromEntries(more.map(one => [one.network, one.address])),
    }
    const { address, network } = place
    const compose = container.composeNetworks && { composeNetworks: container.composeNetworks }
    const { generation } = container
    const ofHome = generation !== undefined && { generation }
    return names.length === 0
      ? []
      : [{ names, address, port, network, ...others, ...compose, ...ofHome, container: container.id, state }]
  })
  const report = {
    networks: Object.fromEntries(open.map(({ name, subnet }) => [name, subnet])),
    instances: atMost(INSTANCES_MAX, 'containers', instances),
    units: atMost(UNITS_MAX, 'units', local.active.split('\n').filter(isService)),
    ...(apps.length > 0 && { apps }),
  }
  return { report, problems }
}

/** `trustedOf` returns the addresses that may use guarded ports. */
export function trustedOf({ containers, networks }: Listing): string[] {
  // An address in a network of another driver, such as an overlay, may also be that of a container on a bridge.
  const bridges = new Set(networks.map(({ name }) => name))
  const endpoints = containers.filter(({ isTrusted }) => isTrusted).flatMap(({ addresses }) => addresses)
  return endpoints.filter(({ network }) => bridges.has(network)).map(({ address }) => address)
}

function stateOf({ id, health }: Container, { drained, starting }: Local): Instance['state'] {
  if (!drained.has(id)) return health
  if (!starting?.has(id)) return 'drained'
  return health === 'unhealthy' ? health : 'starting'
}

function namesOf({ name, nameLabel, isOfApp }: Container, complain: (problem: string) => void): string[] {
  const written = (nameLabel ?? name).split(',').map(name => name.trim().toLowerCase())
  const names = [...new Set(written)].filter(name => name !== '')
  const invalid = names.find(name => !isContainerName(name))
  // appd gives a job's container no name in the mesh, and its user cannot set the label.
  if (invalid !== undefined && !(isOfApp && nameLabel === undefined))
    complain(
      `ignored the invalid name ${quote(invalid)}; set orlop.name to 1 to 3 DNS labels that are not an address and do not end in unit or machine`,
    )
  return names.filter(isContainerName)
}

function portOf({ portLabel }: Container, complain: (problem: string) => void): number | null {
  if (portLabel === undefined) return null
  if (/^\d+$/.test(portLabel) && isPort(Number(portLabel))) return Number(portLabel)
  complain(`ignored the invalid port ${quote(portLabel)}; set orlop.port to a number from 1 to 65535`)
  return null
}

function quote(text: string): string {
  return `"${printable(text.slice(0, QUOTE_LENGTH_MAX))}"`
}
