// Samples and builders for the tests of the mesh's network and names.

import { createHash } from 'node:crypto'
import type { MemberView, PeerView } from '../../daemons/mesh/core/types.ts'
import type { Instance } from '../../daemons/mesh/names/report.ts'
import type { Random } from './random.ts'

/** `idOf` gives a container ID for a word. */
export function idOf(word: string): string {
  return createHash('sha256').update(word).digest('hex')
}

/** `keyOf` gives the public key of machine number `n`. */
export function keyOf(n: number): string {
  return createHash('sha256').update(`machine ${n}`).digest('base64')
}

/** `blockOf` gives the `n`th block of the default range. */
export function blockOf(n: number): string {
  return `10.${184 + (n >> 5)}.${(n & 31) * 8}.0/21`
}

/** `member` gives machine number `n`, which is up and has the `n`th block. */
export function member(n: number, more: Partial<PeerView> = {}): PeerView & MemberView {
  const address = `172.17.8.${100 + n}`
  const block = more.block === undefined ? blockOf(n) : more.block
  const record = { key: keyOf(n), name: `core-${n}`, machine: `m${n}`, address, addresses: [address] }
  return { ...record, block, claimed: block, report: {}, state: 'up', endpoint: null, routed: true, ...more }
}

/** `instance` gives a healthy instance on the default bridge. */
export function instance(name: string, address: string, more: Partial<Instance> = {}): Instance {
  return {
    names: [name],
    address,
    port: null,
    network: 'bridge',
    container: idOf(address),
    state: 'healthy',
    ...more,
  }
}

export interface ContainerSample {
  state?: string
  status?: string
  labels?: Record<string, string>
  /** Addresses by network. */
  networks?: Record<string, string>
  image?: string
}

/** `dockerContainer` gives an entry of `GET /containers/json`. */
export function dockerContainer(name: string, sample: ContainerSample = {}) {
  const {
    state = 'running',
    status = 'Up 2 minutes',
    labels = {},
    networks = { bridge: '10.184.8.2' },
  } = sample
  const endpoints = Object.entries(networks).map(([network, address]) => [network, { IPAddress: address }])
  return {
    Id: idOf(name),
    Names: [`/${name}`],
    ImageID: `sha256:${idOf(sample.image ?? 'busybox')}`,
    Labels: labels,
    State: state,
    Status: status,
    HostConfig: { NetworkMode: Object.keys(networks)[0] },
    NetworkSettings: { Networks: Object.fromEntries(endpoints) },
  }
}

/** `dockerNetwork` gives an entry of `GET /networks`. */
export function dockerNetwork(name: string, subnet: string, more: object = {}) {
  return {
    Name: name,
    Driver: 'bridge',
    Internal: false,
    IPAM: { Config: [{ Subnet: subnet }] },
    Options: {},
    ...more,
  }
}

const ODD_VALUES = [
  null,
  true,
  -1,
  0,
  1.5,
  1e99,
  '',
  'x',
  '1.2.3.4; flush ruleset',
  '0.0.0.0/0',
  'a\nb',
  [],
  [null],
  {},
]

/** `damaged` returns a copy of a JSON value in which one part is missing, cut short, or of another type. */
export function damaged(value: unknown, random: Random): unknown {
  if (typeof value === 'string' && random.below(2) === 0) {
    const at = random.below(value.length + 1)
    return (
      value.slice(0, at) +
      random.pick(['', '0', '9', '.', '/', ' ', '\n', '"']) +
      value.slice(at + random.below(3))
    )
  }
  const entries = typeof value === 'object' && value !== null ? Object.entries(value) : []
  if (entries.length === 0 || random.below(10) === 0) return random.pick(ODD_VALUES)
  const at = random.below(entries.length)
  if (random.below(10) === 0) entries.splice(at, 1)
  else entries[at]![1] = damaged(entries[at]![1], random)
  return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries)
}
