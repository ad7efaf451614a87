/** `Http2Limits` bounds what a connection may use (docs/protocols/grpc.md, "Limits"). */
export interface Http2Limits {
  /** The announced number of concurrent streams; 0 announces none. */
  streamsMax: number
  /** The memory of the open streams and incomplete header blocks of all connections together. */
  streamBytesMax: number
  /** The size of a request's headers, as HPACK counts it. */
  headerListBytesMax: number
  /** The size of a compressed header block with its CONTINUATION frames. */
  headerBlockBytesMax: number
  /** The control frames that wait for a client that does not read. At the limit, the server stops reading too. */
  controlFramesMax: number
  /** The resets, pings and ignored frames in a second. At the limit, the server stops reading until the second is over. */
  choresPerSecondMax: number
  /** The SETTINGS frames and the empty DATA and CONTINUATION frames in a second. No client needs many. */
  odditiesPerSecondMax: number
  /** The time for the preface and the first SETTINGS. */
  prefaceTimeoutMs: number
  /** The time that a client must leave between pings while the server sends nothing; 0 allows any ping. */
  pingGapMsMin: number
  /** The silence after which the server pings; 0 is never. */
  keepaliveIntervalMs: number
  /** The time for any byte to arrive after that ping. */
  keepaliveTimeoutMs: number
  /** The time that a client gets to read the last frames and hang up. */
  lingerMs: number
}

export const DEFAULT_HTTP2_LIMITS: Readonly<Http2Limits> = {
  streamsMax: 0,
  streamBytesMax: 128 * 1024 * 1024,
  headerListBytesMax: 16 * 1024,
  headerBlockBytesMax: 256 * 1024,
  controlFramesMax: 1024,
  choresPerSecondMax: 50_000,
  odditiesPerSecondMax: 200,
  prefaceTimeoutMs: 10_000,
  pingGapMsMin: 5_000,
  keepaliveIntervalMs: 2 * 3_600_000,
  keepaliveTimeoutMs: 20_000,
  lingerMs: 1_000,
}
