import { DEFAULT_HTTP2_LIMITS, type Http2Limits } from '../http2/limits.ts'

const MIB = 1024 * 1024

/** `GrpcLimits` bounds what clients may use (docs/protocols/grpc.md, "Limits"). */
export interface GrpcLimits extends Http2Limits {
  /** The size of a client's message, both as it arrives and inflated. */
  messageBytesMax: number
  /** The calls of all connections that wait for the server's methods. */
  waitingCallsMax: number
  /** The calls of one connection whose method has not begun. */
  unbegunCallsMax: number
  /** The size of the large messages that one connection is invited to send at once. Further ones wait for their turn. */
  invitedBytesMax: number
  /** The received bytes of all connections that no method has taken yet. */
  arrivingBytesMax: number
  /** The unsent bytes of one call above which it is full. */
  callFullBytes: number
  /** The unsent bytes of one connection above which every call with unsent bytes is full. */
  connectionFullBytes: number
  /** The unsent unary answers of one connection, each counted up to a sixteenth of this. Above it, requests wait. */
  replyBytesMax: number
  /** The unsent messages of all connections, but for one large message. Shared bytes count once. */
  unsentBytesMax: number
  /** The time without progress after which a call is ended, if memory is short. It may take twice as long. */
  stallMs: number
}

/** The defaults suit a machine of 1 GiB. */
export const DEFAULT_GRPC_LIMITS: Readonly<GrpcLimits> = {
  ...DEFAULT_HTTP2_LIMITS,
  messageBytesMax: 4 * MIB,
  waitingCallsMax: 4096,
  unbegunCallsMax: 32_768,
  invitedBytesMax: 16 * MIB,
  arrivingBytesMax: 128 * MIB,
  callFullBytes: MIB / 4,
  connectionFullBytes: 64 * MIB,
  replyBytesMax: 16 * MIB,
  unsentBytesMax: 256 * MIB,
  stallMs: 10_000,
}

/** `limitsFor` completes the chosen limits. The bounds on all connections together grow with the machine's memory. */
export function limitsFor(memoryBytes: number, chosen: Partial<GrpcLimits> = {}): GrpcLimits {
  const { messageBytesMax = DEFAULT_GRPC_LIMITS.messageBytesMax } = chosen
  const eighth = Math.floor(memoryBytes / 8)
  return {
    ...DEFAULT_GRPC_LIMITS,
    streamBytesMax: eighth,
    // Large messages are invited up to half of this, and one more must fit.
    arrivingBytesMax: Math.max(eighth, 4 * messageBytesMax),
    unsentBytesMax: 2 * eighth,
    ...chosen,
  }
}
