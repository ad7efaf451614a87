// These checks hold the members of users and roles to their types. As in the original, null counts as absent.

import { isObject } from '#lib/object.ts'

/** `isTexts` tells whether a value is a list of strings. */
export function isTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(item => typeof item === 'string')
}

/** `isUserRequest` tells whether a value has the types of the body of `PUT /v2/auth/users/NAME`. */
export function isUserRequest(value: unknown): boolean {
  if (!isObject(value)) return false
  const { password, roles, grant, revoke } = value
  return typeof (password ?? '') === 'string' && [roles, grant, revoke].every(list => isTexts(list ?? []))
}

/** `isRoleRequest` tells whether a value has the types of the body of `PUT /v2/auth/roles/NAME`. */
export function isRoleRequest(value: unknown): boolean {
  return (
    isObject(value) && [value.permissions, value.grant, value.revoke].every(one => isPermissions(one ?? {}))
  )
}

function isPermissions(value: unknown): boolean {
  if (!isObject(value)) return false
  const kv = value.kv ?? {}
  return isObject(kv) && isTexts(kv.read ?? []) && isTexts(kv.write ?? [])
}
