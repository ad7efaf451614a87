import type { SecureContextOptions, TlsOptions } from 'node:tls'
import { errorCode, UserError } from '#lib/errors.ts'
import type { Address } from '#lib/http/host/listen.ts'
import { createServer, type HttpServer, type ServerOptions } from '#lib/http/host/server.ts'
import type { Reply } from '#lib/http/reply.ts'
import { JSON_TYPE } from '../../api/context.ts'
import { canonicalHost, canonicalUrl, isEncrypted, parseTarget } from '../../config/urls.ts'
import { UNAUTHORIZED } from '../../store/errors.ts'

interface Listener {
  server: HttpServer
  address: Address
  url: string
}

export interface ListenersOptions {
  urls: readonly string[]
  tls: TlsOptions | undefined
  make(tls: TlsOptions | undefined, plainToo: boolean): HttpServer
}

/** The servers of one port's URLs: one for each address, which speaks plain, encrypted or both. */
export class Listeners {
  readonly #listeners: Listener[] = []

  constructor({ urls, tls, make }: ListenersOptions) {
    const byPlace = new Map<string, string[]>()
    for (const url of urls) {
      const place = JSON.stringify(addressOf(canonicalUrl(url)))
      byPlace.set(place, [...(byPlace.get(place) ?? []), url])
    }
    for (const same of byPlace.values()) {
      const encrypts = same.some(isEncrypted)
      const server = make(encrypts ? tls : undefined, encrypts && !same.every(isEncrypted))
      this.#listeners.push({ server, address: addressOf(same[0]!), url: same[0]! })
    }
  }

  /** @throws UserError that names the URL */
  async listen(): Promise<void> {
    for (const { server, address, url } of this.#listeners) {
      try {
        await server.listen(address)
      } catch (error) {
        const code = errorCode(error)
        const why = code === 'EADDRINUSE' ? 'bind: address already in use' : (error as Error).message
        const { host, port } = parseTarget(url)
        throw new UserError(
          `listen ${port === 0 ? 'unix' : 'tcp'} ${host}${port === 0 ? '' : `:${port}`}: ${why}`,
        )
      }
    }
  }

  /** Certificates for connections from now on. */
  setCertificates(options: SecureContextOptions): void {
    for (const { server } of this.#listeners) server.setCertificates(options)
  }

  async close(graceMs: number): Promise<void> {
    await Promise.all(this.#listeners.map(({ server }) => server.close(graceMs)))
  }
}

/**
 * The answer to a client whose certificate is rejected, in a shape that clients of keys and of members both read: they
 * show the reason as they show any error.
 */
export function strangerReply(why: string): Reply {
  const error = {
    errorCode: UNAUTHORIZED,
    message: 'remote error: tls: bad certificate',
    cause: why,
    index: 0,
  }
  return { status: 403, headers: JSON_TYPE, body: `${JSON.stringify(error)}\n` }
}

/** A plain server of requests, as `Listeners` makes them. */
export function httpServer(
  options: Omit<ServerOptions, 'tls' | 'plainToo'>,
): (tls: TlsOptions | undefined, plainToo: boolean) => HttpServer {
  const all = { stranger: strangerReply, ...options }
  return (tls, plainToo) => createServer({ ...all, ...(tls === undefined ? {} : { tls, plainToo }) })
}

function addressOf(url: string): Address {
  const { scheme, host, port } = parseTarget(url)
  if (scheme.startsWith('unix')) return { path: host }
  // `localhost` may resolve to ::1 only, which would refuse 127.0.0.1. The original also picks IPv4.
  if (canonicalHost(host) === 'localhost') return { host: '127.0.0.1', port }
  return { host: host === '' ? '::' : host, port }
}
