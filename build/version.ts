// Orlop's own version. The versions of images and releases are their users', and have nothing to do with it.

import { printable } from '#lib/printable.ts'
import { VERSION } from '../update-engine/release/version.ts'

/** package.json has the same. */
export const ORLOP_VERSION = '0.5.0'
/** Scripts name out/orlop-0.1.0.raw, and a higher default could get above the releases that users have numbered. */
const DEFAULT_IMAGE_VERSION = '0.1.0'
const SHORT_LENGTH = 12

/** `OrlopVersion` tells two checkouts between releases apart, and which is the newer one. */
export interface OrlopVersion {
  version: string
  /** With `-modified` when tracked files differ. It is absent if it is not known. */
  commit?: string | undefined
  /** In seconds since the epoch; 0 if it is not known. */
  commitDate: number
  /** The commit that its images name: the last one that has changed their sources. Only the builder's Orlop has it. */
  imageCommit?: string | undefined
}

/** `defaultImageVersion` takes the version of package.json. Users who have changed it number their images that way. */
export function defaultImageVersion(ofPackage: string): string {
  return ofPackage === ORLOP_VERSION ? DEFAULT_IMAGE_VERSION : ofPackage
}

function shortCommit(commit = 'unknown'): string {
  return commit.replace(/^[0-9a-f]+/, hash => hash.slice(0, SHORT_LENGTH))
}

/** `describeOrlop` returns a text such as `0.5.0 (commit 0123456789ab)`. */
export function describeOrlop({ version, commit }: Omit<OrlopVersion, 'commitDate'>): string {
  return printable(`${version} (commit ${shortCommit(commit).replace('-', ', ')})`)
}

/** `osReleaseFields` returns the keys of os-release that name the Orlop which has built an image. */
export function osReleaseFields({ version, commit, commitDate }: OrlopVersion): Record<string, string> {
  return { ORLOP_VERSION: version, ORLOP_COMMIT: shortCommit(commit), ORLOP_COMMIT_DATE: String(commitDate) }
}

/** `readOrlopVersion` reads those keys. Images from before 0.5.0 lack them. */
export function readOrlopVersion(osRelease = ''): OrlopVersion | undefined {
  const field = (key: string) => new RegExp(`^ORLOP_${key}=([\\w.-]+)$`, 'm').exec(osRelease)?.[1] ?? ''
  const [version, commit] = [field('VERSION'), field('COMMIT')]
  if (!VERSION.test(version)) return undefined
  return {
    version,
    ...(/^[0-9a-f]/.test(commit) && { commit }),
    commitDate: Number(field('COMMIT_DATE')) || 0,
  }
}
