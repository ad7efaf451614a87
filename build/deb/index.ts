import { UserError } from '#lib/errors.ts'
import { parseStanzas, type Stanza } from './control.ts'
import { type Dependency, type Provided, parseDependencies, parseProvides } from './dependency.ts'
import { compareVersions } from './version.ts'

export interface Candidate {
  name: string
  version: string
  architecture: string
  /** Bytes of the .deb. */
  size: number
  sha256: string
  suite: string
  /** Path of the .deb below the archive's base. */
  path: string
  /** Debian's own grade: `required`, `important`, `standard`, `optional`, `extra`. */
  priority: string
  /** Depends and Pre-Depends. */
  depends: Dependency[]
  provides: Provided[]
  /** Conflicts and Breaks: what may not be installed beside it. */
  conflicts: Dependency[]
}

interface Entry {
  suite: string
  version: string
  text: string
}

/**
 * All packages of some suites: of each name the newest version only, which is also what apt would take.
 *
 * An index has some 70 000 stanzas of which a few hundred matter, so each is kept as text and parsed when asked for.
 */
export class PackageIndex {
  readonly #stanzas = new Map<string, Entry>()
  readonly #parsed = new Map<string, Candidate>()
  readonly #providers = new Map<string, Set<string>>()
  readonly #avoided: readonly Pick<Candidate, 'version' | 'path'>[]

  /** @param avoided packages to leave out, together with those of the same source and version, which depend on them */
  constructor(avoided: readonly Pick<Candidate, 'version' | 'path'>[] = []) {
    this.#avoided = avoided
  }

