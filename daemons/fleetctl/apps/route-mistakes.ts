// Mistakes in x-routes that Compose's JSON hides, and that would leave a host open or behind a weak password.

import { fieldsOf } from '#lib/object.ts'

const UNSET = /^The "(\w+)" variable is not set/
/** Compose drops a service's `x-` keys. Another key of that name has no `from`. */
const NESTED = /^( +)x-routes:[^\n]*(?:\n[^\n]*)?\bfrom:/gm

/** `nestedRoutesLine` returns the line of a Compose file at which x-routes stands below the top level. */
export function nestedRoutesLine(text: string): number | undefined {
  const top = /^( *)services:/m.exec(text)?.[1] ?? ''
  const found = text.matchAll(NESTED).find(([, indent]) => indent!.length > top.length)
  return found && text.slice(0, found.index).split('\n').length
}

/** `unsetBesidePasswords` returns the variables of which Compose has warned, if x-routes has passwords. */
export function unsetBesidePasswords(compose: unknown, warnings: readonly string[]): string[] {
  const entries = fieldsOf(compose)['x-routes']
  const logins = [entries].flat().flatMap(entry => fieldsOf(entry).users ?? [])
  // An empty password is refused by the plan, with its entry.
  if (logins.length === 0 || logins.some(login => !/:.*\S/s.test(`${login}`))) return []
  return warnings.flatMap(line => UNSET.exec(line)?.[1] ?? [])
}

/**
 * `mayShortenPassword` tells whether one of these variables may be a part of a password, as `$Xq` is of `k$Xq`. A
 * variable that the file does not name stands within a value of `.env`, and Compose does not say in which.
 *
 * @param written the file in YAML, with its variables not replaced
 */
export function mayShortenPassword(unset: readonly string[], written: string): boolean {
  const routes = /^x-routes:.*(?:\n[ -].*)*/m.exec(written)?.[0] ?? ''
  return unset.some(name => {
    const use = new RegExp(`\\$\\{?${name}\\b`)
    return use.test(routes) || !use.test(written)
  })
}
