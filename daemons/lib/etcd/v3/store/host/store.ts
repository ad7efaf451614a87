import { EndpointError, EtcdError, isUnreachable } from '../../../errors.ts'
import type { KeyStore, KeyWatcher } from '../../../store.ts'
import type { TlsFiles } from '../../../transport.ts'
import type {
  KeysResponse,
  KeyWrite,
  Member,
  ReadOptions,
  RemoveOptions,
  WriteOptions,
} from '../../../types.ts'
import { Cluster } from '../../generated/cluster_pb.js'
import { KV } from '../../generated/kv_pb.js'
import { pathOf } from '../paths.ts'
import { checkRemoval, removalTxn, removed } from '../removal.ts'
import { checkWrite, type Write } from '../write.ts'
import { BatchWriter, type Outcome } from './batches.ts'
import { Caller, type CallerOptions } from './caller.ts'
import { ExpiringWriter } from './expiring.ts'
import { Leases } from './leases.ts'
import { readPath } from './reader.ts'
import { PathWatcher } from './watcher.ts'

export interface V3KeyStoreOptions extends CallerOptions {
  /** The time between a watch's requests for progress; default 10,000. */
  progressMs?: number
}

const PROGRESS_MS = 10_000

/** `V3KeyStore` is the back end of `KeyStore` for the v3 API (docs/protocols/etcd-keys.md). */
export class V3KeyStore implements KeyStore {
  readonly api = 3
  readonly #caller: Caller
  readonly #batches: BatchWriter
  readonly #expiring: ExpiringWriter
  readonly #progressMs: number

  /** @throws Error for an invalid endpoint, NoEndpointsError for none */
  constructor(options: V3KeyStoreOptions) {
    this.#caller = new Caller(options)
    const leases = new Leases(this.#caller)
    this.#batches = new BatchWriter(this.#caller, leases)
    this.#expiring = new ExpiringWriter(this.#caller, leases)
    this.#progressMs = options.progressMs ?? PROGRESS_MS
  }

  get(key: string, options: ReadOptions = {}, signal?: AbortSignal): Promise<KeysResponse> {
    return readPath(this.#caller, pathOf(key), options, signal)
  }

  async set(
    key: string,
    value: string,
    options: WriteOptions = {},
    signal?: AbortSignal,
  ): Promise<KeysResponse> {
    const [outcome] = await this.setAll([{ key, value, options }], signal)
    if (outcome instanceof EtcdError) throw outcome
    return outcome!
  }

  /** Writes in order. Keys with a TTL of their own go one by one, and the others in as few transactions as possible. */
  async setAll(writes: readonly KeyWrite[], signal?: AbortSignal): Promise<Outcome[]> {
    const checked = writes.map(checkWrite)
    const outcomes = new Map<Write, Outcome>()
    const plain: Write[] = []
    const flush = (): Promise<void> =>
      this.#batches.write(plain.splice(0), signal, (write, outcome) => outcomes.set(write, outcome))
    try {
      for (const write of checked) {
        if (write instanceof EtcdError) continue
        if (write.ttlSeconds === 0) plain.push(write)
        else {
          await flush()
          outcomes.set(write, await this.#setExpiring(write, signal))
        }
      }
      await flush()
    } catch (error) {
      // An unreachable cluster promises that nothing was written.
      const isPartial = outcomes.size > 0 && isUnreachable(error) && !signal?.aborted
      throw isPartial
        ? new EndpointError('client: etcd was lost between two writes', false, { cause: error })
        : error
    }
    return checked.map(write => (write instanceof EtcdError ? write : outcomes.get(write)!))
  }

  create(
    key: string,
    value: string,
    options: WriteOptions = {},
    signal?: AbortSignal,
  ): Promise<KeysResponse> {
    return this.set(key, value, { ...options, prevExist: false }, signal)
  }

  refresh(
    key: string,
    ttlSeconds: number,
    options: WriteOptions = {},
    signal?: AbortSignal,
  ): Promise<KeysResponse> {
    return this.set(key, '', { ...options, ttlSeconds, refresh: true, prevExist: true }, signal)
  }

  async delete(key: string, options: RemoveOptions = {}, signal?: AbortSignal): Promise<KeysResponse> {
    const removal = checkRemoval(key, options)
    return removed(
      removal,
      await this.#caller.call(KV.method.txn, removalTxn(removal), { signal, isOneShot: true }),
    )
  }

  watch(key: string, options: { afterIndex?: number; recursive?: boolean } = {}): KeyWatcher {
    const { afterIndex = 0, recursive = false } = options
    return new PathWatcher(this.#caller, {
      path: pathOf(key),
      recursive,
      afterIndex,
      progressMs: this.#progressMs,
    })
  }

  /** `members` lists the members as one of them knows them. */
  async members(signal?: AbortSignal): Promise<Member[]> {
    const { members } = await this.#caller.call(Cluster.method.memberList, {}, { signal, isLocal: true })
    return members.map(({ ID, name, peerURLs, clientURLs }) => ({
      id: ID.toString(16),
      name,
      peerURLs,
      clientURLs,
    }))
  }

  /** `setTls` replaces the certificates for all later calls. */
  setTls(tls: TlsFiles): void {
    this.#caller.setTls(tls)
  }

  /** `close` cancels all calls and ends the connections. */
  close(): void {
    this.#caller.close()
  }

  async #setExpiring(write: Write, signal: AbortSignal | undefined): Promise<Outcome> {
    try {
      return await (write.refresh ? this.#expiring.refresh(write, signal) : this.#expiring.set(write, signal))
    } catch (error) {
      if (error instanceof EtcdError) return error
      throw error
    }
  }
}
