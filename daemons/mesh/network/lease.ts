// Leases in etcd, in flannel's format, and the choice of a block (docs/protocols/mesh-network.md, "Leases").

import type { EtcdNode } from '#lib/etcd/types.ts'
import { fieldsIn, fieldsOf } from '#lib/object.ts'
import { isAddress, isNetwork, isUnicast, numberOf, overlap, spanOf } from '../core/address.ts'
import { isKey } from '../core/roster.ts'
import type { MemberView } from '../core/types.ts'
import { freeBlocks, hasBlock, type Pool } from './pool.ts'

/** `Owner` is a machine, by its public key and its address. */
export type Owner = Pick<MemberView, 'key' | 'address'>

/** `Lease` is a key below `PREFIX/subnets`. Its block is taken even if its value makes no sense. */
export interface Lease {
  readonly block: string
  readonly address: string | undefined
  /** Undefined also in a lease of another backend. */
  readonly key: string | undefined
  /** The index of its last change. */
  readonly index: number
  /** A lease of the original flanneld expires. */
  readonly expires: boolean
}

/** `Claim` is what a machine knows when it asks for a block. */
export interface Claim extends Owner {
  /** The block that it had last. */
  readonly saved: string | undefined
  /** Networks that a new block must not overlap. A block that the machine has stays. */
  readonly avoided?: readonly string[]
  /** The others in the roster. Without a secret there are none. */
  readonly peers: readonly Pick<MemberView, 'key' | 'address' | 'addresses' | 'claimed'>[]
}

/** `leaseKey` returns a key such as `PREFIX/subnets/10.184.8.0-21`. */
export function leaseKey(prefix: string, block: string): string {
  return `${prefix}/subnets/${block.replace('/', '-')}`
}

/** `encodeLease` returns the value of a machine's lease. */
export function encodeLease({ key, address }: Owner): string {
  return JSON.stringify({ PublicIP: address, BackendType: 'wireguard', BackendData: { PublicKey: key } })
}

/** `decodeLease` gives undefined for a key that names no block. */
export function decodeLease(
  node: Pick<EtcdNode, 'key' | 'value' | 'modifiedIndex' | 'expiration'>,
): Lease | undefined {
  const block = /\/([\d.]+-\d+)$/.exec(node.key)?.[1]?.replace('-', '/')
  if (!isNetwork(block)) return undefined
  const { PublicIP: address, BackendType, BackendData } = fieldsIn(node.value)
  const key = fieldsOf(BackendData).PublicKey
  return {
    block,
    address: isAddress(address) && isUnicast(address) ? address : undefined,
    key: BackendType === 'wireguard' && isKey(key) ? key : undefined,
    index: node.modifiedIndex,
    expires: node.expiration !== undefined,
  }
}

/** `isOwn` says whether a lease is a machine's. One with its address is, after a lost disk, unless its owner has moved. */
export function isOwn({ key, address }: Lease, claim: Omit<Claim, 'saved'>): boolean {
  if (key === claim.key) return true
  return address === claim.address && !claim.peers.some(peer => peer.key === key && peer.address !== address)
}

/** `rivalOf` returns the address of a member because of which the roster would not route this block to this machine. */
export function rivalOf(block: string, { address, peers }: Claim): string | undefined {
  const isLower = (other: string): boolean => numberOf(other) < numberOf(address)
  return peers.find(
    peer =>
      peer.addresses.some(one => collide(block, one)) ||
      (peer.claimed !== null && isLower(peer.address) && collide(block, peer.claimed)),
  )?.address
}

/**
 * `chooseBlock` returns the saved block, else a lease of this machine, else a free block; undefined if there is none.
 *
 * etcd and the roster can disagree, as when a removed machine comes back. The machine that asks is about to start
 * Docker and loses nothing by moving, so it keeps a block only if neither gives it to another.
 *
 * @param skip the number of free blocks to pass over, if there are so many
 */
export function chooseBlock(
  pool: Pool,
  leases: readonly Lease[],
  claim: Claim,
  skip: number,
): string | undefined {
  const { saved, peers, avoided = [] } = claim
  const own = leases.filter(lease => isOwn(lease, claim))
  const leased = leases.filter(lease => !isOwn(lease, claim)).map(({ block }) => block)
  const isFree = (block: string, taken: readonly string[]): boolean =>
    hasBlock(pool, block) && !taken.some(other => collide(block, other))
  if (saved !== undefined && isFree(saved, leased) && rivalOf(saved, claim) === undefined) return saved
  const claimed = peers.flatMap(peer => (peer.address === claim.address ? [] : (peer.claimed ?? [])))
  const taken = [...leased, ...claimed, ...peers.flatMap(({ addresses }) => addresses)]
  const kept = own.filter(({ block }) => isFree(block, taken))
  const lease = kept.find(({ key }) => key === claim.key) ?? kept[0]
  return lease?.block ?? [...freeBlocks(pool, [...taken, ...avoided]).take(skip + 1)].at(-1)
}

/** `collide` says whether two valid networks or addresses share an address. */
export function collide(one: string, other: string): boolean {
  return overlap(spanOf(one), spanOf(other))
}
