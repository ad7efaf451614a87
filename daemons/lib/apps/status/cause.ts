// The codes of the reasons why a service lacks instances.

import type { AppBody, ServiceBody } from '../shapes.ts'

/**
 * `causeOf` returns a service's `cause`. An appd of an older release sends none. Its wording can no longer change, so
 * it is read instead, for the two things that decisions need.
 */
export function causeOf({ home }: AppBody, { cause, why }: ServiceBody): NonNullable<ServiceBody['cause']> {
  if (cause !== undefined) return cause
  if (home?.isUp === false && why.startsWith(`waits for ${home.name},`)) return { kind: 'home', text: why }
  return { kind: 'other', text: /^(unhealthy|failed|restarts|starts) on [^:]*/.exec(why)?.[0] ?? why }
}
