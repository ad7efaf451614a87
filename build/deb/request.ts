import { createHash } from 'node:crypto'
import { type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { isObject } from '#lib/object.ts'
import { parseForArch } from '../for-arch.ts'

/** The content of `image/packages.json`: the packages by their purpose, and where they come from. */
export interface Request {
  /** Debian's name of the architecture. */
  architecture: string
  suites: SuiteRequest[]
  groups: Record<string, GroupRequest>
}

/** A part of an archive, such as suite `trixie`, component `main`. */
export interface SuiteRequest {
  /** Name below `dists/`. Its Release file must carry it as its codename, or as its suite, as that of `testing` does. */
  name: string
  archive: 'main' | 'security'
  components: string[]
  /** Only these come from it, and from no other suite; empty: all that it has. */
  packages: string[]
  /** A mirror may lack it. Its packages are taken only where they are newer, so the other suites keep theirs. */
  optional?: true
}

/** Packages for one purpose. Two groups may share packages; each is complete in itself. */
export interface GroupRequest {
  /** `NAME/SUITE`, as apt writes it, is that suite's package, and is locked beside another one of the same name. */
  wanted: string[]
  /** Includes the dependencies of the packages. */
  closure: boolean
  /**
   * Only without closure: a wanted package that depends on one of these (by name, or by the start of the name as in
   * `linux-image-*`) is a meta package, and stands for the package it names.
   */
  follow: string[]
  /** Packages left out although something depends on them, each with its reason. */
  exclude: Record<string, string>
}

const PACKAGE_NAME = /^[a-z0-9][a-z0-9+.-]+$/
const WANTED = /^[a-z0-9][a-z0-9+.-]+(\/[a-z][a-z0-9-]*)?$/
const EXCLUDED = /^[a-z0-9][a-z0-9+.-]+(>[a-z0-9][a-z0-9+.-]+)?$/
const PATTERN = /^[a-z0-9][a-z0-9+.-]*\*?$/
const SUITE_NAME = /^[a-z][a-z0-9-]*$/

/**
 * Parses `image/packages.json` for an architecture.
 *
 * @throws UserError naming the file and the key that is wrong
 */
export function parseRequest(text: string, fileName: string, arch: Arch = DEFAULT_ARCH): Request {
  const data = parseForArch(text, fileName, arch)
  const reader = new Reader(fileName)
  const { architecture, suites, groups } = reader.record(data, '', ['architecture', 'suites', 'groups'])
  if (!Array.isArray(suites) || suites.length === 0)
    throw reader.error('suites', 'must be a list with an item')
  const result: Request = {
    architecture: reader.string(architecture ?? arch, 'architecture', SUITE_NAME),
    suites: suites.map((suite, index) => parseSuite(reader, suite, `suites[${index}]`)),
    groups: {},
  }
  const table = reader.record(groups, 'groups')
  for (const [name, group] of Object.entries(table)) {
    result.groups[name] = parseGroup(reader, group, `groups.${name}`)
  }
  return result
}

/**
 * `takenFrom` says which packages are taken from a suite, by name: those that a suite has to itself come from it alone.
 */
export function takenFrom(suite: SuiteRequest, suites: readonly SuiteRequest[]): (name: string) => boolean {
  if (suite.optional && suite.packages.length > 0) return name => suite.packages.includes(name)
  const owners = new Map(
    suites.flatMap(owner => (owner.optional ? [] : owner.packages.map(name => [name, owner.name] as const))),
  )
  return name => (owners.get(name) ?? (suite.packages.length === 0 ? suite.name : undefined)) === suite.name
}

/** Identifies what was asked for, so that a lock made for another request is noticed. */
export function requestHash(request: Request): string {
  const groups = Object.entries(request.groups).map(([name, group]) => [
    name,
    [...group.wanted].sort(),
    group.closure,
    [...group.follow].sort(),
    Object.keys(group.exclude).sort(), // a reason may be reworded
  ])
  const suites = request.suites.map(suite => [suite.name, suite.archive, suite.components, suite.packages])
  return createHash('sha256')
    .update(JSON.stringify([request.architecture, suites, groups]))
    .digest('hex')
}

function parseSuite(reader: Reader, data: unknown, path: string): SuiteRequest {
  const { name, archive, components, packages, optional } = reader.record(data, path, [
    'name',
    'archive',
    'components',
    'packages',
    'optional',
  ])
  if (optional !== undefined && typeof optional !== 'boolean')
    throw reader.error(`${path}.optional`, 'must be true or false')
  if (archive !== 'main' && archive !== 'security')
    throw reader.error(`${path}.archive`, 'must be "main" or "security"')
  return {
    name: reader.string(name, `${path}.name`, SUITE_NAME),
    archive,
    components: reader.strings(components, `${path}.components`, SUITE_NAME),
    packages: reader.strings(packages ?? [], `${path}.packages`, PACKAGE_NAME),
    ...(optional && { optional }),
  }
}

function parseGroup(reader: Reader, data: unknown, path: string): GroupRequest {
  const group = reader.record(data, path, ['wanted', 'closure', 'follow', 'exclude'])
  const closure = group.closure ?? true
  if (typeof closure !== 'boolean') throw reader.error(`${path}.closure`, 'must be true or false')
  const follow = reader.strings(group.follow ?? [], `${path}.follow`, PATTERN)
  const exclude: Record<string, string> = {}
  for (const [name, reason] of Object.entries(reader.record(group.exclude ?? {}, `${path}.exclude`))) {
    reader.string(name, `${path}.exclude`, EXCLUDED)
    exclude[name] = reader.string(reason, `${path}.exclude["${name}"] (the reason)`, /\S/)
  }
  if (closure && follow.length > 0)
    throw reader.error(`${path}.follow`, 'has a meaning only with "closure": false')
  if (!closure && Object.keys(exclude).length > 0) {
    throw reader.error(`${path}.exclude`, 'has a meaning only with "closure": true')
  }
  const wanted = reader.strings(group.wanted, `${path}.wanted`, WANTED)
  const both = wanted.find(name => name in exclude)
  if (both !== undefined) throw reader.error(`${path}.exclude`, `has ${both}, which is also wanted`)
  return { wanted, closure, follow, exclude }
}

/** Checks JSON values; each error names the file and the path of the value. */
class Reader {
  readonly #fileName: string

  constructor(fileName: string) {
    this.#fileName = fileName
  }

  error(path: string, problem: string): UserError {
    return new UserError(`${this.#fileName}: ${path === '' ? 'the document' : path} ${problem}`)
  }

  /** An object; with `keys`, one that has no others. */
  record(data: unknown, path: string, keys?: readonly string[]): Record<string, unknown> {
    if (!isObject(data)) throw this.error(path, 'must be an object')
    for (const [key, value] of Object.entries(data)) {
      if (keys !== undefined && !keys.includes(key))
        throw this.error(path, `has an unknown key '${key}'; it may have ${keys.join(', ')}`)
      if (key === '') throw this.error(path, 'has an empty key')
      if (value === null) throw this.error(path, `has no value for '${key}'`)
    }
    return data as Record<string, unknown>
  }

  string(data: unknown, path: string, pattern: RegExp): string {
    if (typeof data !== 'string' || !pattern.test(data)) {
      throw this.error(path, `must be a string like ${pattern.source}, is ${JSON.stringify(data)}`)
    }
    return data
  }

  strings(data: unknown, path: string, pattern: RegExp): string[] {
    if (!Array.isArray(data)) throw this.error(path, 'must be a list of strings')
    const result = data.map((item, index) => this.string(item, `${path}[${index}]`, pattern))
    const twice = result.find((item, index) => result.indexOf(item) !== index)
    if (twice !== undefined) throw this.error(path, `has ${twice} twice`)
    return result
  }
}
