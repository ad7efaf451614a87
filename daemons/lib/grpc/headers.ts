// The headers and trailers of gRPC over HTTP/2.

import type { HeaderList } from '../http2/fields.ts'
import { encodeFields } from '../http2/hpack.ts'
import { CODE, Status } from './status.ts'

const CONTENT_TYPE = 'application/grpc'
const GRPC_TYPE = /^application\/grpc(?:$|[+;])/
/** Escaping can triple a message, and clients take 8 KiB of trailers by default. */
const MESSAGE_BYTES_MAX = 2048
const TIMEOUT_DIGITS_MAX = 8
const ZERO = 0x30

const head = (httpStatus: string): Buffer =>
  encodeFields([
    [':status', httpStatus],
    ['content-type', CONTENT_TYPE],
    ['grpc-accept-encoding', 'gzip'],
  ])

export const OK = new Status(CODE.ok, '')
export const RESPONSE_HEAD = head('200')
const OK_TRAILERS = encodeFields([['grpc-status', '0']])
export const NOT_GRPC = new Status(
  CODE.invalidArgument,
  `only gRPC is served over HTTP/2: POST ${CONTENT_TYPE}, or use HTTP/1.1`,
)

/** `trailersOf` builds the block that ends a call after its messages. */
export function trailersOf(status: Status): Buffer {
  if (status === OK) return OK_TRAILERS
  return encodeFields([
    ['grpc-status', String(status.code)],
    ['grpc-message', escapeMessage(status.message)],
  ])
}

/** `onlyTrailersOf` builds the one block of a call that ends without a message. */
export function onlyTrailersOf(status: Status): Buffer {
  return Buffer.concat([status === NOT_GRPC ? head('415') : RESPONSE_HEAD, trailersOf(status)])
}

/** `escapeMessage` percent-encodes UTF-8, and cuts a long message between two characters. */
export function escapeMessage(message: string): string {
  const bytes = Buffer.from(message)
  let end = Math.min(bytes.length, MESSAGE_BYTES_MAX)
  while (end < bytes.length && (bytes[end]! & 0xc0) === 0x80) end--
  // HTTP/2 forbids a space at either end of a value.
  return bytes
    .toString('latin1', 0, end)
    .replace(/[^ -$&-~]|^ | $/g, byte => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)
}

/** `isGrpc` says whether a request is a gRPC call. */
export function isGrpc(headers: HeaderList): boolean {
  const type = headers.get('content-type')
  return headers.method === 'POST' && (type === CONTENT_TYPE || GRPC_TYPE.test(type ?? ''))
}

/** `parseTimeout` reads `grpc-timeout` as milliseconds, rounded up. It returns undefined for a malformed value. */
export function parseTimeout(text: string): number | undefined {
  const digits = text.length - 1
  if (digits < 1 || digits > TIMEOUT_DIGITS_MAX) return undefined
  let count = 0
  for (let at = 0; at < digits; at++) {
    const digit = text.charCodeAt(at) - ZERO
    if (digit < 0 || digit > 9) return undefined
    count = 10 * count + digit
  }
  switch (text[digits]) {
    case 'n':
      return Math.ceil(count / 1_000_000)
    case 'u':
      return Math.ceil(count / 1000)
    case 'm':
      return count
    case 'S':
      return count * 1000
    case 'M':
      return count * 60_000
    case 'H':
      return count * 3_600_000
    default:
      return undefined
  }
}
