/** `Limits` bounds the resources that connections may use, to protect the machine's memory. */
export interface Limits {
  /** The size of a request line; more is answered by 414. */
  requestLineBytesMax: number
  /** The size of request line and headers together; more is answered by 431. It also limits the trailers of a body. */
  headBytesMax: number
  /** Header lines of one request; more is answered by 431. */
  headerCountMax: number
  /** The size of a body, if the server has no rule of its own. */
  bodyBytesMax: number
  /** The total size of the bodies being received; a further one is answered by 503. Small ones do not count. */
  arrivingBytesMax: number
  /** The pending requests of one connection. At the limit, the server stops reading it. */
  pipelineMax: number
  /** The response bytes that a client has not read. At the limit, the server stops reading its requests. */
  unsentBytesMax: number
  /** The number of connections, lowered to fit the open-file limit. Beyond it, new clients displace idle ones. */
  connectionsMax: number
  /** The file descriptors that one connection uses: more than one if each request is forwarded. */
  descriptorsEach: number
  /** The time from the first byte of a request to the end of its headers. */
  headTimeoutMs: number
  /** The time between two bytes of a body. */
  bodyTimeoutMs: number
  /** `idleTimeoutMs` says how long a connection may stay idle; 0 is for ever, as the original has it. */
  idleTimeoutMs: number
  /** `lingerMs` says how long bytes are thrown away after a refusal, so that the client reads why (RFC 9112 §9.6). */
  lingerMs: number
}

/** The defaults are generous to a store's clients, but finite. The request line is long because it holds keys. */
export const DEFAULT_LIMITS: Readonly<Limits> = {
  requestLineBytesMax: 256 * 1024,
  headBytesMax: 1024 * 1024,
  headerCountMax: 256,
  bodyBytesMax: 10 * 1024 * 1024,
  arrivingBytesMax: 256 * 1024 * 1024,
  pipelineMax: 64,
  unsentBytesMax: 1024 * 1024,
  connectionsMax: 16_384,
  descriptorsEach: 1,
  headTimeoutMs: 10_000,
  bodyTimeoutMs: 30_000,
  idleTimeoutMs: 0,
  lingerMs: 1_000,
}
