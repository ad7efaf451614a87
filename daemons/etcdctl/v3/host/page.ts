import { HttpTransport } from '#lib/etcd/host/transport.ts'
import { jsonRequest } from '#lib/etcd/request.ts'
import type { V3ClientOptions } from '#lib/etcd/v3/host/client.ts'
import { parseTarget } from '#lib/etcd/v3/target.ts'

const PAGE_TIMEOUT_MS = 5_000

/** `fetchPage` gets a page over HTTP from the first endpoint that answers. It returns undefined if there is none. */
export async function fetchPage(
  { endpoints, tls }: V3ClientOptions,
  path: string,
): Promise<string | undefined> {
  for (const endpoint of endpoints) {
    const { isSecure, host, address } = parseTarget(endpoint, tls !== undefined)
    const socket = 'path' in address ? address.path : undefined
    const authority = 'path' in address ? host : `${host.includes(':') ? `[${host}]` : host}:${address.port}`
    const transport = new HttpTransport({ tls, socketOf: () => socket })
    const options = {
      signal: AbortSignal.timeout(PAGE_TIMEOUT_MS),
      headerTimeoutMs: 0,
      authorization: undefined,
    }
    const reply = await transport
      .send(`${isSecure ? 'https' : 'http'}://${authority}`, jsonRequest('GET', path), options)
      .catch(() => undefined)
    transport.close()
    if (reply !== undefined) return reply.status === 200 ? reply.body : undefined
  }
  return undefined
}
