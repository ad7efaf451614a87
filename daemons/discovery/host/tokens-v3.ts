import { EtcdError } from '#lib/etcd/errors.ts'
import type { Reply } from '#lib/etcd/response.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { KeysResponse } from '#lib/etcd/types.ts'
import { type KeysRequest, PERMANENT, readRequest, StoreError } from '../../etcd/client.ts'
import { V3Token } from '../token-v3.ts'
import { folderOf, sizeKey, type TokenRequest, type Tokens } from '../tokens.ts'
import { refusalOf, replyOf } from './replies.ts'

const INVALID_FIELD = 209
const UNSUPPORTED = 'a registration expires with its token, and takes no "ttl" or "dir"'

type Operation = Extract<KeysRequest, { kind: 'write' }>['operation']

/** `V3Tokens` keeps tokens by the v3 API. It reads the members' requests with etcd's parser, and answers as v2 would. */
export class V3Tokens implements Tokens {
  readonly #keys: KeyStore
  readonly #prefix: string

  constructor(keys: KeyStore, prefix: string) {
    this.#keys = keys
    this.#prefix = prefix
  }

  async create(token: string, size: number, ttlSeconds: number, signal: AbortSignal): Promise<void> {
    await this.#keys.create(sizeKey(`${this.#prefix}/${token}`), String(size), { ttlSeconds }, signal)
  }

  async remove(token: string, signal: AbortSignal): Promise<void> {
    await this.#keys.delete(`${this.#prefix}/${token}`, { recursive: true }, signal)
  }

  async answer(request: TokenRequest, signal: AbortSignal): Promise<Reply> {
    const { method, query, body } = request
    const key = this.#prefix + request.key
    const form = method === 'PUT' ? Buffer.from(body).toString('latin1') : ''
    const wanted = readRequest(method, key, query, form, Date.now())
    try {
      const token = await V3Token.open(this.#keys, folderOf(this.#prefix, request), signal)
      if (method === 'PUT') token.existing()
      if (wanted instanceof StoreError) return refusalOf(wanted)
      if (wanted.kind === 'read') return replyOf(await token.get(key, wanted.sorted))
      if (wanted.kind === 'watch') return replyOf(await token.watch(key, wanted.recursive, wanted.waitIndex))
      const { operation, noValueOnSuccess } = wanted
      const written = await write(token, key, operation)
      if (written === undefined) return refusalOf(new StoreError(INVALID_FIELD, UNSUPPORTED, 0))
      const status = method === 'PUT' && written.prevNode === null ? 201 : 200
      return replyOf({ ...written, action: operation.type }, status, noValueOnSuccess)
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error
      return refusalOf(new StoreError(error.code, error.about, error.index))
    }
  }
}

/** `write` returns undefined for an operation that would let a key outlive its token, or make a directory. */
async function write(token: V3Token, key: string, operation: Operation): Promise<KeysResponse | undefined> {
  if ('expiresAtMs' in operation && operation.expiresAtMs !== PERMANENT) return undefined
  switch (operation.type) {
    case 'set':
      return operation.dir ? undefined : await token.set(key, operation.value, {})
    case 'create':
      return operation.dir ? undefined : await token.set(key, operation.value, { prevExist: false })
    case 'update':
      return await token.set(key, operation.value, { prevExist: true })
    case 'compareAndSwap':
      return await token.set(key, operation.value, conditionsOf(operation))
    case 'delete':
      return await token.delete(key, {})
    case 'compareAndDelete':
      return await token.delete(key, conditionsOf(operation))
    default:
      return undefined
  }
}

function conditionsOf({ prevValue, prevIndex }: { prevValue: string; prevIndex: number }) {
  return { prevValue, prevIndex }
}
