import { parseMediaType } from '#lib/http/media-type.ts'
import { methodNotAllowed } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import type { Guard } from '../auth/guard.ts'
import { Failure, type MemberService } from '../member/service.ts'
import { type Answer, answerError, answerRead, answerWrite } from '../store/answer.ts'
import { INVALID_FORM, RAFT_INTERNAL, StoreError, UNAUTHORIZED } from '../store/errors.ts'
import {
  delayed,
  type KeysRequest,
  type Method,
  type ReadRequest,
  readRequest,
  type WriteRequest,
} from '../store/request.ts'
import { type ApiContext, clusterHeader, JSON_TYPE, send, storeTime } from './context.ts'
import type { Watches } from './host/watches.ts'
import { type Kind, kindOf, type Traffic } from './traffic.ts'

export const KEYS = '/v2/keys'
/** The largest form, the same as in Go. */
export const FORM_BYTES_MAX = 10 * 1024 * 1024
const FORM_TYPE = 'application/x-www-form-urlencoded'
/** In the order in which the original names them. */
const METHODS: readonly string[] = ['HEAD', 'GET', 'PUT', 'POST', 'DELETE']

/**
 * `Keys` answers `/v2/keys` (docs/protocols/etcd.md, "Requests"). It turns a request into an operation, a read or a
 * watch, and the result into an answer. Nearly all requests come through here, so it makes the headers in advance.
 */
export class Keys {
  readonly #service: MemberService
  readonly #now: () => number
  readonly #storeTime: () => number
  readonly #watches: Watches
  readonly #guard: Guard
  readonly #clock: () => number
  readonly #traffic: Traffic
  /** The `Content-Type` and `X-Etcd-Cluster-Id` headers. */
  readonly #head: string
  /** The headers of the last successful answer. All reads between two writes share them. */
  readonly #last = { index: -1, committedIndex: -1, term: -1, text: '' }

  constructor({ service, now, clock, traffic }: ApiContext, watches: Watches, guard: Guard) {
    this.#guard = guard
    this.#clock = clock
    this.#traffic = traffic
    this.#service = service
    this.#now = now
    this.#storeTime = () => storeTime({ service, now })
    this.#watches = watches
    this.#head = JSON_TYPE + clusterHeader(service)
  }

  /** @param path percent-decoded */
  answer(request: Request, path: string, response: Response, cors: string): void {
    const { method, query } = request
    if (!METHODS.includes(method)) {
      send(response, cors, methodNotAllowed(METHODS))
      return
    }
    if (request.bodyTooLarge) {
      this.#refuse(response, cors, new StoreError(INVALID_FORM, 'http: request body too large', 0))
      return
    }
    const has = hasForm(request)
    if (typeof has === 'string') {
      this.#refuse(response, cors, new StoreError(INVALID_FORM, has, 0))
      return
    }
    const form = has ? request.bodyLatin1() : ''
    const key = path.slice(KEYS.length)
    const askedMs = this.#now()
    const wanted = readRequest(method as Method, key, query, form, askedMs)
    if (wanted instanceof StoreError) {
      this.#refuse(response, cors, wanted)
      return
    }
    const kind = kindOf(wanted, method)
    if (this.#guard.isOpen) this.#do(wanted, response, cors, kind)
    else
      this.#guard.mayUse(
        request,
        key,
        method !== 'GET' && method !== 'HEAD',
        isRecursive(wanted),
        response.guard(may => {
          if (response.isGone) return
          if (may) this.#do(delayed(wanted, this.#now() - askedMs), response, cors, kind)
          else this.#refuse(response, cors, new StoreError(UNAUTHORIZED, 'Insufficient credentials', 0))
        }),
      )
  }

