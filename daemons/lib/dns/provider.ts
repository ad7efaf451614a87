// The interface of a DNS provider. docs/protocols/apps-ingress.md, "Providers", lists the assumptions about each.

/** Names are whole, in lower case and punycode, and have no dot at the end. A wildcard is `*.example.com`. */
export interface Zone {
  id: string
  name: string
  /** Those that the provider has assigned. */
  nameServers: string[]
  /** Why visitors do not get what is written there, as in "the registrar names other name servers". */
  notice?: string
}

export interface DnsRecord {
  name: string
  type: string
  /** A TXT's text without quotes; the target of a CNAME or NS as a name. */
  value: string
  /** In seconds. */
  ttl: number
  /** Visitors get the provider's addresses, and the provider sets the TTL. */
  isProxied?: boolean
  /** The provider's own, if it has one for each record. */
  id?: string
}

/** `Provider` makes each change alone, and returns when it is done. A call rejects with a `ProviderError`. */
export interface Provider {
  /** Returns the zones that the token sees, and whose records are kept at this provider. */
  zones(): Promise<Zone[]>
  /** Returns all of a zone's records, of every type. */
  records(zone: Zone): Promise<DnsRecord[]>
  /** Adds one A or TXT record to those that `beside` has: all of that name and type. One that exists is no error. */
  add(zone: Zone, record: DnsRecord, beside: readonly DnsRecord[]): Promise<void>
  /** Removes one record that `records` has returned, and no other. One that is gone is no error. */
  remove(zone: Zone, record: DnsRecord): Promise<void>
  /** Changes the TTL of these records, which have one name and type, and nothing else of them. */
  setTtl(zone: Zone, records: readonly DnsRecord[], ttl: number): Promise<void>
  /** Turns the provider's proxy on for a record. Absent if it has none. */
  proxy?(zone: Zone, record: DnsRecord): Promise<void>
}

/** `Call` sends one request with the token. It rejects only if there is no answer, with the kind `down`. */
export type Call = (method: string, path: string, body?: unknown) => Promise<Reply>

export interface Reply {
  status: number
  /** Names in lower case. */
  headers: Record<string, string | string[] | undefined>
  /** Undefined if it is not JSON, as the page of a gateway. */
  body: unknown
}

/** `Link` is all that a provider's file gets of the world. */
export interface Link {
  call: Call
  sleep(ms: number): Promise<void>
  /** The time of day. */
  now(): number
}

/** `ProviderError` has one line for people, which never has the token. */
export class ProviderError extends Error {
  override name = 'ProviderError'
  /** `denied`: the token is wrong or lacks a right. `limited`: too many requests. `refused`: only this change is. */
  readonly kind: 'denied' | 'limited' | 'down' | 'refused'
  /** How long the provider wants to be left alone, if it says so. */
  readonly retryMs: number | undefined

  constructor(kind: ProviderError['kind'], message: string, retryMs?: number) {
    super(message)
    this.kind = kind
    this.retryMs = retryMs
  }
}
