import { DEFAULT_ARCH } from '../../architecture.ts'
import { ARCH_KEY, metadataValue } from '../architecture.ts'
import type { Capacity, UnitOption } from '../model.ts'
import { compileGlob, type Glob } from './glob.ts'
import { splitName } from './name.ts'
import { parseCpu, parseMemory } from './quantity.ts'

/** `Requirements` holds a unit's demands on its machine: the [X-Fleet] section, with specifiers replaced. */
export interface Requirements {
  /** Full ID or the short one; undefined for any. */
  machineId: string | undefined
  /** MachineOf: units that must be on the same machine. */
  peers: readonly string[]
  /** Key → values of which one must be the machine's. */
  metadata: ReadonlyMap<string, ReadonlySet<string>>
  conflicts: readonly Glob[]
  replaces: readonly Glob[]
  isGlobal: boolean
  /** MemoryReservation and CPUReservation; 0 asks for nothing. */
  reserves: Capacity
  /** Rebalance=no: stays where it is while it can. */
  stays: boolean
  /** Machines with the fewest units of these names come first. Absent without `Spread=`. */
  spread?: readonly Glob[]
  /** Temporary=true: it stands in for another unit, so no `Spread=` counts it, and no drained machine gets it. */
  isTemporary?: true
}

export const FLEET_SECTION = 'X-Fleet'

/** Names that the same option has had, the present one first. */
const FORMS: Readonly<Record<string, readonly string[]>> = {
  MachineID: ['MachineID', 'X-ConditionMachineID', 'X-ConditionMachineBootID'],
  MachineOf: ['MachineOf', 'X-ConditionMachineOf'],
  MachineMetadata: ['MachineMetadata', 'X-ConditionMachineMetadata'],
  Conflicts: ['Conflicts', 'X-Conflicts'],
  Replaces: ['Replaces'],
  Global: ['Global'],
  MemoryReservation: ['MemoryReservation'],
  CPUReservation: ['CPUReservation'],
  Rebalance: ['Rebalance'],
  Spread: ['Spread'],
  Temporary: ['Temporary'],
}
const KNOWN = new Set(Object.values(FORMS).flat())
const TRUTHY = new Set(['true', 'yes', '1', 'on', 't'])
const FALSY = new Set(['false', 'no', '0', 'off', 'f', ''])

/** The section's options by name, values split and specifiers replaced. */
export class FleetOptions {
  readonly #values = new Map<string, string[]>()

  /** @param name of the unit, for specifiers; undefined leaves them as they are */
  constructor(options: readonly UnitOption[], name?: string) {
    for (const { section, name: key, value } of options) {
      if (section !== FLEET_SECTION) continue
      const values = splitValues(value).map(text => (name === undefined ? text : expand(text, name)))
      this.#values.set(key, [...(this.#values.get(key) ?? []), ...values])
    }
  }

  /** Values under any of the names that the option has had. */
  all(key: string): string[] {
    return FORMS[key]!.flatMap(form => this.#values.get(form) ?? [])
  }

  /** Values under the first of its names that is there. */
  first(key: string): string | undefined {
    return FORMS[key]!.map(form => this.#values.get(form)?.[0]).find(value => value !== undefined)
  }

  /** Options that mean nothing to us. */
  unknown(): string[] {
    return [...this.#values.keys()].filter(key => !KNOWN.has(key))
  }
}

/** Every option that [X-Fleet] may have. */
export function knownOptions(): readonly string[] {
  return Object.keys(FORMS)
}

/**
 * `readRequirements` reads a unit's [X-Fleet] section. Like the original it ignores mistakes; `optionsProblem` reports
 * them before a unit enters the registry.
 */
export function readRequirements(name: string, options: readonly UnitOption[]): Requirements {
  const fleet = new FleetOptions(options, name)
  const spread = readPatterns(fleet.all('Spread'))
  const metadata = readMetadata(fleet.all('MachineMetadata'))
  // An app's image is of one architecture. Its units name none if that is the default, as all did before there were two.
  if (
    !metadata.has(ARCH_KEY) &&
    options.some(({ section, name }) => section === 'X-Container' && name === 'Image')
  )
    metadata.set(ARCH_KEY, new Set([DEFAULT_ARCH]))
  return {
    machineId: fleet.first('MachineID'),
    peers: fleet.all('MachineOf'),
    metadata,
    conflicts: readPatterns(fleet.all('Conflicts')),
    replaces: fleet.all('Replaces').map(compileGlob),
    isGlobal: isTruthy(fleet.all('Global').at(-1)),
    reserves: {
      memoryBytes: parseMemory(fleet.all('MemoryReservation').at(-1) ?? '0') ?? 0,
      cpuMillis: parseCpu(fleet.all('CPUReservation').at(-1) ?? '0') ?? 0,
    },
    stays: fleet.all('Rebalance').length > 0 && !isTruthy(fleet.all('Rebalance').at(-1)),
    ...(spread.length === 0 ? {} : { spread }),
    ...(isTruthy(fleet.all('Temporary').at(-1)) ? { isTemporary: true } : {}),
  }
}

/** `matchesMetadata` tells whether machine metadata meet a unit's requirements. */
export function matchesMetadata(
  wanted: Requirements['metadata'],
  has: Readonly<Record<string, string>>,
): boolean {
  for (const [key, values] of wanted) {
    const value = metadataValue(has, key)
    if (value === undefined || !values.has(value)) return false
  }
  return true
}

/** `key=value` with both sides, or undefined. */
export function splitPair(text: string): [key: string, value: string] | undefined {
  const parts = text.split('=')
  const [key = '', value = ''] = parts
  return parts.length === 2 && key !== '' && value !== '' ? [key, value] : undefined
}

/** `isTruthy` tells whether an option is on, by the words the original takes. */
export function isTruthy(value: string | undefined): boolean {
  return value !== undefined && TRUTHY.has(value.toLowerCase())
}

/** `isFalsy` tells whether it is said to be off. To the original, any other word is off as well. */
export function isFalsy(value: string): boolean {
  return FALSY.has(value.toLowerCase())
}

function readPatterns(values: readonly string[]): Glob[] {
  return values
    .flatMap(text => text.split(/\s+/))
    .filter(text => text !== '')
    .map(compileGlob)
}

function readMetadata(values: readonly string[]): Map<string, Set<string>> {
  const metadata = new Map<string, Set<string>>()
  for (const pair of values.map(splitPair)) {
    if (pair === undefined) continue
    const known = metadata.get(pair[0])
    if (known === undefined) metadata.set(pair[0], new Set([pair[1]]))
    else known.add(pair[1])
  }
  return metadata
}

/** A value in quotes is several, separated by blanks outside the quotes. */
function splitValues(value: string): string[] {
  if (value.length < 2 || !value.startsWith('"') || !value.endsWith('"')) return [value]
  const values: string[] = []
  let current = ''
  let isQuoted = false
  for (const char of value) {
    if (char === '"') isQuoted = !isQuoted
    else if (char === ' ' && !isQuoted) {
      values.push(current)
      current = ''
    } else current += char
  }
  // Drop the backslash and newline that a continued line leaves behind.
  return [...values, current].filter(text => !/^\\?\s*$/.test(text))
}

function expand(text: string, name: string): string {
  if (!text.includes('%')) return text
  const { full, base, prefix, instance } = splitName(name)
  return text
    .replaceAll('%n', () => full)
    .replaceAll('%N', () => base)
    .replaceAll('%p', () => prefix)
    .replaceAll('%i', () => instance)
}
