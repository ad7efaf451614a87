// When a registry is asked for a tag, and what is kept of its answer: docs/protocols/apps.md, "Updates of images".

import { registryOf } from '../images/reference.ts'
import { shortHash } from '../rollout/tried.ts'
import { type Check, type Checks, type Failure, GONE, type Sighting, type Verdict } from './checks.ts'
import type { Use } from './uses.ts'

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS
export const WEEK_MS = 7 * DAY_MS
/** Docker Hub allows an address 100 pulls in six hours. This takes 30, and leaves the rest to deploys. */
const ASKS_PER_HOUR_MAX = 5
/** A request leaves a little after the time that is written for it. */
const ASKS_SPAN_MS = HOUR_MS + 60_000
const LIMITED_MS = 6 * HOUR_MS
/** These three keep the value below etcd's limit. Sightings outlast the longest cooldown, at one a day. */
const IMAGES_MAX = 500
const SIGHTINGS_MAX = 32
const WHY_LENGTH_MAX = 250
/** The record of a name that no app has stays this long, since etcd may only have lost the app for a while. */
const UNUSED_MS_MAX = 30 * DAY_MS

/** `Failed` is a request or a pull without a result. `isLimited` means that the registry has answered 429. */
export interface Failed {
  why: string
  isLimited: boolean
  /** The registry lacks the tag. */
  isGone: boolean
}

/** `nextAsk` returns the name that is to be asked for now. All apps with that name share the answer. */
export function nextAsk(checks: Checks, uses: readonly Use[], now: number): string | undefined {
  const hasRoom = Object.keys(checks.images).length < IMAGES_MAX
  const due = uses.flatMap(use => {
    const check = checks.images[use.name]
    const at = askAt(use, check)
    if (at > now || (check === undefined && !hasRoom) || !mayAsk(checks, use.name, now)) return []
    // Marked images go first, but cannot keep the others waiting for more than a week.
    return { name: use.name, rank: at + (use.mark === undefined ? WEEK_MS : 0) }
  })
  return due.sort((a, b) => a.rank - b.rank)[0]?.name
}

function askAt({ mark, pulledAt }: Use, check: Check | undefined): number {
  // A marked image is asked for at once, so that a missing login shows while its owner still looks.
  if (check === undefined) return mark === undefined ? pulledAt + WEEK_MS : 0
  const { askedAt, answeredAt = 0, failure } = check
  // A 429 says nothing about this name, so it is asked for again when the registry's pause is over.
  if (failure?.isLimited && failure.at >= askedAt) return askedAt
  // A request that has failed, or whose leader has died, is repeated after a day.
  return askedAt + (mark === undefined && answeredAt >= askedAt ? WEEK_MS : DAY_MS)
}

function mayAsk(checks: Checks, name: string, now: number): boolean {
  const { askedAt = [] } = checks.registries[registryOf(name)] ?? {}
  const recent = askedAt.filter(at => now - at < ASKS_SPAN_MS)
  return recent.length < ASKS_PER_HOUR_MAX && now >= pausedUntil(checks, name)
}

/** `pausedUntil` returns the time before which an image's registry gets no request and no pull, after a 429. */
export function pausedUntil({ registries }: Checks, name: string): number {
  const limitedAt = registries[registryOf(name)]?.limitedAt
  return limitedAt === undefined ? 0 : limitedAt + LIMITED_MS
}

/** `withAsk` records a request before it is made. */
export function withAsk(checks: Checks, name: string, now: number): Checks {
  const { askedAt = [] } = checks.registries[registryOf(name)] ?? {}
  const registry = { askedAt: [...askedAt, now].slice(-ASKS_PER_HOUR_MAX) }
  const registries = { ...checks.registries, [registryOf(name)]: registry }
  return withCheck({ ...checks, registries }, name, check => ({ ...check, askedAt: now }))
}

/** `withDigest` records what a tag stands for, as a request or a pull has told. */
export function withDigest(checks: Checks, name: string, fullDigest: string, now: number): Checks {
  const digest = shortHash(fullDigest)
  return withCheck(checks, name, ({ failure: _, ...check }) => ({
    ...check,
    answeredAt: now,
    seen: seenWith(check, digest, now),
  }))
}

/** `withFailure` records a request or a pull that has failed. */
export function withFailure(
  checks: Checks,
  name: string,
  kind: 'ask' | 'pull',
  { why, isLimited, isGone }: Failed,
  now: number,
): Checks {
  // A tag that is gone has no newer image to pull. The daily request finds out when it is back.
  const field = kind === 'ask' || isGone ? 'failure' : 'pullFailure'
  const registry = { askedAt: [], ...checks.registries[registryOf(name)], limitedAt: now }
  const registries = { ...checks.registries, ...(isLimited && { [registryOf(name)]: registry }) }
  return withCheck({ ...checks, registries }, name, check => {
    const failure: Failure = { since: check[field]?.since ?? now, at: now, why: why.slice(0, WHY_LENGTH_MAX) }
    const seen = isGone ? seenWith(check, GONE, now) : check.seen
    return { ...check, seen, [field]: { ...failure, ...(isLimited && { isLimited }) } }
  })
}

/** `withPull` records a pull that has worked, and its verdict if it leads to no update. */
export function withPull(checks: Checks, name: string, verdict: Verdict | undefined): Checks {
  return withCheck(checks, name, ({ pullFailure: _, ...check }) => {
    if (verdict === undefined) return check
    const others = (check.verdicts ?? []).filter(({ app }) => app !== verdict.app)
    const why = verdict.why && { why: verdict.why.slice(0, WHY_LENGTH_MAX) }
    return { ...check, verdicts: [...others, { ...verdict, ...why }] }
  })
}

/** `withoutUnused` forgets the names that no app has had for a long time, or at once if room is short. */
export function withoutUnused(checks: Checks, uses: readonly Use[], now: number): Checks {
  const byName = Map.groupBy(uses, ({ name }) => name)
  const all = Object.entries(checks.images)
  const keepMs = all.length < IMAGES_MAX ? UNUSED_MS_MAX : 0
  const images = all.flatMap(([name, { verdicts = [], ...check }]): [string, Check][] => {
    const users = byName.get(name)
    if (users === undefined) return now - check.askedAt < keepMs ? [[name, checks.images[name]!]] : []
    const kept = verdicts.filter(({ app }) => users.some(use => use.app.name === app))
    return [[name, { ...check, ...(kept.length > 0 && { verdicts: kept }) }]]
  })
  const registries = Object.entries(checks.registries).filter(
    ([, { askedAt, limitedAt = 0 }]) => now - Math.max(limitedAt, ...askedAt) < UNUSED_MS_MAX,
  )
  return { ...checks, images: Object.fromEntries(images), registries: Object.fromEntries(registries) }
}

function seenWith({ seen }: Check, digest: string, at: number): Sighting[] {
  return seen.at(-1)?.digest === digest ? seen : [...seen, { digest, at }].slice(-SIGHTINGS_MAX)
}

function withCheck(checks: Checks, name: string, changed: (check: Check) => Check): Checks {
  const check = changed(checks.images[name] ?? { askedAt: 0, seen: [] })
  return { ...checks, images: { ...checks.images, [name]: check } }
}
