import { ARCHS, type Arch, archSuffix, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { parseJson } from '#lib/text/json.ts'
import { parseDependencies } from './dependency.ts'
import { type Request, requestHash } from './request.ts'

export interface LockedPackage {
  /** `NAME/SUITE` for a package that was asked for in that form. */
  name: string
  version: string
  architecture: string
  /** Bytes of the .deb. */
  size: number
  sha256: string
  /** The suite that had it, such as `trixie-security`. */
  suite: string
  /** Path of the .deb below the archive's base. */
  path: string
  /** Date of the index that had it, if that is not the suite's: an extension may be locked later than the image. */
  date?: number
  /** Its Depends, if its suite is optional: it may have to stay when no index lists it any more. */
  needs?: string
}

/** A release of the Node project. It counts only while it is above the pinned npm package, in the same major line. */
export interface LockedNode {
  /** Such as `24.25.1`. */
  version: string
  /** Of the release's tarball for the lock's architecture. */
  sha256: string
}

/** The content of `image/packages.lock.json`: exactly which packages the image and its tools are made of. */
export interface Lock {
  version: 1
  /** Absent: the default. */
  architecture?: Arch
  /** Date of the newest index that is not optional, seconds since the epoch; also the SOURCE_DATE_EPOCH of what is built. */
  date: number
  /** Identifies the request that was resolved; see `requestHash`. */
  request: string
  /** The indexes it was resolved from, each with its date. */
  suites: { name: string; archive: 'main' | 'security'; date: number }[]
  /** Group → names of its packages, sorted. */
  groups: Record<string, string[]>
  /** Sorted by name; each name once. */
  packages: LockedPackage[]
  /** Extension → what its recipe asked for, see `extensionHash`. Absent: there was none. */
  extensions?: Record<string, string>
  /** Only when variants add packages: the hash of the request without them, and of what each one adds. */
  base?: string
  variants?: Record<string, string>
  /** Absent: the daemons run on the pinned npm package. */
  node?: LockedNode
}

/** The group from whose packages an image takes only firmware files and microcode. A lock may lack it. */
export const FIRMWARE = 'firmware'
/** Debian's component for firmware that is not free software. */
export const NON_FREE_FIRMWARE = 'non-free-firmware'

const HINT = 'run `npm run orlop -- lock` to regenerate it'
/** The year 10000, where the snapshot service's form of a date ends. */
const DATE_MAX = 253_402_300_800
const PACKAGE_FIELDS: Record<Exclude<keyof LockedPackage, 'date' | 'needs'>, RegExp> = {
  name: /^[a-z0-9][a-z0-9+.-]+(\/[a-z][a-z0-9-]*)?$/,
  version: /^[A-Za-z0-9.+:~-]+$/,
  architecture: /^(all|[a-z0-9-]+)$/,
  size: /^[1-9][0-9]*$/,
  sha256: /^[0-9a-f]{64}$/,
  suite: /^[a-z][a-z0-9-]*$/,
  path: /^pool\/(?!.*\/\.\.\/)[A-Za-z0-9+._~%:/-]+\.deb$/,
}

/** `NODE_VERSION` matches a release, without the `v`. Versions become parts of URLs, so nothing else may pass. */
const NODE_VERSION = /^(0|[1-9]\d{0,5})\.(0|[1-9]\d{0,5})\.(0|[1-9]\d{0,5})$/

/**
 * Parses a lock file.
 *
 * @throws UserError naming the file and what is wrong in it
 */
export function parseLock(text: string, fileName: string): Lock {
  const bad = (problem: string): UserError => new UserError(`${fileName}: ${problem}`, HINT)
  let lock: Lock
  try {
    lock = parseJson(text, fileName) as Lock
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    throw bad(error.message.slice(fileName.length).replace(/^:? /, ''))
  }
  if (typeof lock !== 'object' || lock === null || lock.version !== 1) throw bad('is not a version 1 lock')
  if (!ARCHS.includes(archOf(lock))) throw bad(`architecture must be ${ARCHS.join(' or ')}`)
  if (!isDate(lock.date)) throw bad('date must be a number of seconds')
  if (typeof lock.request !== 'string') throw bad('request must be a string')
  if (!Array.isArray(lock.suites)) throw bad('suites must be a list')
  for (const [index, suite] of lock.suites.entries())
    if (
      typeof suite?.name !== 'string' ||
      !['main', 'security'].includes(suite.archive) ||
      !isDate(suite.date)
    )
      throw bad(`suites[${index}] must have a name, an archive ("main" or "security") and a date`)
  if (!Array.isArray(lock.packages)) throw bad('packages must be a list')
  const names = new Set<string>()
  for (const [index, item] of lock.packages.entries()) {
    for (const [field, pattern] of Object.entries(PACKAGE_FIELDS)) {
      const value: unknown = item?.[field as keyof LockedPackage]
      const type = field === 'size' ? 'number' : 'string'

      if (typeof value === type && pattern.test(String(value))) continue
      throw bad(`packages[${index}] (${item?.name}): ${field} is ${JSON.stringify(value)}`)
    }
    if (!lock.suites.some(suite => suite.name === item.suite))
      throw bad(`package ${item.name}: no suite ${item.suite}`)
    if (item.date !== undefined && !isDate(item.date)) throw bad(`package ${item.name}: invalid date`)
    if (item.needs !== undefined && !isDependencies(item.needs))
      throw bad(`package ${item.name}: needs is ${JSON.stringify(item.needs)}`)
    if (names.has(item.name)) throw bad(`package ${item.name} is listed twice`)
    names.add(item.name)
  }
  if (typeof lock.groups !== 'object' || lock.groups === null) throw bad('groups must be an object')
  for (const [group, members] of Object.entries(lock.groups)) {
    if (!Array.isArray(members)) throw bad(`group ${group} must be a list`)
    const missing = members.find(name => !names.has(name))
    if (missing !== undefined) throw bad(`group ${group} has ${missing}, which is not among the packages`)
  }
  for (const key of ['extensions', 'variants'] as const)
    if (lock[key] !== undefined && (typeof lock[key] !== 'object' || lock[key] === null))
      throw bad(`${key} must be an object`)
  if (lock.node !== undefined && !isLockedNode(lock.node))
    throw bad('node must have a version such as "24.1.0" and a sha256')
  return lock
}

/** The architecture of a lock's packages. */
export function archOf(lock: Pick<Lock, 'architecture'>): Arch {
  return lock.architecture ?? DEFAULT_ARCH
}

/** The path of an architecture's lock, in a checkout or in the user's own folder. */
export function lockPath(arch?: Arch): string {
  return `image/packages${archSuffix(arch, '.')}.lock.json`
}

/** Whether a value is the version of a release of Node, such as `24.1.0`. */
export function isNodeVersion(value: unknown): value is string {
  return typeof value === 'string' && NODE_VERSION.test(value)
}

function isLockedNode(node: LockedNode | null): boolean {
  return (
    isNodeVersion(node?.version) && typeof node.sha256 === 'string' && PACKAGE_FIELDS.sha256.test(node.sha256)
  )
}

function isDependencies(text: unknown): boolean {
  if (typeof text !== 'string') return false
  try {
    parseDependencies(text)
    return true
  } catch {
    return false
  }
}

function isDate(seconds: number): boolean {
  return Number.isSafeInteger(seconds) && seconds > 0 && seconds < DATE_MAX
}

/** The keys of a parsed lock that mean nothing, such as `packages[3].sha265`. */
export function unknownKeys(lock: Lock): string[] {
  const others = (object: object, known: string[], prefix: string): string[] =>
    Object.keys(object)
      .filter(key => !known.includes(key))
      .map(key => `${prefix}${key}`)
  return [
    ...others(
      lock,
      [
        'version',
        'architecture',
        'date',
        'request',
        'suites',
        'groups',
        'packages',
        'extensions',
        'base',
        'variants',
        'node',
      ],
      '',
    ),
    ...others(lock.node ?? {}, ['version', 'sha256'], 'node.'),
    ...lock.suites.flatMap((suite, at) => others(suite, ['name', 'archive', 'date'], `suites[${at}].`)),
    ...lock.packages.flatMap((item, at) =>
      others(item, [...Object.keys(PACKAGE_FIELDS), 'date', 'needs'], `packages[${at}].`),
    ),
  ]
}

/** Makes the lock's entry of a package that an archive offers. */
export function lockedOf(offered: LockedPackage): LockedPackage {
  const { name, version, architecture, size, sha256, suite, path, date, needs } = offered
  const item = { name, version, architecture, size, sha256, suite, path }
  return { ...item, ...(date !== undefined && { date }), ...(needs !== undefined && { needs }) }
}

/** The text of a lock file: one package a line and everything sorted, so that a change reads well in a diff. */
export function formatLock(lock: Lock): string {
  const lines = (items: unknown[], indent: string) =>
    items.map(item => `${indent}${JSON.stringify(item)}`).join(',\n')
  const groups = Object.keys(lock.groups)
    .sort()
    .map(name => `    ${JSON.stringify(name)}: [\n${lines([...lock.groups[name]!].sort(), '      ')}\n    ]`)
  const packages = [...lock.packages].sort((a, b) => (a.name < b.name ? -1 : 1)).map(lockedOf)
  const suites = lock.suites.map(({ name, archive, date }) => ({ name, archive, date }))
  const hashes = (key: 'extensions' | 'variants'): string[] => {
    const entries = Object.entries(lock[key] ?? {})
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, hash]) => `    ${JSON.stringify(name)}: ${JSON.stringify(hash)}`)
    return entries.length > 0 ? [`  "${key}": {\n${entries.join(',\n')}\n  },`] : []
  }
  return [
    '{',
    '  "version": 1,',
    ...(lock.architecture === undefined ? [] : [`  "architecture": "${lock.architecture}",`]),
    `  "date": ${lock.date},`,
    `  "request": ${JSON.stringify(lock.request)},`,
    `  "suites": [\n${lines(suites, '    ')}\n  ],`,
    `  "groups": {\n${groups.join(',\n')}\n  },`,
    ...hashes('extensions'),
    ...(lock.base === undefined ? [] : [`  "base": ${JSON.stringify(lock.base)},`]),
    ...hashes('variants'),
    ...(lock.node === undefined ? [] : [`  "node": ${JSON.stringify(lock.node, ['version', 'sha256'])},`]),
    `  "packages": [\n${lines(packages, '    ')}\n  ]`,
    '}',
    '',
  ].join('\n')
}

