import { UserError } from '#lib/errors.ts'
import { jsonIn } from '#lib/object.ts'
import { compareVersions } from '../release/version.ts'
import type { MachineList, MachineRow, MachineState, ReasonCode } from './api.ts'
import { type Machine, orderable } from './rollout/model.ts'

export interface Wanted {
  group?: string
  state?: string
  version?: string
  reason?: string
  /** Part of a name, id or address, in lower case. */
  search?: string
  retired?: string
  /** The latest time at which a machine may have been heard. */
  seenUntil?: number
  sort: 'name' | 'version' | 'state' | 'lastSeen'
  isReversed: boolean
  after?: Key
  limit: number
}

/** The sort key of a machine; also the cursor of a page. */
type Key = [value: string | number, name: string, id: string]

const LIMIT = 100
const LIMIT_MAX = 1000
const UNSEEN_DAYS_MAX = 3650
const DAY_MS = 86_400_000
const SORTS = ['name', 'version', 'state', 'lastSeen'] as const
/** The order of `sort=state`: machines that need a person come first. */
export const STATES: readonly MachineState[] = [
  'failed',
  'silent',
  'offered',
  'downloading',
  'downloaded',
  'installed',
  'waiting',
  'current',
]

/** Every reason why a machine may be offered nothing. */
export const REASON_CODES = Object.keys({
  paused: true,
  halted: true,
  current: true,
  pinned: true,
  left: true,
  'failed-before': true,
  floor: true,
  unavailable: true,
  'shared-id': true,
  window: true,
  stage: true,
  'period-limit': true,
  'concurrent-limit': true,
  interrupted: true,
} satisfies Record<ReasonCode, true>) as readonly ReasonCode[]

/** Reads the query of a list. @param now from which `unseenDays` counts. @throws UserError */
export function readWanted(query: URLSearchParams, now = 0): Wanted {
  const text = (name: string) => query.get(name) || undefined
  const sort = text('sort') ?? 'name'
  const by = SORTS.find(name => name === sort.replace(/^-/, ''))
  if (by === undefined)
    throw new UserError(`sort must be one of ${SORTS.join(', ')}, with a leading - for descending order`)
  const word = (name: string, words: readonly string[]): string | undefined => {
    const value = text(name)
    if (value === undefined || words.includes(value)) return value
    throw new UserError(`${name} must be one of ${words.join(', ')}`)
  }
  const after = text('after')
  const filters = {
    group: text('group'),
    state: word('state', STATES),
    version: text('version'),
    reason: word('reason', REASON_CODES),
    retired: word('retired', ['true', 'false']),
    seenUntil: readSeenUntil(text('unseenDays'), now),
  }
  const search = text('search')?.toLowerCase()
  const given = Object.entries({ ...filters, search }).filter(([, value]) => value !== undefined)
  return {
    ...Object.fromEntries(given),
    sort: by,
    isReversed: sort.startsWith('-'),
    ...(after === undefined ? {} : { after: readKey(after) }),
    limit: readLimit(query.get('limit')),
  }
}

/** Converts `unseenDays` to the latest time at which a machine may have been heard. @throws UserError */
export function readSeenUntil(days: string | undefined, now: number): number | undefined {
  if (days === undefined) return undefined
  if (/^[1-9]\d*$/.test(days) && Number(days) <= UNSEEN_DAYS_MAX) return now - Number(days) * DAY_MS
  throw new UserError(`unseenDays must be a whole number from 1 to ${UNSEEN_DAYS_MAX}`)
}

/** Reads `limit`. @throws UserError */
export function readLimit(text: string | null): number {
  if (text === null || text === '') return LIMIT
  if (!/^\d{1,6}$/.test(text) || Number(text) < 1)
    throw new UserError('limit must be a positive whole number')
  return Math.min(Number(text), LIMIT_MAX)
}

function readKey(text: string): Key {
  const key = jsonIn(Buffer.from(text, 'base64url').toString('utf8'))
  if (Array.isArray(key) && key.length === 3 && typeof key[1] === 'string' && typeof key[2] === 'string')
    return [typeof key[0] === 'number' ? key[0] : String(key[0]), key[1], key[2]]
  throw new UserError('invalid after; use the value from the previous response')
}

