import { firstRoot } from '../release/root.ts'

export type RootVerdict = { kind: 'trust'; envelope: Uint8Array } | { kind: 'damaged' | 'none' }

/** Versions of root documents begin at 1. */
const DAMAGED = 0
const ABSENT = -1

/** `judgeRoots` chooses the newer of the image's root document and the stored one: an image may bring a newer one along. */
export function judgeRoots(own: Uint8Array | undefined, stored: Uint8Array | undefined): RootVerdict {
  // The image's root may trust keys that the stored one has revoked.
  if (versionOf(stored) === DAMAGED) return { kind: 'damaged' }
  const envelope = versionOf(stored) > versionOf(own) ? stored : own
  return envelope === undefined ? { kind: 'none' } : { kind: 'trust', envelope }
}

function versionOf(envelope: Uint8Array | undefined): number {
  if (envelope === undefined) return ABSENT
  try {
    return firstRoot(envelope, 'root').version
  } catch {
    return DAMAGED // The error of the image's root is reported when it is used.
  }
}
