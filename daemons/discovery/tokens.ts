import type { Reply } from '#lib/etcd/response.ts'

/** A request of etcd's v2 API about a token, its size or one of its registrations. */
export interface TokenRequest {
  method: 'GET' | 'PUT' | 'DELETE'
  /** `/TOKEN`, `/TOKEN/_config/size` or `/TOKEN/ID`. */
  key: string
  query: string
  /** A form. */
  body: string
  waits: boolean
}

/** `Tokens` keeps tokens in etcd. Its methods throw when etcd does not answer, or the signal aborts. */
export interface Tokens {
  /** @param ttlSeconds 0 for a token that never expires */
  create(token: string, size: number, ttlSeconds: number, signal: AbortSignal): Promise<void>
  remove(token: string, signal: AbortSignal): Promise<void>
  /** Answers as v2 does, but registers only under an existing token, so that clients cannot make tokens or other keys. */
  answer(request: TokenRequest, signal: AbortSignal): Promise<Reply>
}

/** `folderOf` returns the directory of the token that a `TokenRequest` is about. */
export function folderOf(prefix: string, { key }: TokenRequest): string {
  return `${prefix}/${key.split('/')[1]}`
}

/** `sizeKey` returns the key that says for how many members a token is. */
export function sizeKey(folder: string): string {
  return `${folder}/_config/size`
}
