// The build process makes the parts of a release, here or on a server. It gets no private key: they are signed later.

import type { Arch } from '#lib/architecture.ts'
import type { Extension } from '../../../update-engine/extensions/document.ts'
import type { VerityParameters } from '../../../update-engine/slots/verity.ts'
import type { Contents } from '../../refresh/compare.ts'
import type { FixCheck, FixCheckOptions } from '../../refresh/host/look.ts'
import type { Warning } from '../../refresh/warnings.ts'

/** `Job` is the input of the build process. It runs in a folder with the cluster's `keys/` and `image/`. */
export interface Job {
  /** The folder for the parts. */
  out: string
  version: string
  arch?: Arch | undefined
  variant: string
  extensions: readonly string[]
  isQuick: boolean
  /** How to find the packages, or those that an earlier job has found. */
  packages: FixCheckOptions | FixCheck
  /** Ends when the packages are found. */
  isLookOnly?: boolean
  /** The last release. If the system is still the same, nothing is built. */
  last?: { version: string; system: string; contents: Contents | undefined } | undefined
  /** Writes `DISC_FILE` with these keys, in place of the parts. */
  discKeys?: readonly string[]
}

/** `Parts` is the content of `PARTS_FILE`. */
export interface Parts {
  look: FixCheck
  /** The problems that the build has tolerated. Their keys begin with `build-`. */
  warnings?: Warning[]
  /** Absent if nothing was built. */
  slot?: {
    /** A hash of the system and its extensions. */
    system: string
    variant?: string | undefined
    words: string[]
    dataSize: number
    verity: VerityParameters
    extensions: Extension[]
  }
}

/** The last line of a build begins with this after a failure. */
export const FAILURE = 'error: '
export const PARTS_FILE = 'parts.json'
export const DISC_FILE = 'disc.iso'
/**
 * The installer's files turn a release into an installation. The initrd for a start from memory is `initrd.head`, the release's
 * `root.img`, and `initrd.tail`.
 */
export const KIT_FILES = ['initrd.head', 'initrd.tail', 'install.zst', 'tools.tar'] as const

/** `partFiles` returns the names of the files beside `PARTS_FILE`. */
export function partFiles(extensions: readonly string[]): string[] {
  return ['root.img', 'vmlinuz', 'initrd', ...extensions.map(name => `${name}.ext`), ...KIT_FILES]
}
