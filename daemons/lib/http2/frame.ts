// The frames of HTTP/2 (RFC 9113 §4, §6 and §7).

export const FRAME_HEADER_BYTES = 9
/** The largest payload in either direction. Every peer must accept this size, and we never announce a larger one. */
export const PAYLOAD_BYTES_MAX = 16_384
/** The size of every window until SETTINGS or WINDOW_UPDATE change it. */
export const INITIAL_WINDOW = 65_535
export const WINDOW_MAX = 0x7fff_ffff

export const FRAME = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const

export const FLAG = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const

export const SETTING = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
} as const

export const ERROR = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const

/** A `ConnectionError` ends a connection. The client gets its code and message in a GOAWAY frame. */
export class ConnectionError extends Error {
  readonly code: number

  constructor(code: number, message: string) {
    super(message)
    this.code = code
  }
}

/** `writeFrameHeader` writes the nine bytes before a payload, and returns the payload's offset. */
export function writeFrameHeader(
  target: Uint8Array,
  at: number,
  length: number,
  type: number,
  flags: number,
  streamId: number,
): number {
  target[at] = length >>> 16
  target[at + 1] = length >>> 8
  target[at + 2] = length
  target[at + 3] = type
  target[at + 4] = flags
  writeUint32(target, at + 5, streamId)
  return at + FRAME_HEADER_BYTES
}

/** `writeUint32` writes a big-endian number, without the argument checks of `Buffer`. */
export function writeUint32(target: Uint8Array, at: number, value: number): void {
  target[at] = value >>> 24
  target[at + 1] = value >>> 16
  target[at + 2] = value >>> 8
  target[at + 3] = value
}

/** `readUint31` reads a stream id or a window increment, whose first bit is reserved. */
export function readUint31(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! & 0x7f) << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!
}

/** `frame` builds a whole frame. */
export function frame(type: number, flags: number, streamId: number, payload?: Uint8Array): Buffer {
  const length = payload?.length ?? 0
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + length)
  writeFrameHeader(bytes, 0, length, type, flags, streamId)
  if (payload !== undefined) bytes.set(payload, FRAME_HEADER_BYTES)
  return bytes
}

/** `numberFrame` builds RST_STREAM or WINDOW_UPDATE, whose payload is one number. */
export function numberFrame(type: number, streamId: number, value: number): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + 4)
  writeUint32(bytes, writeFrameHeader(bytes, 0, 4, type, 0, streamId), value)
  return bytes
}

/** `settingsFrame` builds SETTINGS from pairs of identifier and value. */
export function settingsFrame(settings: readonly (readonly [id: number, value: number])[]): Buffer {
  const payload = Buffer.alloc(6 * settings.length)
  for (const [index, [id, value]] of settings.entries())
    payload.writeUInt32BE(value, payload.writeUInt16BE(id, 6 * index))
  return frame(FRAME.settings, 0, 0, payload)
}

/** `goAwayFrame` builds GOAWAY. Streams above `lastStreamId` were not processed, so the client may send them again. */
export function goAwayFrame(lastStreamId: number, code: number, reason: string): Buffer {
  const payload = Buffer.concat([Buffer.alloc(8), Buffer.from(reason)])
  writeUint32(payload, 0, lastStreamId)
  writeUint32(payload, 4, code)
  return frame(FRAME.goAway, 0, 0, payload)
}
