// IPv4 addresses, networks and hosts. Each has one spelling, so texts can be compared and given to other programs.

const OCTET = '(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)'
const ADDRESS = new RegExp(`^${OCTET}(?:\\.${OCTET}){3}$`)
const LABEL = /^[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9_])?$/i
const HOST_NAME_LENGTH_MAX = 253
/** "This network", loopback, link-local, and multicast with all above it. */
const RESERVED = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3'].map(spanOf)

/** `Span` is the first and the last address of a network, as numbers. */
export interface Span {
  readonly first: number
  readonly last: number
}

/** `isAddress` accepts four decimal numbers without leading zeros. */
export function isAddress(text: unknown): text is string {
  return typeof text === 'string' && ADDRESS.test(text)
}

/** `isNetwork` accepts `ADDRESS/LENGTH` without host bits. */
export function isNetwork(text: unknown): text is string {
  if (typeof text !== 'string') return false
  const [, address, length] = /^([\d.]+)\/(3[0-2]|[12]?\d)$/.exec(text) ?? []
  return isAddress(address) && numberOf(address) % 2 ** (32 - Number(length)) === 0
}

/** `networkOf` reads a network or a single address, and gives undefined for anything else. */
export function networkOf(text: unknown): string | undefined {
  if (isAddress(text)) return `${text}/32`
  return isNetwork(text) ? text : undefined
}

/** `isUnicast` says whether machines can have all of a valid address or network. */
export function isUnicast(network: string): boolean {
  const span = spanOf(network)
  return !RESERVED.some(reserved => overlap(reserved, span))
}

/** `numberOf` converts a valid address. */
export function numberOf(address: string): number {
  return address.split('.').reduce((sum, octet) => sum * 256 + Number(octet), 0)
}

/** `addressOf` is the inverse of `numberOf`. */
export function addressOf(number: number): string {
  return [24, 16, 8, 0].map(shift => (number >>> shift) & 255).join('.')
}

/** `spanOf` converts a valid network or address. */
export function spanOf(network: string): Span {
  const [address, length = '32'] = network.split('/')
  const first = numberOf(address!)
  return { first, last: first + 2 ** (32 - Number(length)) - 1 }
}

/** `overlap` says whether two spans share an address. */
export function overlap(one: Span, other: Span): boolean {
  return one.first <= other.last && other.first <= one.last
}

/** `contains` says whether a valid network has all of a valid address or network. */
export function contains(network: string, inner: string): boolean {
  const [outside, inside] = [spanOf(network), spanOf(inner)]
  return outside.first <= inside.first && inside.last <= outside.last
}

/** `isHostName` accepts DNS labels with dots between them. */
export function isHostName(text: unknown): text is string {
  if (typeof text !== 'string' || text.length > HOST_NAME_LENGTH_MAX) return false
  return text.split('.').every(label => LABEL.test(label))
}

/** `endpointOf` reads `HOST:PORT`, or `HOST` if there is a default port. It gives undefined for loopback too. */
export function endpointOf(text: unknown, portDefault?: number): string | undefined {
  if (typeof text !== 'string') return undefined
  const [, host, digits] = /^([^:]+)(?::([1-9]\d{0,4}))?$/.exec(text.toLowerCase()) ?? []
  const port = digits === undefined ? portDefault : Number(digits)
  if (!isHostName(host) || port === undefined || port > 65535) return undefined
  if (ADDRESS.test(host)) return isUnicast(host) ? `${host}:${port}` : undefined
  // A resolver reads `127.1` and `0x7f000001` as addresses.
  return /(^|\.)(localhost|\d+|0x[\da-f]*)$/.test(host) ? undefined : `${host}:${port}`
}

/** `splitEndpoint` takes a valid `HOST:PORT` apart. */
export function splitEndpoint(endpoint: string): { host: string; port: number } {
  const [host, port] = endpoint.split(':')
  return { host: host!, port: Number(port) }
}
