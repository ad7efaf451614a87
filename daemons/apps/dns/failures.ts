// The pauses after a provider's errors: docs/protocols/apps-ingress.md, "DNS".

import type { ProviderError } from '#lib/dns/provider.ts'
import type { DnsBody } from '#lib/dns/shapes.ts'
import type { Failure, State } from './records.ts'

/** The scope of a failure after which nothing is asked. */
export const EVERYTHING = ''
const FIRST_PAUSE_MINUTES = 1 / 6
const PAUSE_MINUTES_MAX = 5
const TROUBLE_MINUTES = 10
/** No provider asks for more, so a later time came from a wrong clock. */
const RETRY_MS_MAX = 3_600_000

/** `scopeOf` says what must wait after an error. One name or zone that is refused does not hold up the others. */
export function scopeOf({ kind }: ProviderError, own: string): string {
  return kind === 'down' || kind === 'limited' ? EVERYTHING : own
}

/** `afterRound` enters a round's errors. An earlier failure is over unless it `waits`, and so has not been tried. */
export function afterRound(
  old: State['failures'],
  errors: ReadonlyMap<string, ProviderError>,
  waits: (scope: string) => boolean,
  time: { now: number; minuteMs: number },
): State['failures'] {
  // One outage may show in a name first, and then in its zone. It has lasted since the first.
  const since = Math.min(time.now, ...Object.values(old).map(one => one.since))
  return Object.fromEntries([
    ...Object.entries(old).filter(([scope]) => waits(scope)),
    ...[...errors].map(([scope, error]) => [
      scope,
      afterFailure(old[scope] ?? { count: 0, since }, error, time),
    ]),
  ])
}

/** The pause doubles, unless the provider asks for a longer one. */
function afterFailure(
  { count, since }: Pick<Failure, 'count' | 'since'>,
  { message, retryMs = 0 }: Pick<ProviderError, 'message' | 'retryMs'>,
  { now, minuteMs }: { now: number; minuteMs: number },
): Failure {
  const pauseMs = Math.min(FIRST_PAUSE_MINUTES * 2 ** count, PAUSE_MINUTES_MAX) * minuteMs
  return { why: message, since, count: count + 1, retryAt: now + Math.round(Math.max(pauseMs, retryMs)) }
}

/** `isPaused` tells whether it is too early for the next try. */
export function isPaused(failure: Failure | undefined, now: number): boolean {
  return failure !== undefined && now < failure.retryAt && failure.retryAt - now <= RETRY_MS_MAX
}

/** `failureOf` sums the failures up by the oldest. */
export function failureOf({ failures }: State, now: number, minuteMs: number): DnsBody['failure'] {
  const [first, ...others] = Object.entries(failures).sort(([, a], [, b]) => a.since - b.since)
  if (first === undefined) return undefined
  const [scope, { why, since, retryAt }] = first
  const where =
    scope === EVERYTHING ? '' : `${scope}${others.length > 0 ? ` and ${others.length} more` : ''}: `
  return { why: where + why, since, retryAt, isLasting: now - since >= TROUBLE_MINUTES * minuteMs }
}
