import { type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { type AppBody, type Line, WAIT_MS_MAX } from '#lib/apps/shapes.ts'
import { errorCode } from '#lib/errors.ts'
import { LineSplitter } from '#lib/http/lines.ts'
import { jsonIn } from '#lib/object.ts'
import { printable } from '#lib/printable.ts'
import type { Context } from '../../command.ts'
import { findPlace, type Place } from '../../host/connect.ts'
import { Failure } from '../../io.ts'
import { linesText } from '../text.ts'
import { appdEndpoint } from './endpoint.ts'

/** appd sends something at least every `WAIT_MS_MAX`, but may have to start first on a slow machine. */
const SILENCE_MS_MAX = WAIT_MS_MAX + 95_000
const LINE_BYTES_MAX = 64 * 1024 * 1024
const NEEDS = "apps need coreos.mesh.secret in the machines' user-data, and a release that has appd"

/** `AppdError` has the status of appd's answer, or 0 if there was none. */
export class AppdError extends Failure {
  readonly code: number

  constructor(message: string, code: number) {
    super(printable(message))
    this.code = code
  }
}

type Body = object | AsyncIterable<Uint8Array>

/** `Appd` is the client of appd's API. It reaches appd on the machine on which fleetctl reaches fleet. */
export class Appd {
  readonly #context: Context
  #place: Promise<Place> | undefined
  #hasAnswered = false

  constructor(context: Context) {
    this.#context = context
  }

  /** Returns undefined if there is no such app. With `after` it waits a while for a change. */
  async app(name: string, after?: string): Promise<AppBody | undefined> {
    const query = after === undefined ? '' : `?after=${encodeURIComponent(after)}`
    return await this.json<AppBody>('GET', appPath(name) + query).catch(error => {
      if (error instanceof AppdError && error.code === 404) return undefined
      throw error
    })
  }

  async json<T>(method: string, path: string, body?: Body): Promise<T> {
    return parse(
      await text(await this.open(method, path, body)).catch(error => Promise.reject(this.#lost(error))),
    )
  }

  /** Returns the result of a long call, which is a GET if it has no body. By default its progress goes to stderr. */
  async lines<T>(
    path: string,
    body: object | undefined,
    progress = (line: string): void => this.#context.io.err(linesText([line])),
    signal?: AbortSignal,
  ): Promise<T> {
    const input = await this.open(body === undefined ? 'GET' : 'POST', path, body, signal)
    // readline would also end a line at U+2028, which JSON allows in a string.
    const splitter = new LineSplitter(LINE_BYTES_MAX)
    try {
      for await (const chunk of input)
        for (const json of splitter.push(chunk) ?? ['']) {
          const line = parse<Line<T>>(json)
          if ('result' in line) return line.result
          if ('error' in line) throw new AppdError(line.error.message, line.error.code)
          if (line.progress !== '') progress(line.progress)
        }
    } catch (error) {
      throw this.#lost(error)
    }
    throw this.#lost(new Error('the connection was closed'))
  }

  /** Returns the body of a good answer. @throws AppdError */
  async open(method: string, path: string, body?: Body, signal?: AbortSignal): Promise<IncomingMessage> {
    if (this.#context.settings.isDebug) this.#context.io.err(`${method} ${path}\n`)
    this.#place ??= findPlace({ ...this.#context.settings.connect, endpoints: [this.#endpoint()] })
    const { url, socketPath } = await this.#place
    const isStream = body !== undefined && Symbol.asyncIterator in body
    const headers =
      body === undefined ? {} : { 'Content-Type': isStream ? 'application/x-tar' : 'application/json' }
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      const call = request(
        url + path,
        { method, headers, socketPath, agent: false, timeout: SILENCE_MS_MAX, ...(signal && { signal }) },
        resolve,
      )
      call.on('error', error => reject(this.#lost(error)))
      call.on('timeout', () => call.destroy(new Error(`it was silent for ${SILENCE_MS_MAX / 1000} s`)))
      if (!isStream) return void call.end(body === undefined ? undefined : JSON.stringify(body))
      // A file that cannot be read is not the fault of the connection.
      const read = async function* () {
        try {
          yield* body as AsyncIterable<Uint8Array>
        } catch (error) {
          reject(error)
          throw error
        }
      }
      pipeline(read, call).catch(() => {})
    })
    this.#hasAnswered = true
    const code = answer.statusCode ?? 0
    if (code < 300) return answer
    const said = await text(answer).catch(() => '')
    const message = said.startsWith('{')
      ? parse<{ error?: { message?: string } }>(said).error?.message
      : undefined
    throw new AppdError(message ?? `appd answers with status ${code}`, code)
  }

  /** Closes the tunnel, if there is one. The next call opens another. */
  async close(): Promise<void> {
    const place = await this.#place?.catch(() => undefined)
    this.#place = undefined
    place?.close()
  }

  #endpoint(): string {
    const { settings, io } = this.#context
    if (settings.driver !== 'API' && !io.env.FLEETCTL_APPS_ENDPOINT)
      throw new Failure('apps need a machine to talk to; leave out --driver=etcd', 2)
    const endpoint = appdEndpoint(this.#context)
    if (endpoint !== undefined) return endpoint
    throw new Failure("appd has no TLS, so the app's secrets would travel unencrypted; use --tunnel HOST", 2)
  }

  #lost(error: unknown): unknown {
    if (error instanceof Failure) return error
    const isLocal = this.#context.settings.connect.tunnel === '' && this.#endpoint().startsWith('unix:')
    const hint =
      errorCode(error) === 'EACCES'
        ? 'use sudo, or join the group fleet'
        : `${isLocal ? "on your own computer run it beside cluster/, or set FLEETCTL_TUNNEL to a machine's address; " : ''}${NEEDS}`
    return new AppdError(
      `appd does not answer (${(error as Error).message})${this.#hasAnswered ? '' : `; ${hint}`}`,
      0,
    )
  }
}

/** `isPassing` tells whether a later try may succeed: a connection or tunnel is lost, or appd lacks what it needs. */
export function isPassing(error: unknown): error is Failure {
  return error instanceof Failure && !(error instanceof AppdError && error.code >= 400 && error.code < 500)
}

/** `isUnknownPath` tells whether appd is too old for a request about an app that exists. */
export function isUnknownPath(error: unknown): boolean {
  return error instanceof AppdError && error.code === 404
}

/** `appPath` returns the path of an app in the API. */
export function appPath(name: string): string {
  return `/v1/apps/${encodeURIComponent(name)}`
}

function parse<T>(json: string): T {
  const value = jsonIn(json)
  if (value === undefined) throw new AppdError('the answer of appd is cut off, or not JSON', 0)
  return value as T
}