/** Returns one page of the matching machines, and their total number. */
export function listMachines(
  machines: Iterable<Machine>,
  wanted: Wanted,
  isRetired: (machine: Machine) => boolean = () => false,
): MachineList {
  const { sort, isReversed, after, limit, retired } = wanted
  const fitting: Machine[] = []
  for (const machine of machines)
    if (fits(machine, wanted) && (retired === undefined || isRetired(machine) === (retired === 'true')))
      fitting.push(machine)
  const ascending = comparator(sort === 'version' ? rankVersions(fitting, after) : undefined)
  const compare = isReversed ? (a: Key, b: Key): number => ascending(b, a) : ascending
  // One more than the limit shows whether another page follows.
  const found = firstOf(fitting, limit + 1, wanted, compare)
  const page = found.slice(0, limit)
  const last = found.length > limit ? page.at(-1) : undefined
  return {
    machines: page.map(({ machine }) => rowOf(machine, isRetired(machine))),
    total: fitting.length,
    ...(last === undefined ? {} : { after: Buffer.from(JSON.stringify(last.key)).toString('base64url') }),
  }
}

interface Item {
  key: Key
  machine: Machine
}

/**
 * Returns the first `count` machines after the cursor, in order. Checks wait meanwhile, so the others are not sorted,
 * and their keys are dropped at once: the collector would copy every key that is kept.
 */
function firstOf(
  machines: readonly Machine[],
  count: number,
  { sort, after }: Wanted,
  compare: (a: Key, b: Key) => number,
): Item[] {
  const byKey = (a: Item, b: Item): number => compare(a.key, b.key)
  const first: Item[] = []
  let worst: Key | undefined
  for (const machine of machines) {
    const key = keyOf(machine, sort)
    if (worst !== undefined && compare(key, worst) >= 0) continue
    if (after !== undefined && compare(key, after) <= 0) continue
    if (first.push({ key, machine }) < 2 * count) continue
    first.sort(byKey).length = count
    worst = first.at(-1)!.key
  }
  return first.sort(byKey).slice(0, count)
}

/** Converts a machine to a row of the API. */
export function rowOf(machine: Machine, isRetired = false): MachineRow {
  const { id, alias, group, version, state, reason, address, pin, left, lastSeen } = machine
  return {
    id,
    name: alias || id,
    group,
    version,
    state,
    ...(reason === undefined ? {} : { reason }),
    ...(address === undefined ? {} : { address }),
    ...(pin === undefined ? {} : { pin }),
    ...(left?.length ? { left } : {}),
    ...(isRetired === true ? { isRetired } : {}),
    lastSeen: new Date(lastSeen).toISOString(),
  }
}

function fits(machine: Machine, { group, state, version, reason, search, seenUntil }: Wanted): boolean {
  if (group !== undefined && machine.group !== group) return false
  if (state !== undefined && machine.state !== state) return false
  if (version !== undefined && machine.version !== version) return false
  if (reason !== undefined && machine.reason?.code !== reason) return false
  if (seenUntil !== undefined && machine.lastSeen > seenUntil) return false
  if (search === undefined) return true
  return contains(machine.alias, search) || contains(machine.id, search) || contains(machine.address, search)
}

function contains(text: string | undefined, part: string): boolean {
  return text?.toLowerCase().includes(part) === true
}

function keyOf(machine: Machine, sort: Wanted['sort']): Key {
  const name = machine.alias || machine.id
  if (sort === 'name') return [0, name, machine.id]
  if (sort === 'state') return [STATES.indexOf(machine.state), name, machine.id]
  return [sort === 'version' ? machine.version : machine.lastSeen, name, machine.id]
}

/** Ranks the distinct versions once: they are few, and comparing versions is slow. */
function rankVersions(machines: readonly Machine[], after: Key | undefined): Map<string | number, number> {
  const versions = new Set(machines.map(({ version }) => version))
  if (after !== undefined) versions.add(String(after[0]))
  const sorted = [...versions].sort((a, b) => compareVersions(orderable(a), orderable(b)) || (a < b ? -1 : 1))
  return new Map(sorted.map((version, rank) => [version, rank]))
}

function comparator(ranks: Map<string | number, number> | undefined): (a: Key, b: Key) => number {
  return (a, b) => {
    if (a[0] !== b[0])
      return ranks === undefined ? Number(a[0]) - Number(b[0]) : ranks.get(a[0])! - ranks.get(b[0])!
    if (a[1] !== b[1]) return a[1] < b[1] ? -1 : 1
    return a[2] < b[2] ? -1 : a[2] > b[2] ? 1 : 0
  }
}
