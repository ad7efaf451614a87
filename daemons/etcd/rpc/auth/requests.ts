import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Permission as PermissionMessage } from '#lib/etcd/v3/generated/permission_pb.js'
import { CODE, Status } from '#lib/grpc/status.ts'
import { PASSWORD_BYTES_MAX, readHash } from '../../auth/bcrypt.ts'
import type { KeyRange } from '../../mvcc/types.ts'
import { LOCKED } from '../../users/state.ts'
import type { Permission } from '../../users/types.ts'
import { bytesOf, keyOf } from '../requests.ts'

/** In the order of authpb.Permission.Type. */
const ACCESSES = ['read', 'write', 'readwrite'] as const
/** Passwords are checked one at a time, so a hash of a higher cost would hold up all logins for many seconds. */
const GIVEN_COST_MAX = 17

const PASSWORD_TOO_LONG = new Status(
  CODE.unknown,
  `bcrypt: password length exceeds ${PASSWORD_BYTES_MAX} bytes`,
)
const INVALID_HASH = new Status(
  CODE.invalidArgument,
  `etcdserver: hashedPassword must be a bcrypt hash of cost ${GIVEN_COST_MAX} or less, in base64`,
)

/** A `NewPassword` is a hash that can be stored, or a text that must be hashed first. */
export type NewPassword = { hash: string } | { plain: string }

interface PasswordFields {
  password: string
  hashedPassword: string
}

/** `passwordOfNewUser` reads a UserAdd request. As in the original, the empty password is a password. */
export function passwordOfNewUser(request: PasswordFields, hasNone: boolean): NewPassword | Status {
  return hasNone ? { hash: '' } : (givenPassword(request) ?? { plain: '' })
}

/** `changedPassword` reads a UserChangePassword request. As in the original, an empty one locks the user out. */
export function changedPassword(request: PasswordFields): NewPassword | Status {
  return givenPassword(request) ?? { hash: LOCKED }
}

function givenPassword({ password, hashedPassword }: PasswordFields): NewPassword | Status | undefined {
  if (password !== '')
    return Buffer.byteLength(password) > PASSWORD_BYTES_MAX ? PASSWORD_TOO_LONG : { plain: password }
  if (hashedPassword === '') return undefined
  const hash = Buffer.from(hashedPassword, 'base64').toString('latin1')
  const cost = readHash(hash)?.cost
  return cost === undefined || cost > GIVEN_COST_MAX ? INVALID_HASH : { hash }
}

/** `readRange` turns the bytes of a request into keys. */
export function readRange({ key, rangeEnd }: { key: Uint8Array; rangeEnd: Uint8Array }): KeyRange {
  return { key: keyOf(key), rangeEnd: keyOf(rangeEnd) }
}

/** `readPermission` reads the permission of a request. */
export function readPermission(message: PermissionMessage | undefined): Permission | Status {
  if (message === undefined) return ERRORS.permissionNotGiven
  const access = ACCESSES[message.permType]
  return access === undefined ? ERRORS.invalidAuthManagement : { access, ...readRange(message) }
}

/** `writePermission` gives a permission the form of a response. */
export function writePermission({ access, key, rangeEnd }: Permission) {
  return {
    permType: ACCESSES.indexOf(access),
    key: bytesOf(key),
    rangeEnd: bytesOf(rangeEnd),
  }
}
