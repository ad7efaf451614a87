import type { KeyWrite, ReadOptions, RemoveOptions, WriteOptions } from './types.ts'
import { canonicalPath, encodeForm, encodePath } from './url.ts'

/** A request to whichever member will serve it. */
export interface EtcdRequest {
  method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Encoded path, with the query. */
  path: string
  body: string | undefined
  contentType: 'application/x-www-form-urlencoded' | 'application/json' | undefined
  /** Waits for an event: no limit on the time until an answer. */
  wait: boolean
  /**
   * Whether to send the request to one member only. A second execution would fail because of the first (delete,
   * create), or repeat its effect (in-order create).
   */
  oneShot: boolean
  /** The number of writes in a bulk request, for which a member needs more time. */
  writes?: number
}

const KEYS = '/v2/keys'

/** Reads a key or lists a directory. */
export function readRequest(key: string, options: ReadOptions): EtcdRequest {
  const { recursive = false, sorted = false, quorum = false } = options
  return bare('GET', keyPath(key, { recursive, sorted, quorum }))
}

/**
 * Waits for the first event at `waitIndex` or later; 0 means from now on.
 *
 * @param several takes more than one where the member has them and can give them, as ours can
 */
export function watchRequest(
  key: string,
  waitIndex: number,
  recursive: boolean,
  several = false,
): EtcdRequest {
  const query = { recursive, several: several || undefined, wait: true, waitIndex }
  return { ...bare('GET', keyPath(key, query)), wait: true }
}

/** Sets, creates, updates or swaps, as its conditions say. */
export function writeRequest(key: string, value: string, options: WriteOptions): EtcdRequest {
  const { query, form } = parametersOf(value, options)
  return formRequest('PUT', keyPath(key, query), encodeForm(form), options.prevExist === false)
}

/** `writesRequest` builds a bulk write, which our members support. */
export function writesRequest(writes: readonly KeyWrite[]): EtcdRequest {
  const list = writes.map(({ key, value, options = {} }) => {
    const { query, form } = parametersOf(value, options)
    return { key: canonicalPath(key), ...query, ...form }
  })
  // A request that contains a create must not run twice.
  const oneShot = writes.some(({ options }) => options?.prevExist === false)
  return { ...jsonRequest('POST', '/v2/writes', list), oneShot, writes: writes.length }
}

type Parameters = Record<string, string | number | boolean | undefined>

/** `parametersOf` splits the parameters of a write between the query and the body. */
function parametersOf(value: string, options: WriteOptions): { query: Parameters; form: Parameters } {
  const { dir = false, prevValue, prevIndex, prevExist, ttlSeconds = 0, refresh = false } = options
  if (options.livesWith !== undefined) throw new TypeError('livesWith needs the v3 API of etcd')
  const query = {
    dir: dir || undefined,
    prevValue: dir ? undefined : prevValue || undefined,
    prevIndex: prevIndex || undefined,
    prevExist,
  }
  const form = {
    // A refresh that names a value is refused.
    value: dir || refresh ? undefined : value,
    ttl: ttlSeconds > 0 ? ttlSeconds : undefined,
    refresh: refresh || undefined,
  }
  return { query, form }
}

/** Creates a file in a directory under a name that grows with the index. */
export function inOrderRequest(directory: string, value: string, ttlSeconds: number): EtcdRequest {
  const body = encodeForm({ value, ttl: ttlSeconds > 0 ? ttlSeconds : undefined })
  return formRequest('POST', keyPath(directory, {}), body, true)
}

/** Deletes, as its conditions say. */
export function removeRequest(key: string, options: RemoveOptions): EtcdRequest {
  const query = {
    dir: options.dir || undefined,
    recursive: options.recursive || undefined,
    prevValue: options.prevValue || undefined,
    prevIndex: options.prevIndex || undefined,
  }
  return { ...bare('DELETE', keyPath(key, query)), oneShot: true }
}

/**
 * A request to an API that speaks JSON: members, auth.
 *
 * @param path not encoded
 * @param content of the body; none when undefined
 */
export function jsonRequest(method: EtcdRequest['method'], path: string, content?: unknown): EtcdRequest {
  const request = bare(method, encodePath(canonicalPath(path)))
  if (content === undefined) return request
  return { ...request, body: JSON.stringify(content), contentType: 'application/json' }
}

function keyPath(
  key: string,
  query: Readonly<Record<string, string | number | boolean | undefined>>,
): string {
  const path = encodePath(canonicalPath(key === '' || key.startsWith('/') ? KEYS + key : `${KEYS}/${key}`))
  const form = encodeForm(query)
  return form === '' ? path : `${path}?${form}`
}

function bare(method: EtcdRequest['method'], path: string): EtcdRequest {
  return { method, path, body: undefined, contentType: undefined, wait: false, oneShot: false }
}

function formRequest(method: 'PUT' | 'POST', path: string, body: string, oneShot: boolean): EtcdRequest {
  return { method, path, body, contentType: 'application/x-www-form-urlencoded', wait: false, oneShot }
}
