// The roster's format: docs/protocols/mesh.md, "The roster". What these decoders accept may reach `wg`, `ip` and `nft`.

import { hash } from 'node:crypto'
import { endpointOf, isAddress, isHostName, isNetwork, isUnicast } from './address.ts'
import {
  check,
  compareText,
  countOf,
  flagOf,
  invalid,
  isSame,
  listOf,
  objectOf,
  textOf,
  withUnknown,
} from './fields.ts'
import type { Mark, Member, Roster } from './types.ts'

/** The door and `meshctl guest` add no member beyond this. */
export const MEMBERS_MAX = 500
/** Members that were added at the same time in different places can make a roster longer than MEMBERS_MAX. */
export const RECORDS_MAX = 2 * MEMBERS_MAX
export const ALLOWED_MAX = 256
/** Each list of marks forgets its oldest beyond this. */
export const MARKS_MAX = 1000
/** With RECORDS_MAX, this keeps every roster below the size of an answer. */
const RECORD_BYTES_MAX = 1500

/** 32 bytes leave four bits for the last digit. Another digit there would be a second spelling of the same key. */
const KEY = /^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/
/** `wg` takes the key of zeros for none. */
const NO_KEY = `${'A'.repeat(43)}=`
const HEX_32_BYTES = /^[0-9a-f]{64}$/
const MACHINE_ID = /^[\w-]{0,64}$/

/** `isKey` accepts a public key of WireGuard. */
export function isKey(text: unknown): text is string {
  return typeof text === 'string' && KEY.test(text) && text !== NO_KEY
}

/** `isMemberAddress` accepts an address that a member can have. */
export function isMemberAddress(text: unknown): text is string {
  return isAddress(text) && isUnicast(text)
}

/** `isBlock` accepts a network that containers can have. */
export function isBlock(text: unknown): text is string {
  return isNetwork(text) && /\/([89]|[12]\d|30)$/.test(text) && isUnicast(text)
}

/** `digestOf` is SHA-256 in hex. */
export function digestOf(text: string): string {
  return hash('sha256', text)
}

/** `firstRoster` is the roster of a machine that has met nobody. */
export function firstRoster(secret: string, own: Member): Roster {
  return {
    format: 1,
    epoch: 0,
    tag: '',
    secret,
    closed: false,
    allowed: { serial: 0, list: [] },
    members: [own],
    removed: [],
    banned: [],
    retired: [],
  }
}

/** `decodeAddresses` reads the one or two addresses of a member. */
export function decodeAddresses(value: unknown, path: string): string[] {
  const addresses = listOf(value, path, 2, decodeAddress)
  if (addresses.length === 0 || addresses[0] === addresses[1])
    throw invalid(path, 'one address, or two that differ')
  return addresses
}

/** `decodeMember` checks a record, and puts its fields in order. It throws a UserError. */
export function decodeMember(value: unknown, path: string): Member {
  const fields = objectOf(value, path)
  const { endpoint, block } = fields
  if (endpoint !== null && (typeof endpoint !== 'string' || endpointOf(endpoint) !== endpoint))
    throw invalid(`${path}.endpoint`, 'HOST:PORT or null')
  const known = {
    key: decodeKey(fields.key, `${path}.key`),
    serial: countOf(fields.serial, `${path}.serial`),
    addresses: decodeAddresses(fields.addresses, `${path}.addresses`),
    name: check(fields.name, `${path}.name`, isHostName, 'a host name'),
    machine: textOf(fields.machine, `${path}.machine`, MACHINE_ID, 'a machine ID'),
    endpoint,
    // Only a block's syntax is checked: flannel's range is in etcd, and an odd block must not stop a removal from
    // spreading.
    block:
      block === null ? null : check(block, `${path}.block`, isBlock, 'a network from /8 to /30, or null'),
    guest: flagOf(fields.guest, `${path}.guest`),
  }
  const member = withUnknown(known, fields)
  if (member !== known && Buffer.byteLength(JSON.stringify(member)) > RECORD_BYTES_MAX)
    throw invalid(path, `at most ${RECORD_BYTES_MAX} bytes`)
  return member
}

/**
 * `decodeRoster` checks a roster, and puts its fields and lists in order. It throws a UserError.
 *
 * @param checked a valid roster; records that it has too are taken from it
 */
export function decodeRoster(value: unknown, path: string, checked?: Roster): Roster {
  const fields = objectOf(value, path)
  if (fields.format !== 1) throw invalid(`${path}.format`, '1')
  const allowed = objectOf(fields.allowed, `${path}.allowed`)
  const networks = listOf(allowed.list, `${path}.allowed.list`, ALLOWED_MAX, (item, at) =>
    check(item, at, isNetwork, 'a network'),
  )
  const records = new Map<unknown, Member>(checked?.members.map(member => [member.key, member]))
  const members = listOf(fields.members, `${path}.members`, RECORDS_MAX, (item, at) => {
    const record = records.get(objectOf(item, at).key)
    return record !== undefined && isSame(record, item) ? record : decodeMember(item, at)
  })
  refuseRepeats(members, `${path}.members`, member => member.addresses[0]!)
  const known: Roster = {
    format: 1,
    epoch: countOf(fields.epoch, `${path}.epoch`),
    tag: textOf(fields.tag, `${path}.tag`, /^[0-9a-f]{0,64}$/, 'hex digits'),
    secret: decodeHex(fields.secret, `${path}.secret`),
    closed: flagOf(fields.closed, `${path}.closed`),
    allowed: {
      serial: countOf(allowed.serial, `${path}.allowed.serial`),
      list: sorted(networks, `${path}.allowed.list`, network => network),
    },
    members: sorted(members, `${path}.members`, member => member.key),
    removed: decodeMarks(fields.removed, `${path}.removed`, (item, at) => ({
      ...decodeMark(item, at, decodeKey),
      address: decodeAddress(objectOf(item, at).address, `${at}.address`),
    })),
    banned: decodeMarks(fields.banned, `${path}.banned`, (item, at) => decodeMark(item, at, decodeKey)),
    retired: decodeMarks(fields.retired, `${path}.retired`, (item, at) => decodeMark(item, at, decodeHex)),
  }
  return withUnknown(known, fields)
}

/** `decodeKey` reads a public key. */
export function decodeKey(value: unknown, path: string): string {
  return check(value, path, isKey, 'a public key')
}

function decodeAddress(value: unknown, path: string): string {
  return check(value, path, isMemberAddress, 'an IPv4 address, and not loopback, link-local or multicast')
}

function decodeHex(value: unknown, path: string): string {
  return textOf(value, path, HEX_32_BYTES, '64 hex digits')
}

function decodeMark(value: unknown, path: string, decodeId: (value: unknown, path: string) => string): Mark {
  const { id, serial } = objectOf(value, path)
  return { id: decodeId(id, `${path}.id`), serial: countOf(serial, `${path}.serial`) }
}

function decodeMarks<T extends Mark>(
  value: unknown,
  path: string,
  read: (item: unknown, path: string) => T,
): T[] {
  return sorted(listOf(value, path, MARKS_MAX, read), path, mark => mark.id)
}

function sorted<T>(items: T[], path: string, idOf: (item: T) => string): T[] {
  refuseRepeats(items, path, idOf)
  return items.sort((one, other) => compareText(idOf(one), idOf(other)))
}

function refuseRepeats<T>(items: readonly T[], path: string, idOf: (item: T) => string): void {
  if (new Set(items.map(idOf)).size < items.length) throw invalid(path, 'without repeats')
}
