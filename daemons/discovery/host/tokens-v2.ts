import type { EtcdClient } from '#lib/etcd/host/client.ts'
import { type EtcdRequest, readRequest } from '#lib/etcd/request.ts'
import type { Reply } from '#lib/etcd/response.ts'
import { folderOf, sizeKey, type TokenRequest, type Tokens } from '../tokens.ts'

/** `V2Tokens` keeps each token in a directory with a TTL. Members speak v2 too, so it passes their requests on. */
export class V2Tokens implements Tokens {
  readonly #client: EtcdClient
  readonly #prefix: string

  constructor(client: EtcdClient, prefix: string) {
    this.#client = client
    this.#prefix = prefix
  }

  async create(token: string, size: number, ttlSeconds: number, signal: AbortSignal): Promise<void> {
    const folder = `${this.#prefix}/${token}`
    await this.#client.keys.makeDirectory(folder, ttlSeconds, signal)
    await this.#client.keys.create(sizeKey(folder), String(size), {}, signal)
  }

  async remove(token: string, signal: AbortSignal): Promise<void> {
    await this.#client.keys.delete(`${this.#prefix}/${token}`, { recursive: true }, signal)
  }

  async answer(request: TokenRequest, signal: AbortSignal): Promise<Reply> {
    const { method, key, query, body, waits } = request
    if (method === 'PUT') {
      const size = await this.#client.perform(
        readRequest(sizeKey(folderOf(this.#prefix, request)), {}),
        signal,
      )
      if (size.status !== 200) return size
    }
    const passed: EtcdRequest = {
      method,
      path: `/v2/keys${this.#prefix}${key}${query === '' ? '' : `?${query}`}`,
      body: body === '' ? undefined : body,
      contentType: 'application/x-www-form-urlencoded',
      wait: waits,
      oneShot: method !== 'GET',
    }
    return await this.#client.perform(passed, signal)
  }
}
