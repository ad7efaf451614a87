import type { Line } from '#lib/apps/shapes.ts'
import { serializeUnit } from '#lib/fleet/unit/file.ts'
import { appdEndpoint } from '../../apps/host/endpoint.ts'
import { RequestError } from '../../client.ts'
import type { Context } from '../../command.ts'
import { ApiClient } from '../../drivers/api.ts'
import { connectApi, findPlaces } from '../../host/connect.ts'
import type { ApiTransport } from '../../io.ts'
import { nameOf, type Seen } from '../seen.ts'
import { JOURNAL_LINES_MAX, type JournalLine, type UnitDetails } from '../shapes.ts'

/** The bound for a user who has set none: a tunnel can go silent without closing. */
const REQUEST_MS_MAX = 30_000
const NOT_IMPLEMENTED = 501

/** `StatusError` is an answer other than 200. */
export class StatusError extends RequestError {
  readonly status: number

  constructor(status: number, body: string) {
    super(messageIn(body) ?? `status ${status}`)
    this.status = status
  }
}

/** `Link` is one connection to fleet and appd, through one tunnel. After a failure it is replaced, never repaired. */
export class Link {
  readonly fleet: ApiClient
  readonly #transport: ApiTransport
  readonly #appd: ApiTransport | undefined
  readonly #closing = new AbortController()

  private constructor(fleet: ApiTransport, appd: ApiTransport | undefined) {
    this.fleet = new ApiClient(fleet)
    this.#transport = fleet
    this.#appd = appd
  }

  /** It may wait for the user to answer ssh. @throws Failure if the tunnel does not open */
  static async open(context: Context): Promise<Link> {
    const { connect } = context.settings
    const endpoints = [connect.endpoints[0], appdEndpoint(context)].filter(one => one !== undefined)
    const options = { ...connect, endpoints, timeoutMs: connect.timeoutMs || REQUEST_MS_MAX }
    const places = await findPlaces(options)
    try {
      const [fleet, appd] = await Promise.all(places.map(place => connectApi(options, place)))
      return new Link(fleet!, appd)
    } catch (error) {
      places[0]!.close()
      throw error
    }
  }

  /** It aborts when the link is closed. */
  get signal(): AbortSignal {
    return this.#closing.signal
  }

  async askAppd<T>(path: string): Promise<T> {
    if (this.#appd === undefined) throw new RequestError('appd has no TLS, so it is asked only with --tunnel')
    const { status, body } = await this.#appd.request('GET', path)
    if (status !== 200) throw new StatusError(status, body)
    return JSON.parse(body)
  }

  /** Returns undefined if there is no such unit. */
  async details(name: string, seen: Seen): Promise<UnitDetails | undefined> {
    const [unit, why] = await Promise.all([this.fleet.unit(name), this.fleet.why(name)])
    if (unit === undefined || why === undefined) return undefined
    return {
      text: serializeUnit(unit.options ?? [])
        .trimEnd()
        .split('\n'),
      why: why.reason.replaceAll(/\b[0-9a-f]{32}\b/g, id => nameOf(seen, id)),
      problems: why.machines.flatMap(({ id, problem }) =>
        problem ? { machine: nameOf(seen, id), problem } : [],
      ),
    }
  }

  /** appd reaches every machine, and fleet only those whose API has a TCP port. */
  async *journal(
    unit: string,
    machine: string,
    seen: Seen,
    signal: AbortSignal,
  ): AsyncGenerator<JournalLine> {
    const [name, id] = [unit, machine].map(encodeURIComponent)
    const last = `lines=${JOURNAL_LINES_MAX}`
    if (this.#appd !== undefined && seen.apps !== undefined && seen.listing !== undefined) {
      for await (const json of this.#lines(
        this.#appd,
        `/v1/machines/${id}/journal/${name}?${last}`,
        signal,
      )) {
        const line: Line<unknown> = JSON.parse(json)
        if ('error' in line) throw new RequestError(line.error.message)
        const [, at, text = ''] = /^(\d+) (.*)/s.exec('progress' in line ? line.progress : '') ?? []
        if (at !== undefined) yield { at: Number(at), text }
      }
      return
    }
    const path = `/fleet/v1/units/${name}/journal?machineID=${id}&${last}&follow=true&output=short-unix`
    try {
      for await (const line of this.#lines(this.#transport, path, signal)) {
        const [, seconds = 0, text = line] = /^(\d+\.\d{6}) \S+ (.*)/s.exec(line) ?? []
        yield { at: Math.floor(1000 * Number(seconds)), text }
      }
    } catch (error) {
      if (!(error instanceof StatusError) || error.status !== NOT_IMPLEMENTED) throw error
      throw new RequestError('without the mesh only SSH reaches this journal; run the command below')
    }
  }

  close(): void {
    this.#closing.abort()
    this.fleet.close()
    this.#appd?.close()
  }

  async *#lines(transport: ApiTransport, path: string, signal: AbortSignal): AsyncGenerator<string> {
    const { status, lines } = await transport.stream(path, AbortSignal.any([signal, this.signal]))
    if (status === 200) return yield* lines
    for await (const line of lines) throw new StatusError(status, line)
    throw new StatusError(status, '')
  }
}

/** `reasonOf` says why a request failed, without the local socket of the tunnel and the original's prefix. */
export function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  if (error instanceof RequestError && error.cause !== undefined) return reasonOf(error.cause)
  return error.message.replace(/^(googleapi: Error \d+|Failed building SSH client): /, '')
}

function messageIn(body: string): string | undefined {
  try {
    return JSON.parse(body).error.message
  } catch {
    return undefined
  }
}
