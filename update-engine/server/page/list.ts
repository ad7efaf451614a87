import type { MachineList, MachineRow, MachineState, ReasonCode } from '../api.ts'

/** `Filter` says which machines are listed, and in which order. An empty text means no condition. */
export interface Filter {
  group: string
  state: MachineState | ''
  version: string
  reason: ReasonCode | ''
  search: string
  /** `true` lists the retired machines. Otherwise only a search finds them. */
  retired?: string
  /** `name`, or `-name` for the other way round. */
  sort: string
}

/** The default filter. */
export const ALL: Filter = {
  group: '',
  state: '',
  version: '',
  reason: '',
  search: '',
  retired: '',
  sort: 'state',
}

/** The part of a list that has been fetched: always its beginning. */
export interface Loaded {
  rows: readonly MachineRow[]
  total: number
  /** `after` says where the rest begins; undefined at the end, and before anything came. */
  after: string | undefined
  /** A machine has come or gone since it was fetched. */
  isStale: boolean
}

/** The list before the first response. It is compared by identity. */
export const EMPTY: Loaded = { rows: [], total: 0, after: undefined, isStale: false }

/** The query for the machines that a filter means. */
export function queryOf(filter: Filter, limit: number, after?: string): string {
  const words = Object.entries({ ...filter, retired: retiredOf(filter), after, limit: String(limit) })
  return new URLSearchParams(words.filter((word): word is [string, string] => !!word[1])).toString()
}

function retiredOf({ retired = '', search }: Filter): string {
  return retired === '' && search === '' ? 'false' : retired
}

/** Encodes the view as a URL fragment, so that it can be reloaded or shared. */
export function placeOf(filter: Filter, machine: string | undefined): string {
  const words = Object.entries(filter).filter(([name, value]) => value !== ALL[name as keyof Filter])
  return new URLSearchParams(machine === undefined ? words : [...words, ['machine', machine]]).toString()
}

/** The reverse of `placeOf`. Unknown parameters are ignored. */
export function readPlace(place: string): { filter: Filter; machine: string | undefined } {
  const words = new URLSearchParams(place)
  const filter = Object.fromEntries(
    Object.entries(ALL).map(([name, value]) => [name, words.get(name) ?? value]),
  ) as unknown as Filter
  return { filter, machine: words.get('machine') ?? undefined }
}

/** Appends the next page. A machine that appears on two pages keeps its first position. */
export function append(loaded: Loaded, answer: MachineList): Loaded {
  const known = new Set(loaded.rows.map(({ id }) => id))
  const rows = [...loaded.rows, ...answer.machines.filter(({ id }) => !known.has(id))]
  return { rows, total: answer.total, after: answer.after, isStale: loaded.isStale }
}

/** `fits` tells whether a machine belongs to what is listed. */
export function fits(filter: Filter, row: MachineRow): boolean {
  const search = filter.search.trim().toLowerCase()
  return (
    (filter.group === '' || filter.group === row.group) &&
    (filter.state === '' || filter.state === row.state) &&
    (filter.version === '' || filter.version === row.version) &&
    (filter.reason === '' || filter.reason === row.reason?.code) &&
    ['', String(row.isRetired === true)].includes(retiredOf(filter)) &&
    (search === '' || [row.name, row.id, row.address ?? ''].some(text => text.toLowerCase().includes(search)))
  )
}

/**
 * Applies updates to some machines. Rows keep their positions, so that they do not move under the pointer. The result
 * records whether the list needs reloading.
 */
export function patch(loaded: Loaded, news: ReadonlyMap<string, MachineRow>, filter: Filter): Loaded {
  if (loaded === EMPTY) return loaded
  let found = 0
  let isStale = loaded.isStale
  const rows = loaded.rows.map(row => {
    const fresh = news.get(row.id)
    if (fresh === undefined) return row
    found += 1
    if (!fits(filter, fresh)) isStale = true
    return fresh
  })
  // An unlisted machine may match the filter now, in particular one that just failed.
  if (found < news.size) {
    const listed = new Set(loaded.rows.map(({ id }) => id))
    for (const row of news.values()) if (!listed.has(row.id) && fits(filter, row)) isStale = true
  }
  return { ...loaded, rows: found === 0 ? loaded.rows : rows, isStale }
}