  #do(wanted: KeysRequest, response: Response, cors: string, kind: Kind): void {
    this.#traffic.received(kind)
    if (wanted.kind === 'write') this.#write(wanted, response, cors, kind)
    else if (wanted.kind === 'read') this.#read(wanted, response, cors, kind)
    else {
      const refused = this.#watches.begin(wanted, response, cors)
      if (refused === undefined) this.#traffic.watched()
      else this.#finish(response, cors, answerError(refused), kind, 0)
    }
  }

  #write({ operation, noValueOnSuccess }: WriteRequest, response: Response, cors: string, kind: Kind): void {
    const beganMs = this.#clock()
    this.#service.write(
      operation,
      response.guard(result => {
        if (result instanceof Failure) this.#finish(response, cors, answerFailure(result), kind, beganMs)
        else if (result !== undefined) {
          const answer = answerWrite(result, noValueOnSuccess, this.#storeTime(), this.#service.wallAheadMs)
          this.#finish(response, cors, answer, kind, beganMs)
        }
      }),
    )
  }

  #read(wanted: ReadRequest, response: Response, cors: string, kind: Kind): void {
    const service = this.#service
    const beganMs = this.#clock()
    if (!wanted.quorum) {
      this.#finish(response, cors, this.#answerRead(wanted), kind, beganMs)
      return
    }
    service.readBarrier(
      response.guard(failure => {
        if (failure !== undefined) this.#finish(response, cors, answerFailure(failure), kind, beganMs)
        else this.#finish(response, cors, this.#answerRead(wanted), kind, beganMs)
      }),
    )
  }

  #answerRead(wanted: ReadRequest): Answer {
    const { store, wallAheadMs } = this.#service
    return answerRead(store, wanted, this.#storeTime(), wallAheadMs)
  }

  /** Counts and sends. */
  #finish(response: Response, cors: string, answer: Answer, kind: Kind, beganMs: number): void {
    if (answer.isError) this.#traffic.failed(kind, answer.status)
    else this.#traffic.succeeded(kind, this.#clock() - beganMs)
    this.#send(response, cors, answer)
  }

  #refuse(response: Response, cors: string, error: StoreError): void {
    this.#send(response, cors, answerError(error))
  }

  #send(response: Response, cors: string, { status, index, isError, body }: Answer): void {
    response.end(status, cors + (isError ? this.#storeHeaders(index) : this.#allHeaders(index)), body)
  }

  #storeHeaders(index: number): string {
    return `${this.#head}X-Etcd-Index: ${index}\r\n`
  }

  #allHeaders(index: number): string {
    const last = this.#last
    const { committedIndex, term } = this.#service
    if (last.index !== index || last.committedIndex !== committedIndex || last.term !== term) {
      last.index = index
      last.committedIndex = committedIndex
      last.term = term
      last.text = this.#storeHeaders(index) + raftHeaders(this.#service)
    }
    return last.text
  }
}

/** `answerFailure` builds the answer to a failed write or read. */
export function answerFailure(failure: Failure): Answer {
  return answerError(new StoreError(RAFT_INTERNAL, failure.text, 0))
}

/** `isRecursive` tells whether a request also covers everything below its key. */
function isRecursive(wanted: KeysRequest): boolean {
  if (wanted.kind !== 'write') return wanted.recursive
  return wanted.operation.type === 'delete' && wanted.operation.recursive
}

/** `raftHeaders` reports this member's commit index and term. The headers accompany the store's answers. */
export function raftHeaders({ committedIndex, term }: MemberService): string {
  return `X-Raft-Index: ${committedIndex}\r\nX-Raft-Term: ${term}\r\n`
}

/**
 * `hasForm` returns whether the body is a form, or an error text for a malformed content type. Any other body counts as
 * empty (docs/protocols/etcd.md, "Transport").
 */
function hasForm(request: Request): boolean | string {
  if (request.method !== 'PUT' && request.method !== 'POST') return false
  const type = request.header('content-type')
  if (type === undefined) return false
  if (type === FORM_TYPE) return request.bodyBytes > 0
  const read = parseMediaType(type)
  if ('problem' in read) return read.problem
  return read.type === FORM_TYPE && request.bodyBytes > 0
}
