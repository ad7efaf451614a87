import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect, isIP, type Socket } from 'node:net'
import { connect as connectEncrypted } from 'node:tls'
import { GrpcServer } from '#lib/grpc/host/server.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import { request as ask, ClientAgent, type ClientTls } from '#lib/http/host/client.ts'
import type { Http2Service, Speaker } from '#lib/http/host/http2.ts'
import { trustMachine } from '#lib/tls/host/trust.ts'
import type { Config } from '../../config/config.ts'
import type { Director, Endpoint } from '../director.ts'
import type { Pulse } from './pulse.ts'

/** A refused client may stay this long. Its next connection gets a new try. */
const REFUSED_MS_MAX = 2_000
/** The wait for one member where `--proxy-dial-timeout` sets none. */
const DIAL_MS_MAX = 20_000
const CERTIFICATE_REFUSED = /bad certificate|certificate required/
const READ_ONLY = new Status(
  CODE.failedPrecondition,
  'etcd proxy: a read-only proxy does not pass gRPC on; connect to a member',
)
const NO_MEMBER = new Status(CODE.unavailable, 'etcd proxy: zero endpoints currently available')
const NEEDS_CERTIFICATE = new Status(
  CODE.failedPrecondition,
  'etcd proxy: the members require a client certificate; connect to a member, or give the proxy a valid one without a common name',
)

export interface TunnelOptions {
  config: Config
  director: Director
  pulse: Pulse
  /** The certificate and trusted CAs for https, as they are now. */
  tls(): ClientTls
  log(line: string): void
}

/** `Tunnels` passes the bytes of each gRPC connection to one live member (docs/protocols/etcd-v3.md, "Proxy"). */
export class Tunnels implements Http2Service {
  readonly #options: TunnelOptions
  readonly #refusers = new Map<Status, GrpcServer>()

  constructor(options: TunnelOptions) {
    this.#options = options
  }

  serve(client: Socket): Speaker {
    this.#join(client).catch((error: Error) => {
      this.#options.log(`failed to pass a gRPC connection on: ${error.message}`)
      client.destroy()
    })
    // The proxy cannot see the calls, so it never takes a connection for idle.
    return { isIdle: false, wasUsed: true, endSoon: () => client.destroy() }
  }

  async #join(client: Socket): Promise<void> {
    const { config, director, log } = this.#options
    if (config.proxy === 'readonly') return this.#refuse(client, READ_ONLY)
    const tls = anonymous(this.#options.tls())
    const nowMs = performance.now()
    let refusal = NO_MEMBER
    for (const endpoint of [...director.turn(nowMs), ...director.reserve(nowMs)]) {
      if (client.destroyed) return
      try {
        return this.#pipe(
          client,
          await dial(endpoint.url, tls, config.proxyDialTimeoutMs || DIAL_MS_MAX),
          endpoint,
        )
      } catch (error) {
        const { message } = error as Error
        log(`failed to direct a gRPC connection to ${endpoint.url}: ${message}`)
        // A member that wants a certificate still serves v2, to which the proxy shows its own.
        if (CERTIFICATE_REFUSED.test(message)) refusal = NEEDS_CERTIFICATE
        else director.failed(endpoint, performance.now())
      }
    }
    this.#refuse(client, refusal)
  }

  #pipe(client: Socket, member: Socket, endpoint: Endpoint): void {
    // A client that loses its connection makes a new one, which goes to another member.
    const endWait = this.#options.pulse.wait(endpoint, () => member.destroy())
    member.once('close', () => {
      endWait()
      client.destroySoon()
    })
    client.once('close', () => member.destroy())
    if (client.destroyed) member.destroy()
    else client.pipe(member).pipe(client)
  }

  #refuse(client: Socket, status: Status): void {
    if (client.destroyed) return
    let refuser = this.#refusers.get(status)
    if (refuser === undefined) {
      refuser = new GrpcServer({ stopped: status, onError: error => this.#options.log(error.message) })
      refuser.stop()
      this.#refusers.set(status, refuser)
    }
    const connection = refuser.serve(client, 0)
    const timer = setTimeout(() => connection.endSoon(), REFUSED_MS_MAX)
    client.once('close', () => clearTimeout(timer))
  }
}

/** `anonymous` drops a certificate with a common name. A member would take that name for the user of every call. */
function anonymous(tls: ClientTls): ClientTls {
  const { cert, key: _, ...trust } = tls
  if (cert === undefined) return tls
  return new X509Certificate(String(cert)).toLegacyObject().subject?.CN ? trust : tls
}

/** `dial` connects to a member that has just answered. Once bytes have passed, no other member can take over. */
async function dial(url: string, tls: ClientTls, timeoutMs: number): Promise<Socket> {
  const agent = new ClientAgent({ tls })
  await ask({ url: `${url}/version`, timeoutMs, agent }).finally(() => agent.close())
  const { protocol, hostname, port } = new URL(url)
  const host = hostname.replace(/^\[|\]$/g, '')
  const isEncrypted = protocol === 'https:'
  const address = { host, port: Number(port || (isEncrypted ? 443 : 80)) }
  if (isEncrypted) trustMachine()
  const socket = isEncrypted
    ? connectEncrypted({
        ...tls,
        ...address,
        ...(isIP(host) === 0 && { servername: host }),
        ALPNProtocols: ['h2'],
      })
    : connect(address)
  socket.setNoDelay(true).on('error', () => {}) // 'close' follows.
  try {
    await once(socket, isEncrypted ? 'secureConnect' : 'connect', { signal: AbortSignal.timeout(timeoutMs) })
    return socket
  } catch (error) {
    socket.destroy()
    throw error
  }
}