/**
 * The packages of a group, sorted by name.
 *
 * @throws UserError when the lock has no such group
 */
export function packagesOf(lock: Lock, group: string): LockedPackage[] {
  const members = lock.groups[group]
  if (members === undefined) throw new UserError(`the package lock has no group '${group}'`, HINT)
  const names = new Set(members)
  return lock.packages.filter(item => names.has(item.name)).sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** The packages of the group `firmware`, sorted by name. */
export function firmwareOf(lock: Lock): LockedPackage[] {
  return FIRMWARE in lock.groups ? packagesOf(lock, FIRMWARE) : []
}

/** Whether a package comes from the component `non-free-firmware`. */
export function isNonFree({ path }: Pick<LockedPackage, 'path'>): boolean {
  return path.replace('pool/updates/', 'pool/').startsWith(`pool/${NON_FREE_FIRMWARE}/`)
}

/**
 * Makes sure that a lock matches the current request.
 *
 * @throws UserError when the request was changed since
 */
export function checkLock(lock: Lock, request: Request, fileName: string): void {
  if (lock.request === requestHash(request)) return
  throw new UserError(`${fileName}: was made for another list of wanted packages`, HINT)
}

/** Lists the changes in a new lock, one line per package, for users and commit messages. */
export function describeLockChange(old: Lock | undefined, now: Lock): string[] {
  const before = new Map((old?.packages ?? []).map(item => [item.name, item]))
  const after = new Map(now.packages.map(item => [item.name, item]))
  const lines: string[] = []
  for (const name of [...new Set([...before.keys(), ...after.keys()])].sort()) {
    const was = before.get(name)
    const is = after.get(name)
    if (was === undefined) lines.push(`added ${name} ${is!.version}`)
    else if (is === undefined) lines.push(`removed ${name} ${was.version}`)
    else if (was.version !== is.version) lines.push(`changed ${name} ${was.version} → ${is.version}`)
    else if (was.sha256 !== is.sha256) lines.push(`changed ${name} ${is.version}: other content`)
  }
  lines.push(...describeNodeChange(old?.node, now.node))
  for (const group of Object.keys(now.groups).sort()) {
    const old_ = new Set(old?.groups[group] ?? [])
    const new_ = new Set(now.groups[group])
    const gone = [...old_].filter(name => !new_.has(name) && after.has(name))
    const come = [...new_].filter(name => !old_.has(name) && before.has(name))
    if (old !== undefined && come.length > 0) lines.push(`group ${group} gains ${come.join(', ')}`)
    if (old !== undefined && gone.length > 0) lines.push(`group ${group} loses ${gone.join(', ')}`)
  }
  return lines
}

function describeNodeChange(was: LockedNode | undefined, is: LockedNode | undefined): string[] {
  if (was === undefined) return is === undefined ? [] : [`added Node ${is.version}`]
  if (is === undefined) return [`removed Node ${was.version}`]
  if (was.version !== is.version) return [`changed Node ${was.version} → ${is.version}`]
  return was.sha256 === is.sha256 ? [] : [`changed Node ${is.version}: other content`]
}
