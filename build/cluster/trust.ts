// Which chain of root documents a machine trusts: docs/protocols/cluster.md, "A new root key".

import { UserError } from '#lib/errors.ts'
import { firstRoot } from '../../update-engine/release/root.ts'
import { chainOf } from '../release/roots.ts'

/** A chain is known by the version of its first root document. The one that `create` begins is 1. */
export interface Trust {
  /** The version and the chain of the document that the machine trusts now. */
  version: number
  chain: number
  /** The chain of its stored document. Only that one outlasts a return to an older image. */
  storedChain: number
}

/** A new chain begins far above the old one, of which a machine that is away may have later documents than any known. */
const GAP = 100

/** `readTrust` reads a machine's two root documents. One that is missing or damaged counts for nothing. */
export function readTrust(image = '', stored = ''): Trust {
  const [own, kept] = [placeOf(image), placeOf(stored)]
  return { ...(kept.version > own.version ? kept : own), storedChain: kept.chain }
}

/** `placeOf` returns the version and the chain of a root document. */
export function placeOf(envelope: string): Pick<Trust, 'version' | 'chain'> {
  const bytes = Buffer.from(envelope)
  try {
    return { version: firstRoot(bytes, 'root').version, chain: chainOf(bytes, 'root') }
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    return { version: 0, chain: 1 }
  }
}

/** `nextChain` returns the version at which a chain begins that outranks these versions. */
export function nextChain(versions: readonly number[]): number {
  return (Math.round(Math.max(0, ...versions) / GAP) + 1) * GAP
}
