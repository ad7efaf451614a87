const OCTET = '(25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)'
const ADDRESS = new RegExp(`^${OCTET}(\\.${OCTET}){3}$`)
/** Private networks, those of carriers' NATs, the loopback, link-local addresses, and multicast. */
const UNREACHABLE =
  /^(0|10|127|22[4-9]|2[3-5]\d|192\.168|169\.254|172\.(1[6-9]|2\d|3[01])|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\./

/** `isAddress` tells whether a value can stand in an A record. */
export function isAddress(value: unknown): value is string {
  return typeof value === 'string' && ADDRESS.test(value)
}

/** `isPublicAddress` tells whether the internet can reach an IPv4 address. */
export function isPublicAddress(text: string): boolean {
  return isAddress(text) && !UNREACHABLE.test(text)
}
