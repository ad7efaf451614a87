/*
 * The value of /_orlop/images: docs/protocols/apps.md, "Updates of images". Times are in milliseconds since 1970, and
 * digests are cut by `shortHash`.
 */

const FORMAT = 1

export interface Checks {
  /** By `normalName`. */
  images: Record<string, Check>
  registries: Record<string, Registry>
  /** A leader is about to begin an update of this app. */
  turn?: { app: string; at: number }
  /** The condition of the whole cluster that the last due update waited for, such as `the reboot window`. */
  waitsFor?: string
  /** When the weekly message was last due. */
  reportedAt?: number
}

export interface Check {
  /** It is written before the request, so that no other leader repeats that. */
  askedAt: number
  answeredAt?: number
  /** The digests that the tag has had, each with the time when the cluster first saw it. The last is today's. */
  seen: Sighting[]
  failure?: Failure
  pullFailure?: Failure
  verdicts?: Verdict[]
}

export interface Sighting {
  digest: string
  at: number
}

/** All tries from `since` to `at` have failed. */
export interface Failure {
  since: number
  at: number
  why: string
  /** The last one got 429. */
  isLimited?: boolean
}

/** `Verdict` is what a pull has shown about a digest. It holds while the app runs the digest `running`. */
export interface Verdict {
  app: string
  running: string
  digest: string
  /** Why it is only reported. Absent if the app's architecture has the same image as before. */
  why?: string
}

export interface Registry {
  /** The last requests. */
  askedAt: number[]
  /** When it last answered 429. */
  limitedAt?: number
}

/** The digest of a `Sighting` while the registry lacks the tag. */
export const GONE = ''

export const NO_CHECKS: Checks = { images: {}, registries: {} }

/** `encodeChecks` returns the key's value. */
export function encodeChecks(checks: Checks): string {
  return JSON.stringify({ format: FORMAT, ...checks })
}

/**
 * `decodeChecks` starts over after a value that is damaged or of a newer release, which only makes images wait again.
 * With `latest`, it takes later times back to that: a clock that was ahead must not end the asking for years.
 */
export function decodeChecks(text: string, latest = Number.POSITIVE_INFINITY): Checks {
  try {
    const { format, ...checks } = JSON.parse(text) as Checks & { format: unknown }
    const [images, registries] = [Object.values(checks.images), Object.values(checks.registries)]
    const seen = images.flatMap(check => [...check.seen])
    const failures = images.flatMap(({ failure, pullFailure }) => [failure ?? [], pullFailure ?? []].flat())
    const verdicts = images.flatMap(({ verdicts = [] }) => [...verdicts])
    const numbers = [
      checks.reportedAt ?? 0,
      checks.turn?.at ?? 0,
      ...images.flatMap(({ askedAt, answeredAt = 0 }) => [askedAt, answeredAt]),
      ...seen.map(({ at }) => at),
      ...failures.flatMap(({ since, at }) => [since, at]),
      ...registries.flatMap(({ askedAt, limitedAt = 0 }) => [...askedAt, limitedAt]),
    ]
    const texts = [
      checks.waitsFor ?? '',
      ...seen.map(({ digest }) => digest),
      ...failures.map(({ why }) => why),
      ...verdicts.flatMap(({ app, running, digest, why = '' }) => [app, running, digest, why]),
    ]
    const isValid = numbers.every(Number.isFinite) && texts.every(one => typeof one === 'string')
    if (format !== FORMAT || !isValid) return NO_CHECKS
    if (numbers.every(at => at <= latest)) return checks
    return JSON.parse(JSON.stringify(checks), (_, value) =>
      typeof value === 'number' ? Math.min(value, latest) : value,
    )
  } catch {
    return NO_CHECKS
  }
}
