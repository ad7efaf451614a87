// One data file of image/ or kernel-config/ serves all architectures:
//
//     "modules [amd64]": […]      adds to the list "modules", on that architecture alone
//     "esp [arm64]": "256 MiB"    replaces any other value
//     { "only": "amd64", … }      is left out of its list on other architectures
//     @ARCH@, @MULTIARCH@         in a text: Debian's name, and its folder below /usr/lib

import { ARCHITECTURES, type Arch, DEFAULT_ARCH, parseArch } from '#lib/architecture.ts'
import { parseJson } from '#lib/text/json.ts'

const RESTRICTED = /^(.+) \[([^\]]*)\]$/

/** Parses a data file as it applies to one architecture. @throws UserError for invalid JSON or an unknown architecture */
export function parseForArch(text: string, file: string, arch: Arch = DEFAULT_ARCH): unknown {
  return select(parseJson(text, file), file, arch)
}

/** Fills in the placeholders of a text. */
export function fillArch(text: string, arch: Arch): string {
  return text.replaceAll('@ARCH@', arch).replaceAll('@MULTIARCH@', ARCHITECTURES[arch].multiarch)
}

function select(value: unknown, file: string, arch: Arch): unknown {
  if (typeof value === 'string') return fillArch(value, arch)
  if (Array.isArray(value))
    return value.flatMap(item => {
      if (typeof item?.only !== 'string') return [select(item, file, arch)]
      const { only, ...rest } = item
      return parseArch(only, `${file}: "only"`) === arch ? [select(rest, file, arch)] : []
    })
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).map(([key, item]) => [key, select(item, file, arch)] as const)
  const chosen = new Map(entries.filter(([key]) => !RESTRICTED.test(key)))
  for (const [key, item] of entries) {
    const [, name, only] = RESTRICTED.exec(key) ?? []
    if (name === undefined || parseArch(only!, `${file}: "${key}"`) !== arch) continue
    const common = chosen.get(name)
    chosen.set(name, Array.isArray(common) && Array.isArray(item) ? [...common, ...item] : item)
  }
  return Object.fromEntries(chosen)
}
