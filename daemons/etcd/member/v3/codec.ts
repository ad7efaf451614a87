import { decodeStoreChange, encodeStoreChange } from '../../mvcc/codec.ts'
import { hasPut } from '../../mvcc/requests.ts'
import type { Change } from '../../mvcc/types.ts'
import { ByteReader, sizeOfVarint, writeText, writeVarint } from '../../store/bytes.ts'
import { decodeUserChange, encodeUserChange } from '../../users/codec.ts'
import type { UserChange, Who } from '../../users/types.ts'

/*
 * A change of the v3 store or of its users, as an entry of the log (docs/protocols/etcd.md, "Entries and snapshots"):
 *
 *   0      1        2
 *   kind   version  class  session  sequence  authRevision  user  change
 *
 * The class lets a leader sort entries without decoding them.
 */
const KIND_V3 = 2
const VERSION = 1
const HEADER_BYTES = 3

/** `other` has the changes that need no room in the store: deletes, revocations, compactions, checkpoints and alarms. */
const CLASS = { other: 0, put: 1, grant: 2, users: 3 } as const

export interface V3Command {
  /** Both are 0 for an entry of the leader's own, which is never proposed twice. */
  session: number
  sequence: number
  who: Who
  change: Change | UserChange
}

/** `isV3` tells whether the data of a normal entry is of this kind. */
export function isV3(data: Uint8Array): boolean {
  return data[0] === KIND_V3
}

/** `passesFullDisk` tells whether an entry is taken on a full disk. Users pass too, or nobody could log in to delete. */
export function passesFullDisk(data: Uint8Array): boolean {
  return isV3(data) && data[2] !== CLASS.put && data[2] !== CLASS.grant
}

/** `isGrant` tells whether an entry grants a lease. */
export function isGrant(data: Uint8Array): boolean {
  return isV3(data) && data[2] === CLASS.grant
}

/** `needsRoom` tells whether a change is a grant, or has a put in any branch. */
export function needsRoom(change: Change | UserChange): boolean {
  return change.type === 'put' || change.type === 'grant' || (change.type === 'txn' && hasPut(change))
}

/** `encodeV3Command` returns the data of an entry, which shares no memory with the change. */
export function encodeV3Command(
  session: number,
  sequence: number,
  who: Who,
  change: Change | UserChange,
): Buffer {
  const { user, authRevision } = who
  const userBytes = user === '' ? 0 : Buffer.byteLength(user)
  const numberBytes = sizeOfVarint(session) + sizeOfVarint(sequence) + sizeOfVarint(authRevision)
  const headBytes = HEADER_BYTES + numberBytes + sizeOfVarint(userBytes) + userBytes
  const bytes =
    change.type === 'users'
      ? Buffer.concat([Buffer.alloc(headBytes), encodeUserChange(change)])
      : encodeStoreChange(change, headBytes)
  bytes[0] = KIND_V3
  bytes[1] = VERSION
  bytes[2] = classOf(change)
  let at = writeVarint(bytes, session, HEADER_BYTES)
  at = writeVarint(bytes, sequence, at)
  at = writeVarint(bytes, authRevision, at)
  if (userBytes === 0) bytes[at] = 0
  else writeText(bytes, user, userBytes, at)
  return bytes
}

/**
 * `decodeV3Command` reads an entry. Its values share the memory of `bytes`.
 *
 * @throws UserError for bytes that are damaged, or written by a newer version
 */
export function decodeV3Command(bytes: Uint8Array): V3Command {
  const reader: ByteReader = new ByteReader(bytes, 'an entry of the log')
  if (reader.byte() !== KIND_V3) reader.fail('is not of v3')
  const version = reader.byte()
  if (version !== VERSION) reader.fail(`has format ${version}, which this version does not know`)
  const claimed = reader.byte()
  const session = reader.varint()
  const sequence = reader.varint()
  const authRevision = reader.varint()
  const who = { user: reader.text(), authRevision }
  const at = bytes.length - reader.left
  const change = claimed === CLASS.users ? decodeUserChange(bytes.subarray(at)) : decodeStoreChange(bytes, at)
  if (claimed !== classOf(change)) reader.fail(`has class ${claimed}, which does not fit its change`)
  return { session, sequence, who, change }
}

function classOf(change: Change | UserChange): number {
  if (change.type === 'users' || change.type === 'grant') return CLASS[change.type]
  return needsRoom(change) ? CLASS.put : CLASS.other
}
