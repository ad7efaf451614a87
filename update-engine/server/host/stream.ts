import { headerBlock } from '#lib/http/header.ts'
import type { Response } from '#lib/http/response.ts'
import type { StreamEvents } from '../api.ts'

const STREAMS_MAX = 200
/** The most bytes that a reader may leave unread. Beyond that, it gets a `missed` event and must fetch again. */
const UNSENT_MAX = 512 * 1024
const ALIVE_MS = 15_000
const HEADERS = headerBlock([
  ['Content-Type', 'text/event-stream'],
  ['Cache-Control', 'no-store'],
  ['X-Accel-Buffering', 'no'],
])

/** `Streams` sends changes to all connected readers. */
export class Streams {
  readonly #readers = new Map<Response, { hasMissed: boolean; mark: string | undefined }>()
  readonly #validMarks: (() => ReadonlySet<string>) | undefined
  #timer: NodeJS.Timeout | undefined
  #isChecked = false

  /** @param validMarks returns the marks of the tokens that may still read */
  constructor(validMarks?: () => ReadonlySet<string>) {
    this.#validMarks = validMarks
  }

  get isEmpty(): boolean {
    return this.#readers.size === 0
  }

  /** False when there are too many readers. @param mark of the reader's token */
  add(response: Response, mark?: string): boolean {
    // A client that left while its token was checked would keep its place for ever.
    if (response.isGone) return true
    if (this.#readers.size >= STREAMS_MAX) return false
    this.#readers.set(response, { hasMissed: false, mark })
    response.onClose = () => this.#remove(response)
    response.start(200, HEADERS)
    response.write('retry: 2000\n\n')
    this.#timer ??= setInterval(() => this.#keepAlive(), ALIVE_MS).unref()
    return true
  }

  send<Name extends keyof StreamEvents>(name: Name, data: StreamEvents[Name]): void {
    this.endRevoked()
    if (this.#readers.size === 0) return
    const text = `event: ${name}\ndata: ${JSON.stringify(data)}\n\n`
    for (const [response, reader] of this.#readers) {
      if (reader.hasMissed) continue
      if (response.unsentBytes <= UNSENT_MAX) {
        response.write(text)
        continue
      }
      reader.hasMissed = true
      response.onDrain = () => {
        if (response.isEnded) return
        reader.hasMissed = false
        response.write('event: missed\ndata: {}\n\n')
      }
      // This write makes sure that `onDrain` gets called.
      if (response.write(': slow\n\n')) response.onDrain()
    }
  }

  /**
   * Ends the streams of removed tokens. Another process removes them, so the database must be asked; once is enough for
   * all the events of one change.
   */
  endRevoked(): void {
    if (this.#isChecked || this.#readers.size === 0 || this.#validMarks === undefined) return
    const valid = this.#validMarks()
    this.#isChecked = true
    queueMicrotask(() => {
      this.#isChecked = false
    })
    for (const [response, { mark }] of this.#readers) {
      if (mark === undefined || valid.has(mark)) continue
      this.#remove(response)
      response.finish()
    }
  }

  close(): void {
    clearInterval(this.#timer)
    for (const response of this.#readers.keys()) response.finish()
    this.#readers.clear()
  }

  #keepAlive(): void {
    for (const [response, { hasMissed }] of this.#readers) if (!hasMissed) response.write(': \n\n')
  }

  #remove(response: Response): void {
    this.#readers.delete(response)
    if (this.#readers.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }
}
