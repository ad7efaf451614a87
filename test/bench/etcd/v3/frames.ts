// The load generator writes HTTP/2 (RFC 9113) itself. Node's streams would cost it more than a call costs a server,
// and it shares the cores with that server.

export const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, window: 8 } as const
export const FLAG = { endStream: 1, ack: 1, endHeaders: 4 } as const
export const FRAME_HEAD_BYTES = 9
/** A gRPC message follows a byte that says whether it is compressed, and its length. */
export const MESSAGE_HEAD_BYTES = 5
/** Each window has this size until the peer says otherwise. */
export const WINDOW_FIRST = 65_535
/** The generator reads whatever comes, so it opens its own windows this far. */
export const WINDOW_OPEN = 2 ** 30

/** Every peer takes frames of this size. */
const PAYLOAD_MAX = 16_384
const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
const SETTING_WINDOW = 4

/** `frame` returns one frame. */
export function frame(
  type: number,
  flags: number,
  stream: number,
  payload: Uint8Array = Buffer.alloc(0),
): Buffer {
  if (payload.length > PAYLOAD_MAX) throw new RangeError(`${payload.length} bytes do not fit into a frame`)
  const bytes = Buffer.alloc(FRAME_HEAD_BYTES + payload.length)
  bytes.writeUIntBE(payload.length, 0, 3)
  bytes[3] = type
  bytes[4] = flags
  bytes.writeUInt32BE(stream, 5)
  bytes.set(payload, FRAME_HEAD_BYTES)
  return bytes
}

/** `opening` returns the first bytes of a connection. */
export function opening(): Buffer {
  const settings = Buffer.from([0, SETTING_WINDOW, ...word(WINDOW_OPEN)])
  return Buffer.concat([Buffer.from(PREFACE), frame(FRAME.settings, 0, 0, settings), credit(WINDOW_OPEN)])
}

/** `credit` returns the frame that lets the peer send that many more bytes on the connection. */
export function credit(bytes: number): Buffer {
  return frame(FRAME.window, 0, 0, word(bytes))
}

/** `messageFrame` returns the DATA frame of one gRPC message. Its stream is filled in when it is sent. */
export function messageFrame(message: Uint8Array, isLast: boolean): Buffer {
  const payload = Buffer.concat([Buffer.from([0]), word(message.length), message])
  return frame(FRAME.data, isLast ? FLAG.endStream : 0, 0, payload)
}

/**
 * `headerFrames` returns the HEADERS of a connection's first call and those of all later ones. As with Go's client, the
 * first call puts its fields into the server's table (RFC 7541), and the others name them by their indexes.
 */
export function headerFrames(authority: string, path: string): { first: Buffer; later: Buffer } {
  const postOverHttp = [0x83, 0x86]
  const fields = [
    [':path', path],
    [':authority', authority],
    ['content-type', 'application/grpc'],
    ['te', 'trailers'],
  ]
  const literals = fields.flatMap(field => [0x40, ...field.flatMap(shortString)])
  // The newest entry has index 62.
  const indexes = fields.map((_, at) => 0x80 | (61 + fields.length - at))
  const headers = (block: number[]) =>
    frame(FRAME.headers, FLAG.endHeaders, 0, Buffer.from([...postOverHttp, ...block]))
  return { first: headers(literals), later: headers(indexes) }
}

function shortString(text: string): number[] {
  if (text.length > 126) throw new RangeError(`'${text}' is too long for a header of the load generator`)
  return [text.length, ...Buffer.from(text, 'latin1')]
}

function word(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(value)
  return bytes
}
