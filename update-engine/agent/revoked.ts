import { compareVersions, VERSION } from '../release/version.ts'

/** A machine remembers this many revocations: those of four full channels. The lowest versions are forgotten first. */
const REVOKED_MAX = 1024

/** `withRevoked` adds a channel's revocations to the known ones. Returns `known` itself if none is new. */
export function withRevoked(known: readonly string[], heard: readonly string[]): readonly string[] {
  const all = new Set([...known, ...heard])
  return all.size === known.length ? known : [...all].toSorted(compareVersions).slice(-REVOKED_MAX)
}

/** `decodeRevoked` reads the file `revoked`, which has one version a line. */
export function decodeRevoked(text: string): string[] {
  return [...new Set(text.split('\n').filter(line => VERSION.test(line)))]
}

/** The text of the file `revoked`. */
export function encodeRevoked(versions: readonly string[]): string {
  return versions.map(version => `${version}\n`).join('')
}
