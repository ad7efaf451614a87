import { constants } from 'node:crypto'
import { createServer as createListener, type Socket } from 'node:net'
import { createServer, type Server, type TLSSocket } from 'node:tls'
import { errorCode } from '#lib/errors.ts'
import { type Address, listen } from '#lib/http/host/listen.ts'
import { KNOCK_BYTES_MAX } from '../core/messages.ts'
import { doorKey, firstLine, IDENTITY, TLS } from './psk.ts'

/** From the connection to the end of the answer. */
const KNOCK_MS_MAX = 10_000
export const VISITORS_MAX = 32
export const VISITORS_OF_ADDRESS_MAX = 4
/** The door faces the internet, whose scanners must not fill the journal. */
const LOG_PAUSE_MS = 60_000

export interface DoorOptions {
  /** The secret that opens the door now. */
  secret(): string
  /**
   * Answers the line of a knocker, or gives null to hang up. The secret may have changed since the handshake, so
   * the decision gets the one that the knocker proved.
   */
  onKnock(knock: { line: string; secret: string; from: string }): Promise<string | null>
  log(line: string): void
  knockMsMax?: number
}

/** The `Door` takes one line from a machine that knows the secret, and answers with one: TLS 1.3 with a pre-shared key. */
export class Door {
  readonly #options: DoorOptions
  readonly #listener = createListener(socket => this.#admit(socket))
  readonly #tls: Server
  /** The connections, with their addresses. */
  readonly #visitors = new Map<Socket, string>()
  readonly #proved = new WeakMap<TLSSocket, string>()
  #loggedAtMs = Number.NEGATIVE_INFINITY
  #unlogged = 0

  constructor(options: DoorOptions) {
    this.#options = options
    this.#tls = createServer({
      ...TLS,
      // A ticket from an earlier visit would open the door after the secret has changed.
      secureOptions: constants.SSL_OP_NO_TICKET,
      pskCallback: (socket, identity) => {
        if (identity !== IDENTITY) return null
        const secret = options.secret()
        this.#proved.set(socket, secret)
        return doorKey(secret)
      },
    })
    this.#tls.on('secureConnection', socket => void this.#serve(socket))
    this.#tls.on('tlsClientError', (error, socket) => {
      const isWrong = errorCode(error) === 'ERR_SSL_BINDER_DOES_NOT_VERIFY'
      this.#refused(socket.remoteAddress, isWrong ? 'another secret' : 'no valid handshake')
    })
  }

  /** Returns the address with the port that was chosen for 0. Rejects with Node's error. */
  async listen(address: Address): Promise<Address> {
    const bound = await listen(this.#listener, address)
    this.#listener.on('error', error => this.#refused(undefined, error.message))
    return bound
  }

  close(): void {
    this.#listener.close()
    for (const socket of this.#visitors.keys()) socket.destroy()
  }

  #admit(socket: Socket): void {
    const from = socket.remoteAddress ?? ''
    const others = [...this.#visitors.values()]
    socket.on('error', () => {}) // 'close' follows.
    if (
      others.length >= VISITORS_MAX ||
      others.filter(other => other === from).length >= VISITORS_OF_ADDRESS_MAX
    ) {
      socket.destroy()
      this.#refused(from, 'too many connections')
      return
    }
    const deadline = setTimeout(() => socket.destroy(), this.#options.knockMsMax ?? KNOCK_MS_MAX)
    this.#visitors.set(socket, from)
    socket.once('close', () => {
      clearTimeout(deadline)
      this.#visitors.delete(socket)
    })
    this.#tls.emit('connection', socket)
  }

  async #serve(socket: TLSSocket): Promise<void> {
    socket.on('error', () => {})
    const from = socket.remoteAddress ?? ''
    const secret = this.#proved.get(socket)
    const line = await firstLine(socket, KNOCK_BYTES_MAX)
    if (line === undefined) this.#refused(from, `no line of at most ${KNOCK_BYTES_MAX} bytes`)
    const isKnock = line !== undefined && secret === this.#options.secret()
    const answer = isKnock ? await this.#options.onKnock({ line, secret, from }) : null
    if (answer === null) socket.destroy()
    else socket.end(`${answer}\n`)
  }

  #refused(from: string | undefined, why: string): void {
    const nowMs = performance.now()
    if (nowMs - this.#loggedAtMs < LOG_PAUSE_MS) {
      this.#unlogged += 1
      return
    }
    const more = this.#unlogged === 0 ? '' : ` (and ${this.#unlogged} more since the last such line)`
    this.#options.log(`2382/tcp: refused ${from ?? 'a connection'}: ${why}${more}`)
    this.#loggedAtMs = nowMs
    this.#unlogged = 0
  }
}
