import { isObject } from '#lib/object.ts'
import { Fields } from '../release/fields.ts'
import type { Policy } from './api.ts'
import { POLICY_KEYS, readPolicy } from './policy.ts'
import { DEFAULT_POLICY } from './rollout/model.ts'

/**
 * Changes the rules that `patch` names, and keeps the others. An object changes only the fields that it has, a list
 * replaces the list, and null restores the default.
 *
 * @throws UserError that names the field
 */
export function patchPolicy(policy: Policy, patch: object): Policy {
  new Fields(patch, 'the policy').only(POLICY_KEYS)
  const rules = new Map<string, unknown>(Object.entries(policy))
  for (const [key, value] of Object.entries(patch)) {
    const before = rules.get(key)
    const merged = isObject(before) && isObject(value) ? { ...before, ...value } : value
    const rule = merged ?? DEFAULT_POLICY[key as keyof Policy]
    if (rule === undefined) rules.delete(key)
    else rules.set(key, rule)
  }
  return readPolicy(Object.fromEntries(rules))
}
