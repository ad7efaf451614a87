import { createHash, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { PAGE_HEADERS, type PageFile } from '#lib/page/file.ts'
import { advised, overviewOf } from '../overview.ts'
import { HEARTBEAT_MS, TOKEN_HEADER } from '../shapes.ts'
import { jsonLine } from '../words.ts'
import { type Link, reasonOf } from './link.ts'
import type { Watch } from './watch.ts'

const CONNECTIONS_MAX = 128
/** Each page has a stream, and another while it shows a journal. */
export const STREAMS_MAX = 32
const REQUEST_MS_MAX = 10_000
/** The port is free, because a user may forward another to ours. A name that others can point here is not. */
const LOOPBACK = /^(127\.0\.0\.1|localhost|\[::1\])(:\d{1,5})?$/i
const HEADERS = { ...Object.fromEntries(PAGE_HEADERS), 'Cache-Control': 'no-store' }
const LINES = 'application/x-ndjson'
const UNIT_NAME = /^(?!\.+$)[\w:.@\\-]{1,255}$/
const MACHINE_ID = /^\w[\w-]{0,127}$/

class Refusal extends Error {
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** `Dashboard` serves the page's files to anybody on this computer, and its data to those who have the token. */
export class Dashboard {
  readonly server: Server
  readonly #watch: Watch
  readonly #files: ReadonlyMap<string, PageFile>
  readonly #advise: (text: string) => string
  readonly #tokenHash: Buffer
  /** Each reader of the overview, with the one that it got last. */
  readonly #readers = new Map<ServerResponse, string>()
  #streams = 0

  /** @param advise rewrites commands to those that reach this cluster */
  constructor(
    watch: Watch,
    files: ReadonlyMap<string, PageFile>,
    token: string,
    advise = (text: string) => text,
  ) {
    this.#watch = watch
    this.#advise = advise
    this.#files = files
    this.#tokenHash = hashOf(token)
    watch.onChange = () => this.#publish()
    const limits = { requestTimeout: REQUEST_MS_MAX, headersTimeout: REQUEST_MS_MAX }
    this.server = createServer(limits, (request, response) => {
      this.#answer(request, response).catch(error => {
        const [status, line] = [error instanceof Refusal ? error.status : 502, reasonOf(error)]
        if (response.headersSent) return void response.end(jsonLine({ error: line }))
        const allow = status === 405 ? { Allow: 'GET' } : {}
        response.writeHead(status, { ...HEADERS, ...allow, 'Content-Type': 'application/json' })
        response.end(jsonLine({ error: line }))
      })
    })
    this.server.maxConnections = CONNECTIONS_MAX
  }

  async #answer({ method, headers, url = '' }: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!LOOPBACK.test(headers.host ?? '')) throw new Refusal(403, 'open this page as 127.0.0.1 or localhost')
    if (method !== 'GET') throw new Refusal(405, 'this page changes nothing; use GET')
    const [, path = '', search] = /^([^?]*)\??(.*)$/s.exec(url)!
    const file = this.#files.get(path)
    if (file !== undefined)
      return void response.writeHead(200, { ...HEADERS, 'Content-Type': file.type }).end(file.bytes)
    if (!timingSafeEqual(hashOf(`${headers[TOKEN_HEADER] ?? ''}`), this.#tokenHash))
      throw new Refusal(
        401,
        'the token is missing or invalid; open the address that fleetctl dashboard printed',
      )
    const query = new URLSearchParams(search)
    if (path === '/api/overview') return this.#overview(response)
    if (path === '/api/unit') return await this.#unit(word(query, 'unit', UNIT_NAME), response)
    if (path !== '/api/journal') throw new Refusal(404, 'there is no such path')
    await this.#journal(word(query, 'unit', UNIT_NAME), word(query, 'machine', MACHINE_ID), response)
  }

  #overview(response: ServerResponse): void {
    this.#begin(response).addEventListener('abort', () => {
      this.#readers.delete(response)
      this.#watch.isShown = this.#readers.size > 0
    })
    this.#readers.set(response, '')
    response.on('drain', () => this.#publish())
    this.#watch.isShown = true
    this.#watch.hurry()
    this.#publish()
  }

  /** Nothing is queued: a slow reader gets the newest overview when it has taken the last. */
  #publish(): void {
    const { seen } = this.#watch
    const isKnown = seen.away !== undefined || seen.apps !== undefined || seen.appdAway !== undefined
    if (this.#readers.size === 0 || !isKnown) return
    const line = jsonLine(advised(overviewOf(seen, Date.now()), this.#advise))
    for (const [response, last] of this.#readers) {
      if (line === last || response.writableNeedDrain) continue
      this.#readers.set(response, line)
      response.write(line)
    }
  }

  async #unit(name: string, response: ServerResponse): Promise<void> {
    const details = await this.#link().details(name, this.#watch.seen)
    if (details === undefined) throw new Refusal(404, 'this unit does not exist any more')
    response.writeHead(200, { ...HEADERS, 'Content-Type': 'application/json' }).end(jsonLine(details))
  }

  async #journal(unit: string, machine: string, response: ServerResponse): Promise<void> {
    const link = this.#link()
    const signal = this.#begin(response)
    for await (const line of link.journal(unit, machine, this.#watch.seen, signal))
      if (!response.write(jsonLine(line))) await once(response, 'drain', { signal })
    response.end()
  }

  #link(): Link {
    const { link } = this.#watch
    if (link === undefined) throw new Refusal(503, 'there is no connection to the cluster')
    return link
  }

  /** Starts a stream, and returns a signal that aborts at its end. */
  #begin(response: ServerResponse): AbortSignal {
    if (this.#streams >= STREAMS_MAX) throw new Refusal(503, 'too many pages are open; close some')
    this.#streams++
    const ended = new AbortController()
    const beat = () => response.writableNeedDrain || response.writableEnded || response.write('\n')
    const timer = setInterval(beat, HEARTBEAT_MS)
    response.once('close', () => {
      this.#streams--
      clearInterval(timer)
      ended.abort()
    })
    response.writeHead(200, { ...HEADERS, 'Content-Type': LINES }).flushHeaders()
    return ended.signal
  }
}

/** A word becomes part of a path on the cluster, so it must not be able to name another. */
function word(query: URLSearchParams, name: string, pattern: RegExp): string {
  const value = query.get(name) ?? ''
  if (!pattern.test(value)) throw new Refusal(400, `${name} is missing or invalid`)
  return value
}

function hashOf(token: string): Buffer {
  return createHash('sha256').update(token).digest()
}
