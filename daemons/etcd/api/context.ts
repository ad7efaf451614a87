import { headerBlock, headerLine } from '#lib/http/header.ts'
import type { Reply } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import type { MemberService } from '../member/service.ts'
import type { Traffic } from './traffic.ts'

export interface ApiContext {
  service: MemberService
  /** The version that `/version` reports. */
  version: string
  /** Milliseconds since 1970. */
  now(): number
  /** Milliseconds of a clock that never goes back. */
  clock(): number
  traffic: Traffic
  /** One line for the operator. */
  log?: ((line: string) => void) | undefined
}

/**
 * A `Part` answers requests for its own paths, which arrive percent-decoded. `cors` holds the headers that go with
 * every answer.
 */
export type Part = (request: Request, path: string, response: Response, cors: string) => void

export const JSON_TYPE = headerBlock([['Content-Type', 'application/json']])
export const TEXT_TYPE = headerBlock([['Content-Type', 'text/plain; charset=utf-8']])

/** `storeTime` returns the time from which answers count times to live. This member's wall clock may be wrong. */
export function storeTime({ service, now }: Pick<ApiContext, 'service' | 'now'>): number {
  return service.storeTimeMs ?? now()
}

/** `X-Etcd-Cluster-Id` of this cluster. */
export function clusterHeader(service: MemberService): string {
  return headerLine('X-Etcd-Cluster-Id', service.clusterId)
}

/** `send` sends a whole reply. The CORS headers come first, then the reply's own, then `headers`. */
export function send(response: Response, cors: string, reply: Reply, headers = ''): void {
  response.end(reply.status, cors + reply.headers + headers, reply.body)
}

/** `jsonReply` wraps a JSON body. The caller supplies any trailing newline. */
export function jsonReply(status: number, body: string): Reply {
  return { status, headers: JSON_TYPE, body }
}
