import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { pipeline } from 'node:stream/promises'
import { type Line, WAIT_MS_MAX } from '#lib/apps/shapes.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { jsonIn } from '#lib/object.ts'
import { failureOf, Refusal } from '../refusal.ts'

/** A project has up to 2 MiB of files in base64, and the JSON of 100 services. */
const BODY_BYTES_MAX = 16 * 1024 * 1024
const HEARTBEAT_MS = WAIT_MS_MAX / 2.5

/** `Exchange` is one request with its answer. The project's own server is not used, since it cannot stream a body. */
export class Exchange {
  readonly request: IncomingMessage
  readonly query: URLSearchParams
  readonly path: string
  /** Aborts when the client has gone, or the answer is complete. */
  readonly signal: AbortSignal
  readonly #response: ServerResponse
  #hasLines = false

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.request = request
    this.#response = response
    const [, path = '', query] = /^([^?]*)\??(.*)$/s.exec(request.url ?? '')!
    this.path = path
    this.query = new URLSearchParams(query)
    const gone = new AbortController()
    response.once('close', () => gone.abort())
    this.signal = gone.signal
  }

  /** Gives the body as it arrives. A reader that stops early leaves the connection open for the answer. */
  bytes(): AsyncIterable<Buffer> {
    return this.request.iterator({ destroyOnReturn: false })
  }

  /** Reads the body as JSON. No message quotes it, because it holds secrets. */
  async json(): Promise<unknown> {
    // A page in a browser cannot send this type to another site without asking.
    if (!/^application\/json\b/i.test(this.request.headers['content-type'] ?? ''))
      throw new Refusal(415, 'the body must be application/json')
    const pieces: Buffer[] = []
    let length = 0
    for await (const piece of this.bytes()) {
      length += piece.length
      if (length > BODY_BYTES_MAX) throw new Refusal(413, `the body is longer than ${BODY_BYTES_MAX} bytes`)
      pieces.push(piece)
    }
    const body = jsonIn(Buffer.concat(pieces).toString())
    if (body === undefined) throw new Refusal(400, 'the body is invalid JSON')
    return body
  }

  send(body: unknown, status = 200): void {
    this.#response.writeHead(status, { 'Content-Type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
  }

  /** Answers with `Line`s. The work goes on when the client leaves, unless it heeds `signal`. */
  async lines<T>(work: (progress: (text: string) => void) => Promise<T>): Promise<void> {
    this.#hasLines = true
    this.#response.writeHead(200, { 'Content-Type': 'application/x-ndjson' }).flushHeaders()
    const progress = (text: string): void => {
      if (!this.#response.writableEnded) this.#response.write(lineOf({ progress: text }))
    }
    const timer = setInterval(progress, HEARTBEAT_MS, '')
    try {
      this.#response.end(lineOf({ result: await work(progress) }))
    } finally {
      clearInterval(timer)
    }
  }

  /** Waits until the client has taken what was written. */
  async drained(): Promise<void> {
    if (this.#response.writableNeedDrain) await once(this.#response, 'drain', { signal: this.signal })
  }

  /** Answers with an archive. If the source fails, the connection breaks, so that no client takes a part for all. */
  async archive(bytes: AsyncIterable<Uint8Array>, type = 'application/x-tar'): Promise<void> {
    this.#response.writeHead(200, { 'Content-Type': type }).flushHeaders()
    await pipeline(bytes, this.#response)
  }

  /** Answers as another server has. */
  async relay(answer: IncomingMessage): Promise<void> {
    const { connection: _, 'keep-alive': _alive, ...headers } = answer.headers
    this.#response.writeHead(answer.statusCode ?? 502, headers)
    await pipeline(answer, this.#response)
  }

  /** Tells the client of an error, in the way that the answer still allows. The stack of a bug goes to the log only. */
  fail(error: unknown, log: (line: string) => void): void {
    const known = failureOf(error)
    const subject = `${this.request.method} ${this.path}`
    if (known === undefined && !this.signal.aborted)
      log(`${subject}: ${error instanceof Error ? error.stack : error}`)
    const failure = known ?? {
      code: 500,
      message: `appd has failed; see fleetctl ssh ${thisMachine()} journalctl -u appd`,
    }
    if (this.#hasLines) this.#response.end(lineOf({ error: failure }))
    else if (!this.#response.headersSent) {
      // A client that is still sending reads no answer before it has finished.
      this.request.resume()
      this.send({ error: failure }, failure.code)
    } else {
      if (known !== undefined) log(`${subject}: ${known.message}`)
      this.#response.destroy()
    }
  }
}

function lineOf(line: Line<unknown>): string {
  return `${JSON.stringify(line)}\n`
}
