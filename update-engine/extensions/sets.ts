import { UserError } from '#lib/errors.ts'
import { Fields, SHA256 } from '../release/fields.ts'
import { parseStrict } from '../release/json.ts'
import { compareVersions, VERSION } from '../release/version.ts'
import { type Extension, extensionIn } from './document.ts'

/** The versions remembered: those that a machine can switch between, plus one being installed. */
const SYSTEMS_MAX = 3
const LEFT_OUT_MAX = 64

/**
 * `Sets` says which extensions a machine has: a set for each version of its system, since an extension fits one alone.
 * So a machine that goes back to another version has the set that it had there.
 */
export interface Sets {
  /** By version, the one that was changed last at the end. */
  systems: ReadonlyMap<string, readonly Extension[]>
  /** Root hash of an extension → why it is not used. */
  leftOut: ReadonlyMap<string, string>
  /** The extensions that were installed and not removed, whichever version they fit. Older files have none. */
  chosen?: readonly Extension[]
}

/** A machine that never had an extension. */
export const NO_SETS: Sets = { systems: new Map(), leftOut: new Map() }

/** Reads the file of a machine. @throws UserError */
export function decodeSets(bytes: Uint8Array, what: string): Sets {
  const fields = new Fields(parseStrict(bytes, what), what)
  fields.integer('format', 1, 1)
  const systems = fields.object('systems')
  const leftOut = fields.object('leftOut')
  const read = (item: unknown, where: string) => extensionIn(new Fields(item, where))
  return {
    ...(fields.has('chosen') ? { chosen: fields.list('chosen', SYSTEMS_MAX * LEFT_OUT_MAX, read) } : {}),
    systems: new Map(
      systems.names().map(version => {
        if (!VERSION.test(version)) throw new UserError(`${what}: systems: invalid version '${version}'`)
        return [version, systems.list(version, LEFT_OUT_MAX, read)]
      }),
    ),
    leftOut: new Map(
      leftOut
        .names()
        .filter(hash => SHA256.test(hash))
        .map(hash => [hash, leftOut.text(hash, /^/, 'a reason')]),
    ),
  }
}

/**
 * `judgeMissingList` explains a folder without its list, by the names in it. The list is written before the first
 * extension's file, so such a file proves that it was lost. An empty list would have all those files deleted.
 */
export function judgeMissingList(names: readonly string[]): 'new' | 'lost' {
  return names.some(name => /^[0-9a-f]{64}\.ext$/.test(name)) ? 'lost' : 'new'
}

/** The text of the file that remembers the sets. */
export function encodeSets({ systems, leftOut, chosen }: Sets): string {
  const form = {
    format: 1,
    systems: Object.fromEntries(systems),
    leftOut: Object.fromEntries(leftOut),
    chosen,
  }
  return `${JSON.stringify(form)}\n`
}

/**
 * Replaces the set of one system version. An extension that was left out as faulty gets another try once it is
 * reinstalled.
 */
export function withSet(sets: Sets, version: string, set: readonly Extension[]): Sets {
  const { systems, leftOut } = sets
  const others = [...systems].filter(([other]) => other !== version).slice(1 - SYSTEMS_MAX)
  const before = new Set(systems.get(version) ?? [])
  const fresh = new Set(set.filter(one => !before.has(one)).map(({ verity }) => verity.rootHash))
  const next = new Map([...others, [version, set.toSorted((a, b) => (a.name < b.name ? -1 : 1))]])
  const known = hashesOf(next)
  return {
    ...sets,
    systems: next,
    leftOut: new Map([...leftOut].filter(([hash]) => known.has(hash) && !fresh.has(hash))),
  }
}

/** Records that an extension is left out from now on, and why. */
export function withFault(sets: Sets, { verity }: Extension, reason: string): Sets {
  return { ...sets, leftOut: new Map([...sets.leftOut, [verity.rootHash, reason]]) }
}

/** Root hashes of all that some system uses. */
export function hashesOf(systems: Sets['systems']): Set<string> {
  return new Set([...systems.values()].flat().map(({ verity }) => verity.rootHash))
}

/** Extensions that a system uses: its set without those that are left out. */
export function usedBy({ systems, leftOut }: Sets, version: string): Extension[] {
  return (systems.get(version) ?? []).filter(({ verity }) => !leftOut.has(verity.rootHash))
}

/** Extensions that were installed with another version, or came with the disk image, and that this version lacks. */
export function missingIn(sets: Sets, version: string, ofOem: readonly Extension[] = []): Extension[] {
  const set = sets.systems.get(version)
  const lost = set === undefined ? ([...sets.systems.values()].at(-1) ?? []) : []
  const known = new Map([...ofOem, ...(sets.chosen ?? []), ...lost].map(one => [one.name, one]))
  return [...known.values()].filter(({ name }) => !set?.some(one => one.name === name))
}

/** Replaces the set of the running version. A missing extension stays known until it is installed or `removed`. */
export function withChoice(
  sets: Sets,
  running: string,
  set: readonly Extension[],
  removed: readonly string[] = [],
): Sets {
  const isKept = ({ name }: Extension) => !removed.includes(name)
  const missing = missingIn(sets, running).filter(({ name }) => !set.some(one => one.name === name))
  let after = sets
  // A later version that waits for the restart would bring a removed one back.
  for (const [other, its] of sets.systems)
    if (compareVersions(other, running) > 0 && !its.every(isKept))
      after = withSet(after, other, its.filter(isKept))
  return { ...withSet(after, running, set.filter(isKept)), chosen: [...set, ...missing].filter(isKept) }
}

/** Keeps the sets of the running version and of the highest one below it, to which the machine may be taken back. */
export function withoutUpdates(sets: Sets, running: string): Sets {
  const lower = [...sets.systems.keys()].filter(version => compareVersions(version, running) < 0)
  const kept = [lower.sort(compareVersions).at(-1), running]
  const systems = new Map([...sets.systems].filter(([version]) => kept.includes(version)))
  const set = sets.systems.get(running) ?? []
  return withChoice({ ...sets, systems, chosen: missingIn(sets, running) }, running, set)
}
