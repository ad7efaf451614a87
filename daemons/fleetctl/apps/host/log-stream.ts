import type { LogBegin, LogLine, LogQuery, LogRecord } from '#lib/apps/logs/shapes.ts'
import type { Line } from '#lib/apps/shapes.ts'
import { LineSplitter } from '#lib/http/lines.ts'
import { Failure } from '../../io.ts'
import { type Appd, AppdError, isPassing } from './appd.ts'

/** journald cuts a stream's lines at 48 KiB, and JSON within JSON takes up to seven bytes for one. */
const RECORD_BYTES_MAX = 1024 * 1024
/** Connections in a row that may break without a line, before the earlier lines are given up. */
const TRIES_MAX = 3

export interface StreamParts {
  appd: Appd
  app: string
  machineId: string
  signal: AbortSignal
  /** The machine has answered, maybe after a failure. */
  onAnswer(): void
  /** The journal has deleted the place at which the reading was to go on. */
  onGap(): void
}

/** `LogStream` reads one journal of one machine. It knows how far it has come, so that a new connection goes on there. */
export class LogStream {
  readonly #parts: StreamParts
  readonly #query: LogQuery
  #begun: AsyncGenerator<LogRecord> | undefined
  #end: string | undefined
  #after: string | undefined
  #isCaughtUp = false

  constructor(parts: StreamParts, query: LogQuery) {
    this.#parts = parts
    this.#query = query
  }

  /** Asks for the earlier lines, and returns what the machine says of them ahead. @throws Failure */
  async begin(): Promise<LogBegin> {
    this.#begun = this.#records(this.#query)
    const { value } = await this.#begun.next()
    if (value?.kind !== 'begin') throw new AppdError('the answer of appd has no beginning', 0)
    this.#end = value.end
    return value
  }

  /** Yields the earlier lines that have not come yet. A reader that is slow, as `less` is, costs the connection. */
  async *earlier(): AsyncGenerator<LogLine> {
    for (let tries = 1; !this.#isCaughtUp; tries++) {
      const records = this.#begun ?? this.#records({ ...this.#query, end: this.#end, after: this.#after })
      this.#begun = undefined
      try {
        for await (const line of this.#lines(records)) {
          tries = 0
          yield line
        }
        this.#isCaughtUp = true
        this.#after = this.#end
      } catch (error) {
        if (!isPassing(error) || tries >= TRIES_MAX || this.#parts.signal.aborted) throw error
      }
    }
  }

  /** Yields all lines that have not come yet, without end. Without `begin`, those are all since the query's time. */
  async *later(): AsyncGenerator<LogLine> {
    if (this.#end !== undefined) yield* this.earlier()
    const { source, service, since } = this.#query
    yield* this.#lines(this.#records({ source, service, since, after: this.#after, follow: true }))
  }

  async *#lines(records: AsyncIterable<LogRecord>): AsyncGenerator<LogLine> {
    for await (const record of records) {
      if (record.kind === 'begin') this.#end = record.end
      if (record.kind === 'gap') this.#parts.onGap()
      if ('cursor' in record) this.#after = record.cursor
      if (record.kind === 'line') yield record
    }
  }

  /** Unlike `Appd.lines`, this reads no further than its caller has taken. */
  async *#records(query: LogQuery): AsyncGenerator<LogRecord> {
    const { appd, app, machineId, signal, onAnswer } = this.#parts
    const given = Object.entries(query).filter(([, value]) => value !== undefined)
    const parameters = new URLSearchParams(
      Object.fromEntries(given.map(([name, value]) => [name, `${value}`])),
    )
    const input = await appd.open(
      'GET',
      `/v1/machines/${machineId}/logs/${app}?${parameters}`,
      undefined,
      signal,
    )
    onAnswer()
    const splitter = new LineSplitter(RECORD_BYTES_MAX)
    try {
      for await (const chunk of input) {
        const texts = splitter.push(chunk)
        if (texts === undefined) throw new AppdError('a line is too long; use fleetctl journal UNIT', 413)
        for (const text of texts) {
          const line: Line<unknown> = JSON.parse(text)
          if ('result' in line) return
          if ('error' in line) throw new AppdError(line.error.message, line.error.code)
          if (line.progress !== '') yield JSON.parse(line.progress)
        }
      }
    } catch (error) {
      if (error instanceof Failure) throw error
    }
    throw new AppdError('the connection was lost', 0)
  }
}
