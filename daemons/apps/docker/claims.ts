// Which of appd's images may be removed: docs/protocols/apps.md, "Removing images".

import { sentParts } from '#lib/apps/images/image.ts'
import { normalName } from '#lib/apps/images/reference.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'

const FORMAT = 1

/**
 * A `Claim` keeps an image for an app. It ends only on evidence: the app's head has reached the revision, the app is
 * undeployed, or its time is up. So it outlasts an etcd that is empty or restored to an older state.
 */
export interface Claim {
  app: string
  /** The revision that names the image, or that a plan would write. A new plan's is set at the next read of etcd. */
  revision?: number
  /** Only a plan's claim has an end, in milliseconds since 1970. */
  until?: number
}

/** `Seen` is one read of an etcd that answers. */
export interface Seen {
  apps: ReadonlyMap<string, AppState>
  /** By the image's `normalName`, a claim for each kept revision that names it. */
  named: ReadonlyMap<string, readonly Claim[]>
  unreadable: ReadonlyMap<string, string>
  wasUndeployed(app: string): boolean
  now: number
}

export type Verdict = { kind: 'remove' } | { kind: 'keep'; why: string }

/** `namedBy` returns the `named` of a read. */
export function namedBy(apps: ReadonlyMap<string, AppState>): Map<string, Claim[]> {
  const named = new Map<string, Claim[]>()
  for (const [app, { revisions }] of apps)
    for (const { number: revision, services } of revisions.values())
      for (const reference of new Set(services.map(({ image }) => normalName(image.reference))))
        named.set(reference, [...(named.get(reference) ?? []), { app, revision }])
  return named
}

/** `claimsAfter` returns the claims on an image after a read of etcd. */
export function claimsAfter(reference: string, claims: readonly Claim[], seen: Seen): Claim[] {
  const headOf = (app: string) => seen.apps.get(app)?.head
  const stands = ({ app, revision = 0, until }: Claim): boolean => {
    if (until !== undefined && until <= seen.now) return false
    const head = headOf(app)
    if (head !== undefined) return head.last < revision
    // A plan for an app that was undeployed is that of a new first deploy.
    return until !== undefined || !seen.wasUndeployed(app)
  }
  const standing = claims
    .map(claim => ({ ...claim, revision: claim.revision ?? (headOf(claim.app)?.last ?? 0) + 1 }))
    .filter(stands)
  return [...standing, ...(seen.named.get(reference) ?? [])].filter(
    ({ app }) => headOf(app)?.phase !== 'removing',
  )
}

/** `firstClaims` returns the claims on an image that has no record, or undefined while nothing can be told. */
export function firstClaims(reference: string, seen: Seen): Claim[] | undefined {
  const app = sentParts(reference)?.app
  if (app !== undefined) return claimsAfter(reference, [{ app, revision: 0 }], seen)
  // The name of a pulled image tells no app, and an etcd without any may have lost it.
  return seen.apps.size === 0 ? undefined : claimsAfter(reference, [], seen)
}

/** `judge` decides about an image that appd has pulled or was sent. In doubt it keeps. */
export function judge(reference: string, claims: readonly Claim[] | undefined, seen: Seen): Verdict {
  const keep = (why: string): Verdict => ({ kind: 'keep', why })
  const app = sentParts(reference)?.app
  if (seen.named.has(reference)) return keep('a kept revision names it')
  if (app === undefined ? seen.unreadable.size > 0 : seen.unreadable.has(app))
    return keep('an unreadable app may name it')
  if (claims === undefined) return keep('it has no record')
  if (claims.some(({ until }) => until !== undefined)) return keep('a plan needs it')
  return claims.length > 0 ? keep('etcd lacks the revision that named it') : { kind: 'remove' }
}

/** `encodeClaims` writes the claims of a machine, by image. */
export function encodeClaims(claims: ReadonlyMap<string, readonly Claim[]>): string {
  return `${JSON.stringify({ format: FORMAT, images: Object.fromEntries(claims) })}\n`
}

/** `decodeClaims` reverses `encodeClaims`, and returns undefined for a text that is damaged or of another format. */
export function decodeClaims(text: string): Map<string, Claim[]> | undefined {
  const isClaim = ({ app, revision = 0, until = 0 }: Claim): boolean =>
    typeof app === 'string' && Number.isSafeInteger(revision) && Number.isFinite(until)
  try {
    const { format, images } = JSON.parse(text) as { format: unknown; images: Record<string, Claim[]> }
    const isValid = format === FORMAT && Object.values(images).every(claims => claims.every(isClaim))
    return isValid ? new Map(Object.entries(images)) : undefined
  } catch {
    return undefined
  }
}
