// What the daemon's two HTTP servers share.

import { headerLine } from '#lib/http/header.ts'
import type { Limits } from '#lib/http/limits.ts'
import type { Response } from '#lib/http/response.ts'

const JSON_TYPE = headerLine('Content-Type', 'application/json')

/** Requests are small, and a client has one at a time. The idle timeout ends the connections of machines that are gone. */
export const LIMITS: Partial<Limits> = {
  requestLineBytesMax: 1024,
  headBytesMax: 8 * 1024,
  bodyBytesMax: 64 * 1024,
  pipelineMax: 2,
  connectionsMax: 1024,
  idleTimeoutMs: 60_000,
}

/** `afterOf` returns the revision that a query names, or `''`. */
export function afterOf(query: string): string {
  return new URLSearchParams(query).get('after') ?? ''
}

/** `reply` answers with JSON text, or with no body. */
export function reply(response: Response, status: number, body: string): void {
  response.end(status, body === '' ? '' : JSON_TYPE, body)
}

/** `replyJson` answers with a value, on one line. */
export function replyJson(response: Response, value: unknown, status = 200): void {
  reply(response, status, `${JSON.stringify(value)}\n`)
}
