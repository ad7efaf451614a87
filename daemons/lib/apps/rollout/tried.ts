// The head's memory of the images that an app has had: docs/protocols/apps.md, "Updates of images".

import type { Head } from '../head.ts'
import { normalName, parseReference } from '../images/reference.ts'
import type { ImageFacts, Revision } from '../revision.ts'
import type { AppState } from './view.ts'

const HASH_DIGITS = 16
/** For each name. An image takes two: its digest and its ID. */
const HASHES_MAX = 20

/** `shortHash` cuts a digest or an ID to the length at which it is remembered. */
export function shortHash(digest: string): string {
  return digest.replace('sha256:', '').slice(0, HASH_DIGITS)
}

/** `hashesOf` has the ID too, since a tag gets a new digest when only the image of another architecture changes. */
export function hashesOf({ reference, id = '' }: Pick<ImageFacts, 'reference' | 'id'>): string[] {
  return [parseReference(reference).digest, id].filter(Boolean).map(shortHash)
}

/**
 * `withTried` adds a roll-out's marked images to its head. That is one write with the start of the roll-out, so it holds
 * whoever then ends it: a failure, a person, a restore, or a leader of an older release.
 */
export function withTried(
  { tried: old = {}, ...head }: Head,
  app: AppState | undefined,
  target: Revision,
): Head {
  if (Object.keys(old).length === 0 && target.services.every(({ autoUpdate }) => !autoUpdate)) return head
  const kept = [...(app?.revisions.values() ?? [])]
  // Revisions after the good one have failed or were rolled back, perhaps before the image was marked.
  const left = kept.filter(({ number }) => number > head.good)
  const images = [...left, target].flatMap(({ services }) => services.map(({ image }) => image))
  // A rollback may return to a name that the target lacks.
  const names = new Set(kept.flatMap(({ services }) => services.map(({ image }) => normalName(image.name))))
  const tried = Object.fromEntries(Object.entries(old).filter(([name]) => names.has(name)))
  for (const { image, autoUpdate } of target.services) {
    const name = normalName(image.name)
    if (autoUpdate?.mode !== 'update' && old[name] === undefined) continue
    const hashes = images.flatMap(one => (normalName(one.name) === name ? hashesOf(one.facts ?? one) : []))
    tried[name] = newest([...(old[name] ?? []), ...hashes])
  }
  return Object.keys(tried).length === 0 ? head : { ...head, tried }
}

/** `withTriedOf` adds the memory of a lost cluster to the head of a recovered app, so that a rolled-back image stays held. */
export function withTriedOf(former: Pick<Head, 'tried'>, head: Head): Head {
  const names = Object.entries(former.tried ?? {}).flatMap(([name, hashes]) =>
    Array.isArray(hashes) ? [[name, newest([...hashes, ...(head.tried?.[name] ?? [])])]] : [],
  )
  return names.length === 0 ? head : { ...head, tried: { ...head.tried, ...Object.fromEntries(names) } }
}

function newest(hashes: readonly string[]): string[] {
  return [...new Set(hashes.toReversed())].slice(0, HASHES_MAX).reverse()
}
