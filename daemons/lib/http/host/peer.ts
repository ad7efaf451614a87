import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { namesOf } from '../../tls/host/names.ts'
import type { ClientCertificate, Peer } from '../request.ts'

/** `certificateOf` reads a client's verified certificate from the handshake. */
export function certificateOf(socket: Socket): ClientCertificate | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined
  // Node returns null once the socket is destroyed.
  return namesOf(socket.getPeerCertificate() ?? {})
}

/** `SocketPeer` describes the client of a socket. */
export class SocketPeer implements Peer {
  readonly #socket: Socket
  #certificate: ClientCertificate | undefined = undefined

  constructor(socket: Socket) {
    this.#socket = socket
  }

  get address(): string {
    return this.#socket.remoteAddress ?? ''
  }

  get isEncrypted(): boolean {
    return this.#socket instanceof TLSSocket
  }

  get clientCertificate(): ClientCertificate | undefined {
    this.#certificate ??= certificateOf(this.#socket)
    return this.#certificate
  }
}
