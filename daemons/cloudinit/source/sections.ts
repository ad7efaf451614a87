export interface UnitSections {
  /** All words of a setting. As in systemd, a repeated setting adds to them, and an empty one clears them. */
  words(section: string, key: string): string[]
}

/** Reads a file of systemd-networkd, and skips lines that it does not understand. */
export function parseUnitSections(content: string): UnitSections {
  const settings = new Map<string, string[]>()
  let section = ''
  for (const raw of content.replaceAll('\\\n', ' ').split('\n')) {
    const line = raw.trim()
    const equals = line.indexOf('=')
    if (line.startsWith('[')) section = line.slice(1, -1)
    else if (equals > 0) {
      const name = `${section}.${line.slice(0, equals).trim()}`
      const added = line.slice(equals + 1).match(/[^\s"']+/g) ?? []
      const words = added.length === 0 ? [] : (settings.get(name) ?? [])
      for (const word of added) words.push(word)
      settings.set(name, words)
    }
  }
  return { words: (section, key) => settings.get(`${section}.${key}`) ?? [] }
}
