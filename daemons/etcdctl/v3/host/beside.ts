// The v3 side of command lines that both APIs have. It must never keep a v2 command from working.

import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CallError, isError } from '#lib/etcd/v3/failure.ts'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'
import { Watcher } from '#lib/etcd/v3/host/watch.ts'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { CODE } from '#lib/grpc/status.ts'
import { Failure } from '../../exit.ts'
import type { FullIo } from '../../io.ts'
import { describe } from '../exit.ts'
import { applyVariables, GLOBAL_FLAGS } from '../settings.ts'
import { getView, watchView } from '../views/keys.ts'
import type { Call } from './call.ts'
import { openCall, report } from './run.ts'

/** `Finding` says what v3 knows of a key. `absent` is a server without v3, or none. */
export type Finding =
  { is: 'found' | 'missing' | 'absent' } | { is: 'failed'; error: unknown; reason: string }

/** `Beside` asks each endpoint once, and turns errors into findings. */
export class Beside {
  readonly #flags: readonly string[]
  readonly #io: FullIo
  #call: Call | undefined
  #client: Promise<V3Client> | undefined

  /** @param flags global flags of v3 */
  constructor(flags: readonly string[], io: FullIo) {
    this.#flags = flags
    this.#io = io
  }

  /** `peek` looks for a key in one member's own copy, which needs no quorum. */
  peek(key: string): Promise<Finding> {
    return this.#find(async client => {
      const request = { key: bytesOf(key), serializable: true, countOnly: true }
      return (await client.call(KV.method.range, request)).count > 0n
    })
  }

  /** `get` prints a key if it exists. With `withinMs` it gives up early on a cluster without a quorum. */
  get(key: string, withinMs?: number): Promise<Finding> {
    return this.#find(async (client, call) => {
      const options = { timeoutMs: withinMs, requiresLeader: withinMs !== undefined }
      const response = await client.call(KV.method.range, { key: bytesOf(key) }, options)
      if (response.kvs.length > 0) await call.show(getView(response))
      return response.kvs.length > 0
    })
  }

  /** `watch` prints the changes of a key, until it fails or `close` is called. */
  watch(key: string): Promise<Finding> {
    return this.#find(async (client, call) => {
      const onRetry = (error: CallError): void => {
        if (error.reach === 'foreign') throw error
      }
      for await (const response of new Watcher(client, { key: bytesOf(key) }, { onRetry }))
        if (response.events.length > 0) await call.show(watchView(response))
      return false
    })
  }

  /** `isOpen` tells whether the server has a v3 API that demands no login. */
  async isOpen(): Promise<boolean> {
    const enabled = await this.#find(async (_, call) => {
      const stranger = await call.connect({ failsFast: true, credentials: undefined })
      return (await stranger.call(Auth.method.authStatus, {})).enabled
    })
    return enabled.is === 'missing'
  }

  /** `report` prints an error as v3 does, and returns its status. */
  report(error: unknown): number {
    return report(error, this.#io)
  }

  /** `close` ends all calls. */
  close(): void {
    this.#call?.close()
  }

  async #find(probe: (client: V3Client, call: Call) => Promise<boolean>): Promise<Finding> {
    try {
      this.#call ??= openCall({ globals: GLOBAL_FLAGS, applyVariables }, [], this.#flags, this.#io)
      this.#client ??= this.#call.connect({ failsFast: true })
      return { is: (await probe(await this.#client, this.#call)) ? 'found' : 'missing' }
    } catch (error) {
      if (isAbsent(error)) return { is: 'absent' }
      const reason = error instanceof Failure ? error.text.replace(/^Error: /, '').trimEnd() : describe(error)
      return { is: 'failed', error, reason }
    }
  }
}

function isAbsent(error: unknown): boolean {
  if (!(error instanceof CallError)) return false
  return error.reach !== 'sent' || error.code === CODE.unimplemented || isError(error, ERRORS.notCapable)
}
