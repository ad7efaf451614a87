import { type Arch, archCalled, DEFAULT_ARCH } from '../architecture.ts'

/** fleetd sets this key of a machine's metadata. Machines of the default architecture go without, as older ones do. */
export const ARCH_KEY = 'orlop.arch'

type Metadata = Readonly<Record<string, string>>

/** `archOfMachine` returns the architecture of a machine with this metadata. */
export function archOfMachine({ metadata }: { metadata: Metadata }): Arch {
  return archCalled(metadata[ARCH_KEY]) ?? DEFAULT_ARCH
}

/** `metadataValue` returns an entry of a machine's metadata, which always has an architecture. */
export function metadataValue(metadata: Metadata, key: string): string | undefined {
  return metadata[key] ?? (key === ARCH_KEY ? DEFAULT_ARCH : undefined)
}

/** `hasMetadata` tells whether a machine has each `KEY=VALUE`. */
export function hasMetadata(metadata: Metadata, pairs: readonly string[]): boolean {
  const has = Object.entries({ [ARCH_KEY]: DEFAULT_ARCH, ...metadata }).map(
    ([key, value]) => `${key}=${value}`,
  )
  return pairs.every(pair => has.includes(pair))
}
