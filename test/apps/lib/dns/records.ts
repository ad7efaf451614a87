// The records of a mock provider: those that its API shows now, and those that a name server with some lag has.

import { randomBytes } from 'node:crypto'

export interface MockZone {
  name: string
  /** `pending`: the registrar names other name servers. With `secondary` and `partial`, the records are elsewhere. */
  state: 'active' | 'pending' | 'secondary' | 'partial'
}

export interface Stored {
  id: string
  name: string
  type: string
  /** A TXT has no quotes, and a target is a whole name. */
  value: string
  /** Null for the provider's or the zone's default. */
  ttl: number | null
  isProxied: boolean
  /** The API shows this in place of the usual spelling of the value. */
  written?: string
}

export interface Change {
  at: number
  verb: 'add' | 'remove' | 'ttl' | 'proxy'
  name: string
  type: string
  value: string
  /** The sorted values of that name and type afterwards. */
  left: string[]
}

/** `isWithin` is true of a zone's own name too. */
export function isWithin(name: string, zone: string): boolean {
  return name === zone || name.endsWith(`.${zone}`)
}

/** `Records` has all zones' records, without the NS and SOA that a provider makes by itself. */
export class Records {
  readonly zones: MockZone[]
  readonly changes: Change[] = []
  /** Each name's records after each change, and when they were sent to the name servers. */
  readonly #history = new Map<string, { sentAt: number; records: Stored[] }[]>()

  constructor(zones: MockZone[]) {
    this.zones = zones
  }

  zoneOf(name: string): MockZone | undefined {
    return this.zones
      .filter(zone => isWithin(name, zone.name))
      .sort((a, b) => b.name.length - a.name.length)[0]
  }

  all(zone?: MockZone): Stored[] {
    const names = [...this.#history.keys()].filter(name => zone === undefined || this.zoneOf(name) === zone)
    return names.flatMap(name => this.at(name))
  }

  at(name: string, type?: string): Stored[] {
    const records = this.#history.get(name)?.at(-1)?.records ?? []
    return records.filter(record => type === undefined || record.type === type)
  }

  values(name: string, type = 'A'): string[] {
    return this.at(name, type)
      .map(record => record.value)
      .sort()
  }

  /** What a name server has that is `lagMs` behind. */
  served(lagMs: number): Stored[] {
    const until = performance.now() - lagMs
    return [...this.#history.values()].flatMap(
      steps => steps.findLast(step => step.sentAt <= until)?.records ?? [],
    )
  }

  /** The API shows a change at once. It leaves for the name servers after `delayMs`. */
  add(fields: Omit<Stored, 'id'>, delayMs = 0): Stored {
    const record = { ...fields, id: randomBytes(16).toString('hex') }
    this.#change('add', record, [...this.at(record.name), record], delayMs)
    return record
  }

  remove(record: Stored, delayMs = 0): void {
    const others = this.at(record.name).filter(({ id }) => id !== record.id)
    this.#change('remove', record, others, delayMs)
  }

  setTtl(record: Stored, ttl: number | null, delayMs = 0): void {
    if (record.ttl === ttl) return
    const records = this.at(record.name).map(one => (one.id === record.id ? { ...one, ttl } : one))
    this.#change('ttl', record, records, delayMs)
  }

  proxy(record: Stored): void {
    const records = this.at(record.name).map(one =>
      one.id === record.id ? { ...one, isProxied: true, ttl: null } : one,
    )
    this.#change('proxy', record, records, 0)
  }

  #change(verb: Change['verb'], { name, type, value }: Stored, records: Stored[], delayMs: number): void {
    this.#history.getOrInsert(name, []).push({ sentAt: performance.now() + delayMs, records })
    this.changes.push({ at: Date.now(), verb, name, type, value, left: this.values(name, type) })
  }
}
