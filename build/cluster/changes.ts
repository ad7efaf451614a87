import { isDeepStrictEqual } from 'node:util'
import { NO_POLICY, openingText, type Policy } from '#lib/firewall/policy.ts'
import { printable } from '#lib/printable.ts'
import { deployKeyLines } from './deploy-keys.ts'
import { findLogins, type Login, without } from './logins.ts'
import type { Seen } from './survey.ts'
import { contentsOf } from './user-data.ts'

/** `Wanted` is what the folder says about one machine. */
export interface Wanted {
  userData: string
  network: Readonly<Record<string, string>>
  /** Absent: the machine keeps its firewall's policy. */
  policy?: Policy
  /** The text of the file of deploy keys. Absent: the machine keeps its own. */
  deployKeys?: string
}

export interface Change {
  /** One for each thing that changes. They name keys, and never values. */
  lines: string[]
  revoked: Login[]
  /** Nothing but logins, deploy keys and the firewall changes, so that an undo needs no restart. */
  isLoginsOnly: boolean
}

/** `changeOf` compares a machine with the folder. It returns undefined if there is nothing to do. */
export function changeOf(seen: Seen, wanted: Wanted): Change | undefined {
  const network = seen.identity?.network ?? {}
  const firewall = wanted.policy === undefined ? [] : policyLines(seen.policy, wanted.policy)
  const keys = wanted.deployKeys === undefined ? [] : deployKeyLines(seen.deployKeys ?? '', wanted.deployKeys)
  const isSame = seen.userData === wanted.userData && isDeepStrictEqual(network, wanted.network)
  if (isSame && firewall.length + keys.length === 0 && !seen.isUnfinished) return undefined
  const [old, next] = [contentsOf(seen.userData), contentsOf(wanted.userData)]
  const [before, after] = [findLogins(old.logins), findLogins(next.logins)]
  const revoked = without(before, after)
  const differing = (a: ReadonlyMap<string, string>, b: ReadonlyMap<string, string>) =>
    [...new Set([...a.keys(), ...b.keys()])].filter(key => a.get(key) !== b.get(key))
  const others = [
    ...differing(old.keys, next.keys).map(key => `~ ${key}`),
    ...differing(new Map(Object.entries(network)), new Map(Object.entries(wanted.network))).map(
      name => `~ network ${name}`,
    ),
    ...old.lasting.filter(one => !next.lasting.includes(one)).map(one => `  the ${one} stays on the machine`),
    ...(seen.isUnfinished ? ['  the last apply did not end well, and is repeated'] : []),
  ]
  const lines = [
    ...without(after, before).map(({ label }) => `+ login ${label}`),
    ...revoked.map(({ label }) => `- login ${label}`),
    ...keys,
    ...others,
    ...firewall,
  ]
  return {
    lines: lines.length > 0 ? lines.map(printable) : ['~ user-data'],
    revoked,
    isLoginsOnly: others.length === 0,
  }
}

/** `policyLines` compares policies. A machine without the file has the firewall off, and needs no change for that. */
export function policyLines(seen: Seen['policy'] = NO_POLICY, wanted: Policy): string[] {
  const [before, after] = [new Set(seen.open.map(openingText)), new Set(wanted.open.map(openingText))]
  return [
    ...(seen.isDamaged ? ["~ the firewall's policy, which is damaged"] : []),
    ...(seen.closed === wanted.closed ? [] : [wanted.closed ? '+ firewall' : '- firewall']),
    ...[...after.difference(before)].map(entry => `+ open ${entry}`),
    ...[...before.difference(after)].map(entry => `- open ${entry}`),
  ]
}