  /**
   * Adds the packages of a suite, in the text of its `Packages` file.
   *
   * @param takes which packages to take, by name; all when absent. It is also asked for `NAME/SUITE`, under which a
   *   package is kept apart from those of other suites.
   */
  add(suite: string, text: string, architecture: string, takes?: (name: string) => boolean): void {
    for (const stanza of text.split('\n\n')) {
      const name = field(stanza, 'Package')
      const version = field(stanza, 'Version')
      if (name === undefined || version === undefined) continue
      const own = field(stanza, 'Architecture')
      if (own !== architecture && own !== 'all') continue
      const isTaken = takes === undefined || takes(name)
      const isTakenApart = takes?.(`${name}/${suite}`) === true
      if (!isTaken && !isTakenApart) continue
      if (this.#avoided.length > 0 && this.avoids({ version, path: field(stanza, 'Filename') ?? '' }))
        continue
      const entry = { suite, version, text: stanza }
      if (isTakenApart) this.#keepNewest(`${name}/${suite}`, entry)
      if (!isTaken || !this.#keepNewest(name, entry)) continue
      for (const provided of parseProvides(field(stanza, 'Provides'))) {
        this.#providers.getOrInsert(provided.name, new Set()).add(name)
      }
    }
  }

  /** Whether a package is one of those to leave out. */
  avoids({ version, path }: Pick<Candidate, 'version' | 'path'>): boolean {
    return this.#avoided.some(item => item.version === version && folderOf(item.path) === folderOf(path))
  }

  #keepNewest(name: string, entry: Entry): boolean {
    const known = this.#stanzas.get(name)
    if (known !== undefined && compareVersions(known.version, entry.version) >= 0) return false
    this.#stanzas.set(name, entry)
    this.#parsed.delete(name)
    return true
  }

  /** The newest version of a package, or undefined when no suite has it. */
  get(name: string): Candidate | undefined {
    const parsed = this.#parsed.get(name)
    if (parsed !== undefined) return parsed
    const found = this.#stanzas.get(name)
    if (found === undefined) return undefined
    const candidate = { ...parseCandidate(found.suite, parseStanzas(found.text)[0] ?? new Map()), name }
    this.#parsed.set(name, candidate)
    return candidate
  }

  /**
   * Pins a package to its locked version, whatever the suites offer now. A package that has left them stays unknown.
   */
  pin(
    item: Pick<Candidate, 'name' | 'version' | 'architecture' | 'size' | 'sha256' | 'suite' | 'path'>,
  ): void {
    const known = this.get(item.name)
    if (known !== undefined) this.#parsed.set(item.name, { ...known, ...item })
  }

  /** Takes a package in place of the one that the suites offer under its name. Undefined takes that back. */
  replace(name: string, candidate: Candidate | undefined): void {
    if (candidate === undefined) this.#parsed.delete(name)
    else this.#parsed.set(name, candidate)
  }

  /** The packages whose newest version provides a virtual package, by name. */
  providers(name: string): Candidate[] {
    const names = [...(this.#providers.get(name) ?? [])].sort()
    return names
      .map(provider => this.get(provider)!)
      .filter(candidate => candidate.provides.some(provided => provided.name === name))
  }

  /** `size` counts the packages. */
  get size(): number {
    return this.#stanzas.size
  }
}

/** `stanzasOf` returns the stanzas of some packages from an index that comes in pieces, and keeps nothing else of it. */
export async function stanzasOf(pieces: AsyncIterable<string>, names: readonly string[]): Promise<string> {
  const isNamed = (stanza: string) => names.includes(field(stanza, 'Package') ?? '')
  const found: string[] = []
  let rest = ''
  for await (const piece of pieces) {
    const stanzas = (rest + piece).split('\n\n')
    rest = stanzas.pop()!
    found.push(...stanzas.filter(isNamed))
  }
  return [...found, ...[rest].filter(isNamed)].join('\n\n')
}

/** The pool has one folder for each source package. */
function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'))
}

/** One single-line field, found without parsing the stanza. */
function field(stanza: string, name: string): string | undefined {
  const label = `${name}: `
  let start = stanza.startsWith(label) ? 0 : stanza.indexOf(`\n${label}`) + 1
  if (start === 0 && !stanza.startsWith(label)) return undefined
  start += label.length
  const end = stanza.indexOf('\n', start)
  return stanza.slice(start, end < 0 ? undefined : end).trim()
}

const SHA256 = /^[0-9a-f]{64}$/
// No `..` and nothing absolute: the path becomes part of a URL, and of messages.
const POOL_PATH = /^pool\/(?!.*\/\.\.\/)[A-Za-z0-9+._~%:/-]+\.deb$/

/** `candidateFrom` reads the control file of a locked package, which has all that an index says but the file's place. */
export function candidateFrom(
  item: Pick<Candidate, 'name' | 'size' | 'sha256' | 'suite' | 'path'>,
  control: string,
): Candidate {
  const file = { size: `${item.size}`, sha256: item.sha256, filename: item.path }
  const stanza = new Map([...(parseStanzas(control)[0] ?? []), ...Object.entries(file)])
  return { ...parseCandidate(item.suite, stanza), name: item.name }
}

function parseCandidate(suite: string, stanza: Stanza): Candidate {
  const name = stanza.get('package') ?? '?'
  const bad = (what: string): UserError =>
    new UserError(`the index of suite ${suite} has a broken entry: package ${name}: ${what}`)
  const size = Number(stanza.get('size'))
  const sha256 = stanza.get('sha256') ?? ''
  const path = stanza.get('filename') ?? ''
  if (!Number.isSafeInteger(size) || size <= 0) throw bad(`Size is '${stanza.get('size')}'`)
  if (!SHA256.test(sha256)) throw bad(`SHA256 is '${sha256}'`)
  if (!POOL_PATH.test(path)) throw bad(`Filename is '${path}'`)
  try {
    return {
      name,
      version: stanza.get('version') ?? '',
      architecture: stanza.get('architecture') ?? '',
      size,
      sha256,
      suite,
      path,
      priority: stanza.get('priority') ?? 'optional',
      depends: [...parseDependencies(stanza.get('pre-depends')), ...parseDependencies(stanza.get('depends'))],
      provides: parseProvides(stanza.get('provides')),
      conflicts: [...parseDependencies(stanza.get('conflicts')), ...parseDependencies(stanza.get('breaks'))],
    }
  } catch (error) {
    if (error instanceof SyntaxError) throw bad(error.message)
    throw error
  }
}
