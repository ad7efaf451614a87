import type { ReadOptions } from 'systemd-journald-ts'
import { appNamespace, SYSTEM_NAMESPACE } from '#lib/apps/logs/namespaces.ts'
import { type LogQuery, type LogRecord, PROXY_UNIT } from '#lib/apps/logs/shapes.ts'
import { instanceOf } from '#lib/apps/names.ts'
import type { LogEntry, LogJournal } from './journal.ts'
import { lineOf, matchOf } from './line.ts'

const PROXY_NAMESPACE = 'proxy'
/** The proxy's lines have no index by app. Without this bound, the last lines of a quiet app would cost all of them. */
const FOREIGN_ENTRIES_MAX = 10_000
/** A follower learns its position after so many entries of others, so that it need not read them again. */
const ENTRIES_PER_POSITION = 1_000

/** `Span` is a stretch of the journal, in which all lines of some units are wanted. */
interface Span {
  units: readonly string[]
  from: ReadOptions['from']
  last: LogEntry
}

/** `LogReader` answers one query from one journal. It keeps no lines, only a position for each unit. */
export class LogReader {
  readonly #journal: LogJournal
  readonly #app: string
  readonly #query: LogQuery
  readonly #signal: AbortSignal
  readonly #namespaces: string[]

  constructor(journal: LogJournal, app: string, query: LogQuery, signal: AbortSignal) {
    this.#journal = journal
    this.#app = app
    this.#query = query
    this.#signal = signal
    const namespaces = { app: appNamespace(app), system: SYSTEM_NAMESPACE, proxy: PROXY_NAMESPACE }
    this.#namespaces = [namespaces[query.source]]
  }

  async *records(): AsyncGenerator<LogRecord> {
    const { after, follow } = this.#query
    if (after !== undefined && (await this.#isDeleted(after))) yield { kind: 'gap' }
    yield* follow ? this.#follow() : this.#history()
  }

  async *#history(): AsyncGenerator<LogRecord> {
    const { source, service, lines, until } = this.#query
    // The end is fixed first. A unit that begins later is the follower's.
    const end =
      this.#query.end ??
      (await this.#lastEntry(until === undefined ? 'tail' : { realtime: BigInt(until) }))?.cursor
    const services = source === 'proxy' ? new Map<string, string>() : await this.#servicesByUnit()
    const named = [...services.keys()].filter(unit => service === undefined || services.get(unit) === service)
    const wanted = end === undefined || lines === 0 ? [] : source === 'proxy' ? [PROXY_UNIT] : named
    // Even if all lines are wanted, the last of each unit says whether the unit has any.
    const { spans, units } = await this.#findLast(wanted, lines ?? 1, end ?? '')
    yield { kind: 'begin', end, units, services: [...new Set(services.values())] }
    const newest = spans.at(-1)
    if (newest === undefined) return
    for (const span of lines === undefined ? [{ ...newest, units, from: this.#start() }] : spans)
      yield* this.#linesOf(span)
  }

  async #servicesByUnit(): Promise<Map<string, string>> {
    const services = new Map<string, string>()
    for (const unit of await this.#journal.values('_SYSTEMD_UNIT', { namespaces: this.#namespaces })) {
      const instance = instanceOf(unit)
      if (instance?.app === this.#app) services.set(unit, instance.service)
    }
    return services
  }

  /**
   * Finds the last `count` lines of each unit, going backward from `end`. A unit that has enough leaves the query, so its
   * flood is not read on the way to the last lines of a quiet one. Returns the oldest span first.
   */
  async #findLast(wanted: string[], count: number, end: string): Promise<{ spans: Span[]; units: string[] }> {
    const { source, since, lines, after } = this.#query
    const isBounded = source === 'proxy' && since === undefined && lines !== undefined
    const counts = new Map<string, number>()
    const spans: Span[] = []
    let [units, from, foreign] = [wanted, { cursor: end, after: false }, 0]
    while (units.length > 0) {
      let span: Span | undefined
      let satisfied: string | undefined
      for await (const entry of this.#entries({ from, direction: 'backward' }, units)) {
        if (entry.cursor === after || entry.realtime < (since ?? 0)) break
        const unit = lineOf(entry, this.#app, this.#query)?.unit
        if (unit === undefined || !units.includes(unit)) {
          if (isBounded && ++foreign >= FOREIGN_ENTRIES_MAX) break
          continue
        }
        span = { units, from: { cursor: entry.cursor }, last: span?.last ?? entry }
        counts.set(unit, (counts.get(unit) ?? 0) + 1)
        if (counts.get(unit) !== count) continue
        satisfied = unit
        from = { cursor: entry.cursor, after: true }
        break
      }
      if (span !== undefined) spans.unshift(span)
      units = satisfied === undefined ? [] : units.filter(unit => unit !== satisfied)
    }
    return { spans, units: [...counts.keys()] }
  }

  async *#linesOf({ units, from, last }: Span): AsyncGenerator<LogRecord> {
    for await (const entry of this.#entries({ from }, units)) {
      // The last entry may have been deleted since. Either sign alone misleads: clocks and sequences can start over.
      if (entry.realtime >= last.realtime && entry.seqnum > last.seqnum) return
      const line = lineOf(entry, this.#app, this.#query)
      if (line !== undefined && units.includes(line.unit)) yield line
      if (entry.cursor === last.cursor) return
    }
  }

  /** No query can name the units that are yet to come, so a follower looks at each new entry. */
  async *#follow(): AsyncGenerator<LogRecord> {
    let skipped = 0
    let previous: LogEntry | undefined
    for await (const entry of this.#entries({ from: this.#start(), follow: true })) {
      // Whole files come and go while a reader is slow. A write that journald had to repeat skips a number too.
      if (
        previous !== undefined &&
        entry.seqnum > previous.seqnum + 1n &&
        (await this.#isDeleted(previous.cursor))
      )
        yield { kind: 'gap' }
      previous = entry
      const line = lineOf(entry, this.#app, this.#query)
      if (line !== undefined) yield line
      else if (++skipped % ENTRIES_PER_POSITION === 0) yield { kind: 'position', cursor: entry.cursor }
    }
  }

  #start(): ReadOptions['from'] {
    const { after, since } = this.#query
    if (after !== undefined) return { cursor: after, after: true }
    return since === undefined ? 'head' : { realtime: BigInt(since) }
  }

  /** journald deletes the oldest entries first. */
  async #isDeleted(cursor: string): Promise<boolean> {
    return (await this.#lastEntry({ cursor })) === undefined
  }

  async #lastEntry(from: ReadOptions['from']): Promise<LogEntry | undefined> {
    for await (const entry of this.#entries({ from, direction: 'backward' })) return entry
    return undefined
  }

  #entries(options: ReadOptions, units?: readonly string[]): AsyncIterable<LogEntry> {
    const matches = units === undefined || this.#query.source === 'proxy' ? undefined : matchOf(units)
    return this.#journal.entries({ ...options, matches, namespaces: this.#namespaces, signal: this.#signal })
  }
}
