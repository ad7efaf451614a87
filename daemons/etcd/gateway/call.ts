import type { DescMethod } from '@bufbuild/protobuf'
import type { Call, Method, Receiver } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import type { Peer, Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { errorBody, httpStatusOf, streamErrorLine } from './errors.ts'
import { jsonPieces } from './write-json.ts'

/** A longer message is turned into JSON only as fast as the client reads it. */
const CHUNK_LENGTH = 256 * 1024
const METADATA = /^(?:authorization|grpc-metadata-(.+))$/i

/** `GatewayCall` is a `Call` whose client sent one HTTP request, and reads JSON. */
export class GatewayCall implements Call {
  readonly path: string
  readonly peer: Peer | undefined
  onCancel: (() => void) | undefined
  onDrain: (() => void) | undefined
  /** `onOver` runs once when the call is over, for whatever reason. */
  onOver: (() => void) | undefined
  isOver = false
  isFull = false

  readonly #route: DescMethod
  /** A copy, because the request holds on to its body, and a watch may last for months. */
  readonly #metadata = new Map<string, string>()
  readonly #response: Response
  readonly #headers: string
  readonly #isStream: boolean
  /** The messages that are not written yet, the first perhaps in part. */
  readonly #unsent: Iterator<string, void>[] = []
  #status: Status | undefined
  #receiver: Receiver | undefined
  /** The requests that the receiver has not taken yet, last first. */
  #unread: Uint8Array[] = []
  #isPaused = false
  #isFeeding = false

  /** @param headers lines for the response */
  constructor(route: DescMethod, request: Request, response: Response, headers: string) {
    this.path = `/${route.parent.typeName}/${route.name}`
    const { peer } = request
    // A browser shows its certificate to any page's requests, so the gateway never takes a user from it.
    this.peer = peer && { address: peer.address, isEncrypted: peer.isEncrypted, clientCertificate: undefined }
    this.#route = route
    for (const [header, value] of request.headers().reverse()) {
      const name = METADATA.exec(header)
      if (name !== null) this.#metadata.set((name[1] ?? header).toLowerCase(), value)
    }
    this.#response = response
    this.#headers = headers
    this.#isStream = route.methodKind !== 'unary'
    response.onClose = () => this.cancel()
    response.onDrain = () => this.#drained()
  }

  /** `start` runs a method on the requests of the body. */
  start(method: Method, requests: Uint8Array[]): void {
    this.#guard(() => {
      if (method.takes === 'one') method.run(requests[0]!, this)
      else {
        this.#unread = requests.reverse()
        this.#receiver = method.open(this)
      }
    })
    this.#feed()
  }

  /** `cancel` ends the call against the will of its service. */
  cancel(status?: Status): void {
    if (this.isOver) return
    this.end(status)
    this.onCancel?.()
  }

  metadata(name: string): string | undefined {
    return this.#metadata.get(name)
  }

  send(bytes: Uint8Array, shared?: Uint8Array): void {
    if (this.isOver) return
    this.#unsent.push(this.#piecesOf(bytes, shared))
    if (this.#isStream) this.#flush()
  }

  reply(bytes: Uint8Array): void {
    this.send(bytes)
    this.end()
  }

  end(status?: Status): void {
    if (this.isOver) return
    this.isOver = true
    this.#status = status
    this.#unread = []
    this.onOver?.()
    if (!this.#isStream && status !== undefined) this.#unsent.length = 0
    this.#flush()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#feed()
  }

  #feed(): void {
    if (this.#isFeeding) return
    this.#isFeeding = true
    this.#guard(() => {
      while (this.#receiver !== undefined && !this.#isPaused && !this.isFull && !this.isOver) {
        const receiver = this.#receiver
        const request = this.#unread.pop()
        if (request !== undefined) receiver.message(request)
        else {
          this.#receiver = undefined
          receiver.ended()
        }
      }
    })
    this.#isFeeding = false
  }

  #guard(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (!(error instanceof Status)) this.#response.fail(error)
      this.cancel(error instanceof Status ? error : undefined)
    }
  }

  *#piecesOf(bytes: Uint8Array, shared: Uint8Array | undefined): Generator<string, void> {
    const whole = shared === undefined ? bytes : Buffer.concat([bytes, shared])
    if (this.#isStream) yield '{"result":'
    yield* jsonPieces(this.#route.output, whole)
    if (this.#isStream) yield '}\n'
  }

  #flush(): void {
    const response = this.#response
    if (response.isGone || response.isEnded) this.#unsent.length = 0
    while (!this.isFull && this.#unsent.length > 0) {
      const chunk = this.#nextChunk()
      const isWhole = !this.#isStream && !response.isStarted && this.#unsent.length === 0
      if (isWhole) response.end(200, this.#headers, chunk)
      else {
        if (!response.isStarted) response.start(200, this.#headers)
        this.isFull = !response.write(chunk)
      }
    }
    if (this.isOver && this.#unsent.length === 0 && !response.isEnded) this.#finish()
  }

  #nextChunk(): string {
    let chunk = ''
    while (chunk.length < CHUNK_LENGTH) {
      const piece = this.#unsent[0]!.next()
      if (piece.done === true) {
        this.#unsent.shift()
        break
      }
      chunk += piece.value
    }
    return chunk
  }

  #finish(): void {
    const status = this.#status
    const word = this.#isStream ? streamErrorLine : errorBody
    const last = status === undefined ? '' : word(status)
    if (this.#response.isStarted) this.#response.finish(last)
    else this.#response.end(status === undefined ? 200 : httpStatusOf(status), this.#headers, last)
  }

  #drained(): void {
    this.isFull = false
    this.#flush()
    if (!this.isFull && !this.isOver) this.#guard(() => this.onDrain?.())
    this.#feed()
  }
}
