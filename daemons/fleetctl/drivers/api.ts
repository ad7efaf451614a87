import { jobOfBody, machineOfBody, whyBody } from '#lib/fleet/registry/bodies.ts'
import {
  compactBody,
  type EventBody,
  type LookBody,
  type MachineBody,
  type Page,
  type RestartBody,
  type StatusBody,
  type UnitBody,
  type UnitStateBody,
  type WhyBody,
  wholeUnit,
} from '#lib/fleet/shapes.ts'
import { type Client, type JournalOptions, RequestError } from '../client.ts'
import type { ApiReply, ApiTransport } from '../io.ts'

/** `ApiFailure` is an error response of the API, worded as in the original's client. */
export class ApiFailure extends RequestError {
  readonly status: number

  constructor(status: number, message: string) {
    super(`googleapi: Error ${status}: ${message}`)
    this.status = status
  }
}

const PREFIX = '/fleet/v1'
/** Guards against a server that sends pages without end. */
const PAGES_MAX = 100_000
/** The most units read in one request. The server accepts more. */
const BULK_UNITS_MAX = 500
/** The limits of one bulk write. A cluster under emulation must answer before the client times out. */
const PUT_UNITS_MAX = 25
const PUT_CHARS_MAX = 200_000

/** These statuses mean that the server, or one of its machines, does not support the operation. */
const UNKNOWN_WAY: readonly number[] = [404, 405, 501]
const EVENT_PREFIX = 'data: '

/** `ApiClient` uses the HTTP API of a fleetd, ours or the original. */
export class ApiClient implements Client {
  readonly #transport: ApiTransport
  #hasBulk = true

  constructor(transport: ApiTransport) {
    this.#transport = transport
  }

