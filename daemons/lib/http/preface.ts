// The little that the HTTP/1.1 server knows of HTTP/2, so that it need not load the rest.

/** The beginning of HTTP/2's connection preface. No HTTP/1.1 request begins so. */
const OPENING = Buffer.from('PRI * HTTP/2.0', 'latin1')
/** SETTINGS that allow no stream. */
const NO_STREAMS = Buffer.from('000006040000000000000300000000', 'hex')
const GOAWAY = 7
const INADEQUATE_SECURITY = 12

/** `protocolOf` tells the protocol from a client's first bytes. It returns undefined if they are too few. */
export function protocolOf(first: Buffer): 'http/1.1' | 'h2' | undefined {
  const length = Math.min(first.length, OPENING.length)
  if (OPENING.compare(first, 0, length, 0, length) !== 0) return 'http/1.1'
  return length === OPENING.length ? 'h2' : undefined
}

/** `http2Refusal` builds all that a rejected HTTP/2 client gets: SETTINGS, and a GOAWAY with the reason. */
export function http2Refusal(reason: string): Buffer {
  const text = Buffer.from(reason)
  // The frame's header, the last stream id (0) and the error code.
  const goAway = Buffer.alloc(17)
  goAway.writeUIntBE(8 + text.length, 0, 3)
  goAway[3] = GOAWAY
  goAway.writeUInt32BE(INADEQUATE_SECURITY, 13)
  return Buffer.concat([NO_STREAMS, goAway, text])
}
