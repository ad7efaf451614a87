import { canonicalPath, encodeForm } from '#lib/etcd/url.ts'
import { jsonMessage, methodNotAllowed } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { jsonIn } from '#lib/object.ts'
import type { Guard } from '../auth/guard.ts'
import { Failure, type MemberService } from '../member/service.ts'
import { answerError, answerWrite } from '../store/answer.ts'
import { StoreError } from '../store/errors.ts'
import { delayed, readRequest, type WriteRequest } from '../store/request.ts'
import { type ApiContext, clusterHeader, JSON_TYPE, send, storeTime } from './context.ts'
import { answerFailure } from './keys.ts'
import type { Traffic } from './traffic.ts'

export const WRITES = '/v2/writes'
export const WRITES_MAX = 1000
/** Fields of a write beside its key: the parameters of `PUT /v2/keys`. */
const FIELDS: ReadonlySet<string> = new Set([
  'value',
  'dir',
  'ttl',
  'refresh',
  'prevExist',
  'prevValue',
  'prevIndex',
])

/** A write of a list, or why it is refused. */
export interface Write {
  key: string
  wanted: WriteRequest | StoreError
}

/**
 * `Writes` answers `/v2/writes`, which the original does not have
 * (docs/protocols/etcd.md, "Many writes in one request"): each write is independent, as if it had come by `PUT
 * /v2/keys`, and has its line in the answer.
 */
export class Writes {
  readonly #service: MemberService
  readonly #guard: Guard
  readonly #traffic: Traffic
  readonly #now: () => number
  readonly #clock: () => number

  constructor({ service, now, clock, traffic }: ApiContext, guard: Guard) {
    this.#service = service
    this.#guard = guard
    this.#traffic = traffic
    this.#now = now
    this.#clock = clock
  }

  answer(request: Request, response: Response, cors: string): void {
    if (request.method !== 'POST') {
      send(response, cors, methodNotAllowed(['POST']))
      return
    }
    const askedMs = this.#now()
    const writes = request.bodyTooLarge
      ? 'the body is too large'
      : readWrites(request.body.toString('utf8'), askedMs)
    if (typeof writes === 'string') {
      send(response, cors, jsonMessage(400, writes))
      return
    }
    const keys = writes.map(({ key }) => key)
    this.#guard.mayWriteAll(
      request,
      keys,
      response.guard(may => {
        if (response.isGone) return
        if (may) this.#do(writes, response, cors, this.#now() - askedMs)
        else send(response, cors, jsonMessage(401, 'Insufficient credentials'))
      }),
    )
  }

  /** `#do` proposes all writes in one turn, so that the cluster commits them together. */
  #do(writes: readonly Write[], response: Response, cors: string, lateMs: number): void {
    const service = this.#service
    const lines: string[] = []
    let missing = writes.length
    const finish = (at: number, line: string): void => {
      lines[at] = line
      missing--
      if (missing === 0) response.end(200, cors + JSON_TYPE + clusterHeader(this.#service), lines.join(''))
    }
    const beganMs = this.#clock()
    for (const [at, { wanted }] of writes.entries()) {
      if (wanted instanceof StoreError) {
        finish(at, answerError(wanted).body)
        continue
      }
      this.#traffic.received('PUT')
      this.#service.write(
        delayed(wanted, lateMs).operation,
        response.guard(result => {
          const nowMs = storeTime({ service, now: this.#now })
          const answer =
            result instanceof Failure
              ? answerFailure(result)
              : answerWrite(result!, false, nowMs, service.wallAheadMs)
          if (answer.isError) this.#traffic.failed('PUT', answer.status)
          else this.#traffic.succeeded('PUT', this.#clock() - beganMs)
          finish(at, answer.body)
        }),
      )
    }
  }
}

/** `readWrites` parses a list of writes. It returns an error text if the list as a whole is invalid. */
export function readWrites(body: string, nowMs: number): Write[] | string {
  const list = jsonIn(body)
  if (!Array.isArray(list) || list.length === 0) return 'the body must be a list of writes in JSON'
  if (list.length > WRITES_MAX)
    return `${list.length} writes are too many for one request: ${WRITES_MAX} are allowed`
  const writes: Write[] = []
  for (const [at, item] of list.entries()) {
    const { key: given, ...fields } = (typeof item === 'object' ? item : null) ?? {}
    if (typeof given !== 'string' || !given.startsWith('/'))
      return `write ${at + 1}: key must be a path that begins with /`
    // A request's path arrives normalized, but this key does not. It must be normalized before the permission check.
    const key = canonicalPath(given)
    const wrong = Object.entries(fields).find(([name, value]) => !FIELDS.has(name) || !isPlain(value))
    if (wrong !== undefined)
      return `write ${at + 1}: ${wrong[0]} is an unknown field, or is not a string, number or boolean`
    const wanted = readRequest('PUT', key, '', encodeForm(fields as Record<string, string>), nowMs)
    // A PUT never parses as a read or a watch.
    writes.push({ key, wanted: wanted as WriteRequest | StoreError })
  }
  return writes
}

function isPlain(value: unknown): boolean {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
}
