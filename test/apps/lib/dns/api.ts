// The mock of each provider's API has this interface.

import type { Records } from './records.ts'

export interface ApiRequest {
  method: string
  /** The decoded segments after the API's prefix. */
  path: string[]
  query: URLSearchParams
  /** Undefined if it is not JSON, or not declared as such. */
  body: unknown
  token: string
  right: 'write' | 'read' | 'none'
}

export interface ApiReply {
  status: number
  headers?: Record<string, string | number>
  body: unknown
}

/** `locked` and `action` are Hetzner's: a change is refused for now, or is accepted and then ends in an error. */
export type Failure = 'down' | 'silent' | 'limited' | 'lost' | 'locked' | 'action'

export interface Account {
  records: Records
  failure: Failure | undefined
  /** `NAME/TYPE` of the sets that Hetzner protects from change. */
  protectedSets: Set<string>
  actionMs: number
  recordsMax: number | undefined
}

export interface Api {
  prefix: string
  tokenChars: number
  /** These are below `.test`, so that no test can reach the real ones by mistake. */
  nameServers: string[]
  /** The TTL of a record that has none. */
  usualTtl: number
  /** How long a resolver may remember that a name is absent. */
  absentTtl: number
  /** Whether the records of one name and type share their TTL. */
  hasSets: boolean
  answer(request: ApiRequest): ApiReply
  limited(seconds: number): ApiReply
}

/** `quoted` spells a TXT as a zone file does. */
export function quoted(text: string): string {
  return (text.match(/.{1,255}/gs) ?? ['']).map(part => JSON.stringify(part)).join(' ')
}

/** `unquoted` gives undefined for all but quoted strings. */
export function unquoted(text: string): string | undefined {
  if (!/^("([^"\\]|\\["\\]){0,255}" ?)+$/.test(text)) return undefined
  return (text.match(/"([^"\\]|\\.)*"/g) ?? []).map(part => JSON.parse(part)).join('')
}
