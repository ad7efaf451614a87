// A client's side of HTTP/2 and gRPC, byte by byte, so that tests can send what no library would.

import { FLAG, FRAME, frame, numberFrame, SETTING, settingsFrame, WINDOW_MAX } from '#lib/http2/frame.ts'
import { encodeFields } from '#lib/http2/hpack.ts'
import { CODE_BITS } from '#lib/http2/huffman.ts'
import { PREFACE } from '#lib/http2/reader.ts'

export type Fields = readonly (readonly [name: string, value: string])[]

export interface Frame {
  type: number
  flags: number
  id: number
  payload: Buffer
}

export const HELLO = Buffer.concat([PREFACE, settingsFrame([])])
/** These frames open the client's windows for good. */
export const WIDE_OPEN = Buffer.concat([
  settingsFrame([[SETTING.initialWindowSize, WINDOW_MAX]]),
  numberFrame(FRAME.windowUpdate, 0, WINDOW_MAX - 65_535),
])

/** `requestFields` lists the headers of a call of the toy service. */
export function requestFields(method: string, more: Fields = []): Fields {
  const path = method.includes('/') ? method : `/toy.Toy/${method}`
  return [
    [':method', 'POST'],
    [':scheme', 'http'],
    [':path', path],
    ['content-type', 'application/grpc'],
    ...more,
  ]
}

/** `headers` builds the HEADERS frame that opens a call. */
export function headers(id: number, method: string, more: Fields = []): Buffer {
  return frame(FRAME.headers, FLAG.endHeaders, id, encodeFields(requestFields(method, more)))
}

/** `prefix` builds the five bytes before a message. */
export function prefix(length: number, flag = 0): Buffer {
  const bytes = Buffer.from([flag, 0, 0, 0, 0])
  bytes.writeUInt32BE(length, 1)
  return bytes
}

/** `message` puts the prefix before a body. */
export function message(body: string | Uint8Array, flag = 0): Buffer {
  return Buffer.concat([prefix(Buffer.byteLength(body), flag), Buffer.from(body)])
}

/** `data` builds as many DATA frames as the bytes need. */
export function data(id: number, bytes: Buffer, isLast = false): Buffer {
  const frames = []
  for (let at = 0; at === 0 || at < bytes.length; at += 16_384) {
    const flags = isLast && at + 16_384 >= bytes.length ? FLAG.endStream : 0
    frames.push(frame(FRAME.data, flags, id, bytes.subarray(at, at + 16_384)))
  }
  return Buffer.concat(frames)
}

/** `unary` builds a whole call of one message. */
export function unary(id: number, method: string, body: string | Uint8Array, more: Fields = []): Buffer {
  return Buffer.concat([headers(id, method, more), data(id, message(body), true)])
}

/** `cutFrames` returns the complete frames at the start of `bytes`. */
export function cutFrames(bytes: Buffer): Frame[] {
  const frames: Frame[] = []
  for (let at = 0; at + 9 <= bytes.length;) {
    const end = at + 9 + bytes.readUIntBE(at, 3)
    if (end > bytes.length) break
    const payload = bytes.subarray(at + 9, end)
    frames.push({ type: bytes[at + 3]!, flags: bytes[at + 4]!, id: bytes.readUInt32BE(at + 5), payload })
    at = end
  }
  return frames
}

/** `cutMessages` returns the bodies of the complete messages at the start of `bytes`. */
export function cutMessages(bytes: Buffer): Buffer[] {
  const messages: Buffer[] = []
  for (let at = 0; at + 5 <= bytes.length;) {
    const end = at + 5 + bytes.readUInt32BE(at + 1)
    if (end > bytes.length) break
    messages.push(bytes.subarray(at + 5, end))
    at = end
  }
  return messages
}

const HUFFMAN_CODES: string[] = []
for (let bits = 1, code = 0; bits <= 30; bits++, code *= 2)
  for (const [symbol, length] of CODE_BITS.entries())
    if (length === bits) HUFFMAN_CODES[symbol] = (code++).toString(2).padStart(bits, '0')

/** `huffman` encodes a string of one character for each byte. */
export function huffman(text: string): Buffer {
  const bits = Array.from(text, char => HUFFMAN_CODES[char.charCodeAt(0)]).join('')
  return Buffer.from((bits.match(/.{1,8}/g) ?? []).map(byte => Number.parseInt(byte.padEnd(8, '1'), 2)))
}
