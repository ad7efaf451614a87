import { constants } from 'node:crypto'
import type { Socket } from 'node:net'
import {
  createServer,
  type DetailedPeerCertificate,
  type TLSSocket,
  type TlsOptions,
  type Server as TlsServer,
} from 'node:tls'
import { trustMachine } from '../../tls/host/trust.ts'
import { alertWords, refusalWords } from '../../tls/words.ts'
import { headerLine } from '../header.ts'
import { http2Refusal, protocolOf } from '../preface.ts'
import { CERTIFICATE_HEADER, certificateRefused } from '../refusal.ts'
import { type Reply, textError } from '../reply.ts'
import { statusLine } from '../status.ts'

const HANDSHAKE_TIMEOUT_MS = 10_000
/** The time that a rejected client gets to send its request and read the reason. */
const STRANGER_MS_MAX = 3_000
/** gRPC clients reconnect at once after a GOAWAY, so its delay keeps a rejected one from spinning. */
const HTTP2_REFUSAL_DELAY_MS = 500

/**
 * `ClientCheck` says why a client is refused although its certificate has been verified, or gives undefined.
 *
 * @param address the client's; '' on a unix socket
 */
export type ClientCheck = (
  certificate: DetailedPeerCertificate,
  address: string,
) => string | undefined | Promise<string | undefined>

/** `ServerTls` adds a check of its own to the options of node:tls. It applies where certificates are required. */
export interface ServerTls extends TlsOptions {
  checkClient?: ClientCheck
}

export interface SecureEvents {
  /**
   * Called for an accepted client. `raw` is the socket passed to `accept`; undefined for a unix socket, which has no
   * address.
   */
  onSecure(socket: TLSSocket, raw: Socket | undefined): void
  /** Called for a rejected client. The error names it and the reason, in the original's words. */
  onRejected(error: Error): void
  /** Builds the response to a client without the required certificate. */
  stranger?: ((why: string) => Reply) | undefined
}

/**
 * `TlsAcceptor` runs a server's TLS handshakes and decides which clients to accept.
 *
 * Node can require certificates itself, but then hangs up on a client without a valid one, and neither side learns why.
 * So `TlsAcceptor` completes the handshake, and answers whatever such a client sends with the reason alone. None of the
 * client's bytes are parsed as a request.
 */
export class TlsAcceptor {
  readonly #server: TlsServer
  readonly #events: SecureEvents
  /** Sockets in their handshake, by address, because Node does not link a TLS socket to its raw socket. */
  readonly #within = new Map<string, Socket>()
  #checkClient: ClientCheck | undefined

  constructor(options: ServerTls, events: SecureEvents) {
    this.#events = events
    this.#checkClient = options.checkClient
    if (options.requestCert === true && options.ca === undefined) trustMachine()
    const isDemanding = options.requestCert === true && options.rejectUnauthorized !== false
    const server = createServer({
      minVersion: 'TLSv1.2',
      ALPNProtocols: ['http/1.1'],
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      ...this.#contextOf(options),
      rejectUnauthorized: false,
    })
    this.#server = server
    server.on('secureConnection', socket => {
      const from = addressOf(socket)
      const raw = from === '' ? undefined : this.#within.get(from)
      this.#within.delete(from)
      const why = isDemanding ? (refusalOf(socket) ?? this.#check(socket)) : undefined
      if (!(why instanceof Promise)) return this.#settle(socket, raw, why)
      socket.on('error', () => {}) // 'close' follows.
      void why.catch(String).then(found => socket.destroyed || this.#settle(socket, raw, found))
    })
    server.on('tlsClientError', (error, socket) => {
      // Node has no address for a client that has hung up. The close listener in `accept` reports that case.
      const from = addressOf(socket)
      if (this.#within.delete(from)) this.#reject(from, describe(error), socket.servername)
      socket.destroy()
    })
  }

  /** Begins the handshake of a connection. */
  accept(socket: Socket): void {
    const from = addressOf(socket)
    this.#within.set(from, socket)
    // A client that half-closes during the handshake is done.
    socket.allowHalfOpen = false
    socket.once('close', () => {
      // A client that sent nothing only checked whether the port is open.
      if (this.#within.delete(from) && socket.bytesRead > 0) this.#reject(from, 'EOF')
    })
    this.#server.emit('connection', socket)
  }

  /** Sets the certificates for future handshakes. The check of clients stays unless another is given. */
  setCertificates(options: ServerTls): void {
    this.#checkClient = options.checkClient ?? this.#checkClient
    this.#server.setSecureContext(this.#contextOf(options))
  }

  /** `#contextOf` turns resumption off for a check: a resumed session lacks the intermediates that it has to see. */
  #contextOf(options: TlsOptions): TlsOptions {
    if (this.#checkClient === undefined) return options
    return { ...options, secureOptions: (options.secureOptions ?? 0) | constants.SSL_OP_NO_TICKET }
  }

  #check(socket: TLSSocket): ReturnType<ClientCheck> {
    return this.#checkClient?.(socket.getPeerCertificate(true), socket.remoteAddress ?? '')
  }

  #settle(socket: TLSSocket, raw: Socket | undefined, refusal: string | undefined): void {
    if (refusal !== undefined) {
      this.#turnAway(socket, refusal)
      return
    }
    socket.allowHalfOpen = true
    this.#events.onSecure(socket, raw)
  }

  #turnAway(socket: TLSSocket, why: string): void {
    this.#reject(addressOf(socket), why, socket.servername)
    const timer = setTimeout(() => socket.destroy(), STRANGER_MS_MAX)
    socket.on('error', () => {}) // 'close' follows.
    socket.on('close', () => clearTimeout(timer))
    // Further input is discarded: closing at once would make the client lose the answer.
    socket.once('data', (first: Buffer) => {
      if (protocolOf(first) !== 'h2') socket.end(this.#http1Refusal(why))
      else setTimeout(() => socket.end(http2Refusal(certificateRefused(why))), HTTP2_REFUSAL_DELAY_MS).unref()
    })
  }

  #http1Refusal(why: string): string {
    const { status, headers, body } = (this.#events.stranger ?? explain)(why)
    const more = `Content-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n`
    return statusLine(status) + headers + headerLine(CERTIFICATE_HEADER, why) + more + body
  }

  #reject(from: string, why: string, serverName: string | false | null = ''): void {
    const details = `(error ${JSON.stringify(why)}, ServerName ${JSON.stringify(serverName || '')})`
    this.#events.onRejected(new Error(`rejected connection from ${JSON.stringify(from)} ${details}`))
  }
}

/** `refusalOf` says why a client has not proved who it is; undefined when it has. */
function refusalOf(socket: TLSSocket): string | undefined {
  // Check even an authorized session: a resumed one may have begun without a certificate.
  if (socket.getPeerCertificate().raw === undefined) return "tls: client didn't provide a certificate"
  if (socket.authorized) return undefined
  const code = String(socket.authorizationError)
  return `tls: failed to verify client certificate: ${refusalWords(code) ?? code}`
}

function explain(why: string): Reply {
  return textError(403, certificateRefused(why))
}

function describe(error: Error & { code?: string; reason?: string }): string {
  const { code = '', message, reason } = error
  return alertWords(message) ?? refusalWords(code) ?? reason ?? message.split('\n')[0]!
}

function addressOf({ remoteAddress, remotePort }: Socket): string {
  if (remoteAddress === undefined) return ''
  return remoteAddress.includes(':') ? `[${remoteAddress}]:${remotePort}` : `${remoteAddress}:${remotePort}`
}