  async units(): Promise<UnitBody[]> {
    return (await this.#list('units', page => page.units)).map(wholeUnit)
  }

  async states(name?: string): Promise<UnitStateBody[]> {
    const filter = name === undefined ? '' : `&unitName=${encodeURIComponent(name)}`
    return await this.#list('state', page => page.states, filter)
  }

  async machines(): Promise<MachineBody[]> {
    return await this.#list('machines', page => page.machines)
  }

  async setMetadata(machineId: string, key: string, value: string | undefined): Promise<void> {
    const change = value === undefined ? { op: 'remove' } : { op: 'add', value: { value } }
    check(await this.#send('PATCH', 'machines', [{ ...change, path: `/${machineId}/metadata/${key}` }]))
  }

  async unit(name: string): Promise<UnitBody | undefined> {
    const unit = await this.#find<UnitBody>(`units/${encodeURIComponent(name)}`)
    return unit === undefined ? undefined : wholeUnit(unit)
  }

  async put(unit: UnitBody): Promise<void> {
    check(await this.#send('PUT', `units/${encodeURIComponent(unit.name)}`, unit))
  }

  async getBulk(names: readonly string[]): Promise<LookBody | undefined> {
    const bulk: LookBody = { units: [], states: [] }
    for (let from = 0; from < names.length; from += BULK_UNITS_MAX) {
      const part = names.slice(from, from + BULK_UNITS_MAX)
      const reply = await this.#sendBulk('get', { names: part })
      if (reply === undefined) return undefined
      const { units, states } = JSON.parse(reply.body) as LookBody
      bulk.units.push(...units.map(wholeUnit))
      bulk.states.push(...states)
    }
    return bulk
  }

  async putBulk(units: readonly UnitBody[]): Promise<boolean> {
    const [first = [], ...more] = inParts(units)
    if (first.length === 0 || (await this.#sendBulk('put', { units: first })) === undefined) return false
    // Send the batches in turn: each already causes as many concurrent writes as a slow store can take.
    for (const part of more) await this.#sendBulk('put', { units: part })
    return true
  }

  async destroy(name: string): Promise<boolean> {
    const reply = await this.#send('DELETE', `units/${encodeURIComponent(name)}`)
    if (reply.status === 404) return false
    check(reply)
    return true
  }

  async restart(name: string, body: RestartBody): Promise<string | undefined> {
    const reply = await this.#send('PUT', `units/${encodeURIComponent(name)}/restart`, body)
    if (UNKNOWN_WAY.includes(reply.status)) return undefined
    return (JSON.parse(check(reply).body) as RestartBody).id
  }

  async why(name: string): Promise<WhyBody | undefined> {
    const why = await this.#find<WhyBody>(`units/${encodeURIComponent(name)}/why`)
    if (why !== undefined || (await this.unit(name)) === undefined) return why
    // The original daemon has no such endpoint, but its listings are enough to compute the answer.
    const [units, machines] = [await this.units(), await this.machines()]
    const jobs = units.map(jobOfBody)
    const job = jobs.find(one => one.name === name)
    return job === undefined ? undefined : compactBody(whyBody(job, jobs, machines.map(machineOfBody)))
  }

  async status(name: string, machineId: string): Promise<StatusBody | undefined> {
    const query = `?machineID=${encodeURIComponent(machineId)}`
    const reply = await this.#send('GET', `units/${encodeURIComponent(name)}/status${query}`)
    return UNKNOWN_WAY.includes(reply.status) ? undefined : (JSON.parse(check(reply).body) as StatusBody)
  }

  async journal(name: string, options: JournalOptions): Promise<AsyncIterable<string> | undefined> {
    const query = new URLSearchParams({
      machineID: options.machineId,
      lines: String(options.lines),
      follow: String(options.follow),
      output: options.output,
    })
    return await this.#stream(`units/${encodeURIComponent(name)}/journal?${query.toString()}`)
  }

  async events(): Promise<AsyncIterable<EventBody> | undefined> {
    const lines = await this.#stream('events')
    return lines === undefined ? undefined : eventsOf(lines)
  }

  close(): void {
    this.#transport.close()
  }

  async #list<T>(resource: string, itemsOf: (page: Page) => T[] | undefined, filter = ''): Promise<T[]> {
    const items: T[] = []
    let token = ''
    for (let pages = 0; pages < PAGES_MAX; pages++) {
      const more = token === '' ? '' : `&nextPageToken=${encodeURIComponent(token)}`
      const page = JSON.parse(
        check(await this.#send('GET', `${resource}?alt=json${filter}${more}`)).body,
      ) as Page
      items.push(...(itemsOf(page) ?? []))
      token = page.nextPageToken ?? ''
      if (token === '') return items
    }
    throw new RequestError(`the listing of ${resource} does not end`)
  }

  /** Returns undefined if the server has no bulk endpoints, and then does not try them again. */
  async #sendBulk(way: 'get' | 'put', body: unknown): Promise<ApiReply | undefined> {
    if (!this.#hasBulk) return undefined
    const reply = await this.#send('POST', `bulk/${way}`, body)
    this.#hasBulk = !UNKNOWN_WAY.includes(reply.status)
    return this.#hasBulk ? check(reply) : undefined
  }

  async #find<T>(resource: string): Promise<T | undefined> {
    const reply = await this.#send('GET', resource)
    return reply.status === 404 ? undefined : (JSON.parse(check(reply).body) as T)
  }

  async #stream(resource: string): Promise<AsyncIterable<string> | undefined> {
    const { status, lines } = await this.#transport.stream(`${PREFIX}/${resource}`)
    if (status === 200) return lines
    // Drain the response, or it keeps its connection open.
    let body = ''
    for await (const line of lines) body += line
    if (UNKNOWN_WAY.includes(status)) return undefined
    check({ status, body })
    return lines
  }

  async #send(method: string, resource: string, body?: unknown): Promise<ApiReply> {
    const text = body === undefined ? undefined : JSON.stringify(body)
    return await this.#transport.request(method, `${PREFIX}/${resource}`, text)
  }
}

/** `eventsOf` extracts the cluster's events from a stream of server-sent events. */
async function* eventsOf(lines: AsyncIterable<string>): AsyncGenerator<EventBody> {
  for await (const line of lines) {
    if (line === 'event: lost')
      throw new RequestError('events came faster than they could be read; run the command again')
    if (line.startsWith(`${EVENT_PREFIX}{"`)) yield JSON.parse(line.slice(EVENT_PREFIX.length)) as EventBody
  }
}

/** `inParts` splits units into batches that each fit one request. */
function inParts(units: readonly UnitBody[]): UnitBody[][] {
  const parts: UnitBody[][] = []
  let chars = Number.POSITIVE_INFINITY
  for (const unit of units) {
    const unitChars = JSON.stringify(unit).length
    if (chars + unitChars > PUT_CHARS_MAX || parts.at(-1)!.length >= PUT_UNITS_MAX) {
      parts.push([])
      chars = 0
    }
    parts.at(-1)!.push(unit)
    chars += unitChars
  }
  return parts
}

function check(reply: ApiReply): ApiReply {
  if (reply.status < 300) return reply
  throw new ApiFailure(reply.status, messageOf(reply.body))
}

function messageOf(body: string): string {
  try {
    return (JSON.parse(body) as { error: { message: string } }).error.message
  } catch {
    return body.trim()
  }
}
