import { type AuthRoleGetResponse, AuthRoleGetResponseSchema } from '#lib/etcd/v3/generated/auth_pb.js'
import { type Permission, Permission_Type } from '#lib/etcd/v3/generated/permission_pb.js'
import { type Bytes, prefixRange, ZERO } from '#lib/etcd/v3/keys.ts'
import { field, headerFields, joined, messageView, type View } from './view.ts'

/** `roleView` shows what a role may read and write. */
export function roleView(name: string, response: AuthRoleGetResponse): View {
  const without = (other: Permission_Type): Bytes[] =>
    response.perm.filter(({ permType }) => permType !== other).map(permissionLine)
  return messageView(AuthRoleGetResponseSchema, response, {
    simple: () => [
      `Role ${name}`,
      'KV Read:',
      ...without(Permission_Type.WRITE),
      'KV Write:',
      ...without(Permission_Type.READ),
    ],
    fields: () => [
      ...headerFields(response),
      ...response.perm.flatMap(({ permType, key, rangeEnd }) => [
        `"PermType" :  ${Permission_Type[permType]}`,
        field('Key', key),
        field('RangeEnd', rangeEnd),
      ]),
    ],
  })
}

/** `revokedLine` words a revocation. `key` is the key as it was typed. */
export function revokedLine(role: string, key: string, rangeEnd: Uint8Array): Bytes {
  const what = rangeEnd.length === 0 ? `key ${key}` : joined('range ', rangeText(key, rangeEnd))
  return joined('Permission of ', what, ` is revoked from role ${role}`)
}

function permissionLine({ key, rangeEnd }: Permission): Bytes {
  if (rangeEnd.length === 0) return joined('\t', key)
  const isPrefix = key.length > 0 && Buffer.compare(prefixRange(key).rangeEnd, rangeEnd) === 0
  return joined('\t', rangeText(key, rangeEnd), isPrefix ? joined(' (prefix ', key, ')') : '')
}

function rangeText(key: Bytes, end: Uint8Array): Uint8Array {
  return Buffer.compare(end, ZERO) === 0
    ? joined('[', key, ', <open ended>')
    : joined('[', key, ', ', end, ')')
}
