import { type ClientHttp2Session, connect, type OutgoingHttpHeaders } from 'node:http2'
import type { Call, Method } from '#lib/grpc/call.ts'
import { GrpcServer } from '#lib/grpc/host/server.ts'
import type { GrpcOptions } from '#lib/grpc/router.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import { createServer, type ServerOptions } from '#lib/http/host/server.ts'
import { cutMessages } from './frames.ts'

/** An `Outcome` is what a client has seen of a call. */
export interface Outcome {
  messages: string[]
  /** The code and the message, such as `0` or `5 not here`; undefined without trailers. */
  status: string | undefined
}

interface Teardown {
  teardown(run: () => unknown): void
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

/** `Toy` is the service `toy.Toy`. It leaves the calls of `Hold` and `Listen` to the test. */
export class Toy {
  readonly calls: Call[] = []
  /** The messages of `Hold` and `Listen`, and `ended` and `cancelled`. */
  readonly events: string[] = []
  readonly methods = new Map<string, Method>()

  constructor() {
    this.#unary('Echo', (request, call) => call.reply(request))
    this.#unary('Make', (request, call) => call.reply(Buffer.alloc(Number(text(request)), 'x')))
    this.#unary('Header', (request, call) =>
      call.reply(Buffer.from(call.metadata(text(request)) ?? '-', 'latin1')),
    )
    this.#unary('Who', (_, call) => call.reply(Buffer.from(call.peer?.clientCertificate?.commonName ?? '-')))
    this.#unary('Throw', request => {
      throw request.length === 0
        ? new Error('a bug')
        : new Status(CODE.notFound, Buffer.from(request).toString())
    })
    this.#unary('Hold', (request, call) => this.#keep(call).push(text(request)))
    this.methods.set('/toy.Toy/Listen', {
      takes: 'stream',
      open: call => {
        const events = this.#keep(call)
        return { message: bytes => events.push(text(bytes)), ended: () => events.push('ended') }
      },
    })
    this.methods.set('/toy.Toy/Chat', { takes: 'stream', open: chat })
  }

  #unary(name: string, run: (request: Uint8Array, call: Call) => void): void {
    this.methods.set(`/toy.Toy/${name}`, { takes: 'one', run })
  }

  #keep(call: Call): string[] {
    this.calls.push(call)
    call.onCancel = () => this.events.push('cancelled')
    return this.events
  }
}

/** `chat` echoes each message in two parts, and reads no faster than its client. */
function chat(call: Call) {
  call.onDrain = () => call.resume()
  return {
    message(bytes: Uint8Array): void {
      call.send(bytes.subarray(0, 3), bytes.subarray(3))
      if (call.isFull) call.pause()
    },
    ended: () => call.end(),
  }
}

/** `serveToy` serves a `Toy` on a free port, and `hello` to HTTP/1.1. */
export async function serveToy(t: Teardown, http: Partial<ServerOptions> = {}, options: GrpcOptions = {}) {
  const toy = new Toy()
  const errors: string[] = []
  const onError = (error: Error) => void errors.push(error.message)
  const grpc = new GrpcServer({ onError, ...options })
  grpc.open(toy.methods)
  const server = createServer({
    onRequest: (_, response) => response.end(200, '', 'hello'),
    http2: async () => grpc,
    onError,
    ...http,
  })
  const address = await server.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(() => server.close(0))
  return { toy, grpc, server, errors, port: 'port' in address ? address.port : 0 }
}

/** `dial` connects with `node:http2`. */
export function dial(
  t: Teardown,
  url: string,
  options: Parameters<typeof connect>[1] = {},
): ClientHttp2Session {
  const session = connect(url, options).on('error', () => {})
  t.teardown(() => session.destroy())
  return session
}

/** `openCall` begins a call of the toy service with `node:http2`. */
export function openCall(session: ClientHttp2Session, method: string, more: OutgoingHttpHeaders = {}) {
  const head = { ':method': 'POST', ':path': `/toy.Toy/${method}`, 'content-type': 'application/grpc' }
  const stream = session.request({ ...head, ...more })
  const pieces: Buffer[] = []
  let status: string | undefined
  const take = ({ 'grpc-status': code, 'grpc-message': why = '' }: Record<string, unknown>): void => {
    if (code !== undefined) status = `${code} ${decodeURIComponent(String(why))}`.trim()
  }
  stream.on('response', take).on('trailers', take)
  stream.on('data', (piece: Buffer) => pieces.push(piece)).on('error', () => {})
  const outcome = new Promise<Outcome>(done => {
    const finish = () => done({ messages: cutMessages(Buffer.concat(pieces)).map(text), status })
    stream.on('end', finish).on('close', finish)
  })
  return { stream, outcome }
}

/** `ask` makes a whole call with `node:http2`. */
export function ask(
  session: ClientHttp2Session,
  method: string,
  body: Buffer,
  more: OutgoingHttpHeaders = {},
) {
  const { stream, outcome } = openCall(session, method, more)
  stream.end(body)
  return outcome
}
