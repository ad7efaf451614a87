// Providers spell the same thing in several ways. Each function here takes them all, and returns the one that we use.

import { addressFamily, hardwareAddress } from '../address.ts'

/** Each list is in the order of the kernel's numbers. */
const BOND_MODES = [
  'balance-rr',
  'active-backup',
  'balance-xor',
  'broadcast',
  '802.3ad',
  'balance-tlb',
  'balance-alb',
]
const HASH_POLICIES = ['layer2', 'layer3+4', 'layer2+3', 'encap2+3', 'encap3+4']
const LACP_RATES = ['slow', 'fast']

/** The kernel's options of a bond, each with its key in `[Bond]` and its names. One without names is a time in ms. */
export const BOND_OPTIONS: ReadonlyMap<string, [key: string, names?: readonly string[]]> = new Map([
  ['mode', ['Mode', BOND_MODES]],
  ['miimon', ['MIIMonitorSec']],
  ['updelay', ['UpDelaySec']],
  ['downdelay', ['DownDelaySec']],
  ['lacp_rate', ['LACPTransmitRate', LACP_RATES]],
  ['xmit_hash_policy', ['TransmitHashPolicy', HASH_POLICIES]],
])

/** `given` returns a text or number as text, or undefined if it stands for nothing. Oracle writes `"null"` in quotes. */
export function given(value: unknown): string | undefined {
  const text = typeof value === 'string' || typeof value === 'number' ? `${value}`.trim() : ''
  return text === '' || text === 'null' ? undefined : text
}

/** `wholeNumber` reads a number that may be in quotes. */
export function wholeNumber(value: unknown): number | undefined {
  const text = given(value) ?? ''
  return /^\d{1,9}$/.test(text) ? Number(text) : undefined
}

/** `isTrue` reads a flag. GCE's attributes are free text, and it takes all of these. */
export function isTrue(value: unknown): boolean {
  return value === true || /^(true|1|y|yes)$/i.test(given(value) ?? '')
}

/** `macOf` returns a valid hardware address in lower case with colons. */
export function macOf(value: unknown): string | undefined {
  return hardwareAddress(given(value) ?? '')
}

/** `hostOf` returns an address without `/BITS`, and without the brackets that Azure puts around IPv6. It checks nothing. */
export function hostOf(value: unknown): string | undefined {
  return given(value)
    ?.replace(/\/\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1')
}

/** `maskOf` returns the `/BITS` of an address, or else its mask: a netmask, a number, or the bits of its network. */
export function maskOf(address: unknown, mask: unknown): string | undefined {
  return given(address)?.split('/')[1] ?? given(mask)?.split('/').at(-1)
}

/** `gatewayOf` returns undefined for the address of all zeros too, by which OpenStack means the card's own link. */
export function gatewayOf(value: unknown): string | undefined {
  const host = hostOf(value)
  return host !== undefined && addressFamily(host) !== 0 && /^[0.:]+$/.test(host) ? undefined : host
}

/** `bondLine` returns the line of `[Bond]` for an option, or undefined if it is invalid. networkd takes only names. */
export function bondLine(option: string, value: unknown): string | undefined {
  const [key, names] = BOND_OPTIONS.get(option) ?? []
  const number = wholeNumber(value)
  if (key === undefined) return undefined
  if (names === undefined) return number === undefined ? undefined : `${key}=${number}ms`
  const name = names.find((one, index) => index === number || one === given(value)?.toLowerCase())
  return name === undefined ? undefined : `${key}=${name}`
}

/** `keyOfTag` returns the SSH key in a tag of Scaleway, which has `_` for each blank. */
export function keyOfTag(tag: string): string | undefined {
  return /^AUTHORIZED_KEY=(.+)$/.exec(tag)?.[1]?.replaceAll('_', ' ')
}
