import { LeaseKeepAliveRequestSchema, LeaseKeepAliveResponseSchema } from '#lib/etcd/v3/generated/lease_pb.js'
import type { Call, Receiver } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import { Failure } from '../member/service.ts'
import type { RpcContext } from './context.ts'
import { decode, encode, headerOf, statusOf } from './method.ts'

/** A client renews all its leases through one stream. So many renewals of a stream may wait for the leader at once. */
export const RENEWALS_MAX = 256

/** `Renewal` is a request's place in the order of answers. */
interface Renewal {
  outcome: Uint8Array | Status | undefined
}

/** `KeepAliveCall` renews the leases of one stream side by side, and answers in the order of the requests. */
export class KeepAliveCall implements Receiver {
  readonly #context: RpcContext
  readonly #call: Call
  readonly #renewals: Renewal[] = []
  #isPaused = false
  #hasEnded = false

  constructor(context: RpcContext, call: Call) {
    this.#context = context
    this.#call = call
    call.onDrain = () => this.#advance()
  }

  message(bytes: Uint8Array): void {
    const context = this.#context
    const { v3 } = context
    const { ID } = decode(LeaseKeepAliveRequestSchema, bytes)
    const renewal: Renewal = { outcome: undefined }
    const settle = (outcome: Uint8Array | Status): void => {
      renewal.outcome = outcome
      this.#advance()
    }
    this.#renewals.push(renewal)
    context.identify(this.#call, who => {
      const refusal = who instanceof Status ? who : v3.users.permitLease('write', ID, who, v3.store)
      if (refusal !== undefined) return settle(refusal)
      // The header comes first: the lease was alive at its revision, which a later one could not promise.
      const header = headerOf(context)
      v3.renew(ID, seconds => {
        if (seconds instanceof Failure) settle(statusOf(seconds))
        else settle(encode(LeaseKeepAliveResponseSchema, { header, ID, TTL: BigInt(seconds) }))
      })
    })
    this.#advance()
  }

  ended(): void {
    this.#hasEnded = true
    this.#advance()
  }

  #advance(): void {
    const call = this.#call
    const renewals = this.#renewals
    for (let next = renewals[0]?.outcome; next !== undefined; next = renewals[0]?.outcome) {
      renewals.shift()
      if (next instanceof Status) call.end(next)
      else call.send(next)
    }
    if (this.#hasEnded && renewals.length === 0) call.end()
    const shouldPause = renewals.length >= RENEWALS_MAX || call.isFull
    if (shouldPause === this.#isPaused) return
    this.#isPaused = shouldPause
    if (shouldPause) call.pause()
    else call.resume()
  }
}
