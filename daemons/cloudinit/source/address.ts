/**
 * Parsers for addresses in configurations. `node:net` has some too, but it does I/O, so pure files cannot import it.
 */
const OCTET = '(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)'
const IPV4 = new RegExp(`^${OCTET}(?:\\.${OCTET}){3}$`)
const MAC = /^[0-9a-f]{2}([:-][0-9a-f]{2}){5}$/i
const IPV6_GROUPS = 8

/** 4 or 6, or 0 for an invalid address. IPv6 may end in an IPv4 address, and has no zone. */
export function addressFamily(text: string): 0 | 4 | 6 {
  if (IPV4.test(text)) return 4
  return isIpv6(text) ? 6 : 0
}

function isIpv6(text: string): boolean {
  if (!/^[0-9a-f:.]{2,45}$/i.test(text)) return false
  const halves = text.split('::')
  if (halves.length > 2) return false
  const groups = halves.flatMap(half => (half === '' ? [] : half.split(':')))
  const last = groups.at(-1) ?? ''
  const isMixed = last.includes('.')
  if (isMixed && (!IPV4.test(last) || text.endsWith('::'))) return false
  const hex = isMixed ? groups.slice(0, -1) : groups
  if (!hex.every(group => /^[0-9a-f]{1,4}$/i.test(group))) return false
  const count = hex.length + (isMixed ? 2 : 0)
  return halves.length === 2 ? count < IPV6_GROUPS : count === IPV6_GROUPS
}

/** The bits of `ADDRESS/BITS`, or undefined when it is not that. */
export function prefixBits(text: string): number | undefined {
  const [address = '', bits = '', ...more] = text.split('/')
  const family = addressFamily(address)
  if (family === 0 || more.length > 0 || !/^\d{1,3}$/.test(bits)) return undefined
  return Number(bits) <= (family === 4 ? 32 : 128) ? Number(bits) : undefined
}

/** The bits of a netmask, written as an address of IPv4 or as their number; undefined when it is not a netmask. */
export function netmaskBits(text: string, family: 4 | 6): number | undefined {
  if (/^\d{1,3}$/.test(text)) return Number(text) <= (family === 4 ? 32 : 128) ? Number(text) : undefined
  if (family === 6 || !IPV4.test(text)) return undefined
  const bits = text
    .split('.')
    .map(octet => Number(octet).toString(2).padStart(8, '0'))
    .join('')
  return /^1*0*$/.test(bits) ? bits.indexOf('0') + (bits.includes('0') ? 0 : 33) : undefined
}

/** Like `netmaskBits`, and IPv6 may have a netmask as well, such as `ffff:ffff:ffff:ffff::`. */
export function maskBits(text: string, family: 4 | 6): number | undefined {
  if (family === 4 || addressFamily(text) !== 6) return netmaskBits(text, family)
  const bits = bitsOf(text)
  return /^1*0*$/.test(bits) ? bits.lastIndexOf('1') + 1 : undefined
}

/** `isInNetwork` tells whether an address lies in the network of `ADDRESS/BITS`. */
export function isInNetwork(address: string, prefix: string): boolean {
  const [host = '', bits] = prefix.split('/')
  const family = addressFamily(address)
  if (family === 0 || family !== addressFamily(host)) return false
  return bitsOf(address).startsWith(bitsOf(host).slice(0, Number(bits)))
}

/** The binary digits of a valid address. */
function bitsOf(address: string): string {
  const digits = (part: string): string =>
    part.includes('.')
      ? part
          .split('.')
          .map(octet => Number(octet).toString(2).padStart(8, '0'))
          .join('')
      : Number.parseInt(part, 16).toString(2).padStart(16, '0')
  const [head = '', tail] = address
    .split('::')
    .map(half => half.split(':').filter(Boolean).map(digits).join(''))
  return tail === undefined ? head : head + tail.padStart(128 - head.length, '0')
}

/** A hardware address in lower case with colons, or undefined when it is invalid. */
export function hardwareAddress(text: string): string | undefined {
  return MAC.test(text) ? text.toLowerCase().replaceAll('-', ':') : undefined
}
