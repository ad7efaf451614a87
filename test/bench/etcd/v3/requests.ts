import { create, toBinary } from '@bufbuild/protobuf'
import { PutRequestSchema, RangeRequestSchema } from '#lib/etcd/v3/generated/kv_pb.js'
import { messageFrame } from './frames.ts'

/** `range` is a linearizable read of one key. */
export type Operation = 'put' | 'range'

/** `Requests` holds the prepared calls of one method, which a load sends in turn. */
export interface Requests {
  path: string
  frames: readonly Buffer[]
  /** A shorter answer cannot be right: that of a range would lack the value. */
  answerBytesMin: number
}

export const KEYS = 10_000
export const VALUE_BYTES = 256

/** `requestsOf` prepares a call for each of the keys `/bench/k0` and so on. */
export function requestsOf(operation: Operation, count = KEYS): Requests {
  const keys = Array.from({ length: count }, (_, number) => Buffer.from(`/bench/k${number}`))
  const value = Buffer.alloc(VALUE_BYTES, 'x')
  if (operation === 'put') {
    const messages = keys.map(key => toBinary(PutRequestSchema, create(PutRequestSchema, { key, value })))
    return { path: '/etcdserverpb.KV/Put', frames: framesOf(messages), answerBytesMin: 1 }
  }
  const messages = keys.map(key => toBinary(RangeRequestSchema, create(RangeRequestSchema, { key })))
  return { path: '/etcdserverpb.KV/Range', frames: framesOf(messages), answerBytesMin: VALUE_BYTES }
}

function framesOf(messages: readonly Uint8Array[]): Buffer[] {
  return messages.map(message => messageFrame(message, true))
}
