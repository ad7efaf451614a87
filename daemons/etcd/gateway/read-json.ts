import { type DescMessage, fromJson, type JsonValue, toBinary } from '@bufbuild/protobuf'
import { CODE, Status } from '#lib/grpc/status.ts'

/** Each level of a transaction takes three, and the API allows 129 of those. */
const DEPTH_MAX = 512
/** The most objects, lists and commas in a body. A value of two bytes takes some hundred in memory, and time. */
export const VALUES_MAX = 250_000
/** A message may quote a value of the request, which can have megabytes. */
const REASON_LENGTH_MAX = 300
/** Integers of fewer digits are exact as doubles. */
const LONG_NUMBER = /[:,[]\s*-?\d{16}/
const INTEGER = /^-?\d+$/

const [QUOTE, BACKSLASH, COMMA, OPEN_OBJECT, CLOSE_OBJECT, OPEN_LIST, CLOSE_LIST] = Buffer.from('"\\,{}[]')
const BLANKS = new Set(Buffer.from(' \t\r\n'))

/**
 * `readRequests` turns the JSON objects of a body into protobuf messages. As in the original, a method that takes one
 * request ignores what follows the first object, and takes a body without one as the empty message.
 *
 * @throws Status for a body that is not such JSON
 */
export function readRequests(schema: DescMessage, body: Buffer, isStream: boolean): Uint8Array[] {
  const requests: Uint8Array[] = []
  for (const text of objectsOf(body)) {
    requests.push(toMessage(schema, text))
    if (!isStream) break
  }
  return requests.length === 0 && !isStream ? [new Uint8Array(0)] : requests
}

function toMessage(schema: DescMessage, text: string): Uint8Array {
  try {
    const json: JsonValue = LONG_NUMBER.test(text) ? JSON.parse(text, keepDigits) : JSON.parse(text)
    return toBinary(schema, fromJson(schema, json, { ignoreUnknownFields: true, recursionLimit: DEPTH_MAX }))
  } catch (error) {
    throw invalid((error as Error).message.slice(0, REASON_LENGTH_MAX).toWellFormed())
  }
}

/** `keepDigits` keeps a 64-bit number, such as the id of a lease, as the text that a double would round. */
function keepDigits(_key: string, value: unknown, context?: { source?: string }): unknown {
  if (typeof value !== 'number' || Number.isSafeInteger(value)) return value
  const source = context?.source ?? ''
  return INTEGER.test(source) ? source : value
}

/** `objectsOf` cuts a body at the ends of its outermost objects. `JSON.parse` judges the rest. */
function* objectsOf(body: Buffer): Generator<string> {
  let start = 0
  let depth = 0
  let values = 0
  for (let at = 0; at < body.length; at++) {
    const byte = body[at]!
    if (depth === 0) {
      if (BLANKS.has(byte)) continue
      if (byte !== OPEN_OBJECT)
        throw invalid(`invalid character '${String.fromCharCode(byte)}' looking for beginning of value`)
      start = at
    }
    if (byte === QUOTE) at = endOfString(body, at)
    else if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) {
      if (--depth === 0) yield body.toString('utf8', start, at + 1)
    } else if (byte === OPEN_OBJECT || byte === OPEN_LIST || byte === COMMA) {
      if (byte !== COMMA && ++depth > DEPTH_MAX) throw invalid(`the JSON is nested deeper than ${DEPTH_MAX}`)
      if (++values > VALUES_MAX)
        throw invalid(`the JSON has more than ${VALUES_MAX} values; send it in parts`)
    }
  }
  if (depth > 0) throw invalid('unexpected EOF')
}

function endOfString(body: Buffer, open: number): number {
  let at = open + 1
  while (at < body.length && body[at] !== QUOTE) at += body[at] === BACKSLASH ? 2 : 1
  return at
}

function invalid(reason: string): Status {
  return new Status(CODE.invalidArgument, reason)
}
