// The values that the appds share in etcd about proxies and certificates: docs/protocols/apps-ingress.md, "Keys".

import { hash } from 'node:crypto'

const FORMAT = 1

/** `ProxyReport` is one machine's word about its proxy. */
export interface ProxyReport {
  isInstalled: boolean
  /** That of the account key, with which it answers challenges; `''` for none. */
  thumbprint: string
  /** Listeners that are left out. `absent` means that the machine lacks the address. */
  unbound: { address: string; port: number; why: 'held' | 'absent' }[]
  /** Apps whose part of the configuration HAProxy refuses. */
  refused: { app: string; why: string }[]
  /** Why the proxy does not have the present configuration; `''` if it has. */
  failure: string
  /** It follows `ProxyChoices` and the protocols of routes. A machine of an earlier release lacks this field. */
  knowsChoices?: boolean
  /** By each app that it holds in maintenance, a hash of the page. A machine of an earlier release lacks this field. */
  maintenance?: Record<string, string>
  /** It serves `ruledRoutes`, and compresses. */
  knowsRules?: boolean
  /** By each host, the `markOf` the certificate that it has loaded, unless `refused` has the app. An earlier release lacks this field. */
  certificates?: Record<string, string>
}

/** `Order` is the state of one host's certificate from an authority. */
export interface Order {
  /** The authority that was asked last. */
  url: string
  /** The authority that issued `pem`, which is served until another has come. */
  issuer: string
  /** Chain and key; `''` for none. */
  pem: string
  /** No machine asks the authority before this time, in milliseconds since 1970. */
  dueAt: number
  /** Failures in a row, and the reason of the last. */
  failures: number
  why: string
  /** The deploys that had happened when the authority was asked last. */
  deploys?: Deploys
  /** After a failure, a further deploy brings the next try forward to this time. */
  earliestAt?: number
  /** When the authority will have forgiven all failures. */
  forgivenAt?: number
}

/** By each app that has a host, the number of its newest revision. */
export type Deploys = Record<string, number>

/** `IngressView` holds the reports by machine ID, and the orders by host. */
export interface IngressView {
  reports: ReadonlyMap<string, ProxyReport>
  orders: ReadonlyMap<string, Order>
}

export const NO_PROXY: ProxyReport = {
  isInstalled: false,
  thumbprint: '',
  unbound: [],
  refused: [],
  failure: '',
}
export const NO_ORDER: Order = { url: '', issuer: '', pem: '', dueAt: 0, failures: 0, why: '' }

/** `nextTryOf` returns when the authority is asked next. Who deploys after a failure has probably mended its cause. */
export function nextTryOf(
  { dueAt, failures, deploys, earliestAt = 0 }: Order,
  present: Deploys = {},
): number {
  const isDeployed = Object.entries(present).some(([app, number]) => deploys?.[app] !== number)
  return failures > 0 && isDeployed ? Math.min(dueAt, earliestAt) : dueAt
}

/** `markOf` stands for a page or a certificate in a report. */
export function markOf(text: string): string {
  return hash('sha256', text).slice(0, 16)
}

/** `encodeRecord` returns the value of a key. */
export function encodeRecord(record: ProxyReport | Order): string {
  return JSON.stringify({ format: FORMAT, ...record })
}

/** `decodeRecord` returns undefined for a value that is damaged, or of a newer release. */
export function decodeRecord<T extends ProxyReport | Order>(text: string, empty: T): T | undefined {
  try {
    const { format, ...record } = JSON.parse(text)
    const fits = ([name, value]: [string, unknown]): boolean =>
      Array.isArray(value)
        ? record[name].every((item: unknown) => item !== null && typeof item === 'object')
        : typeof record[name] === typeof value
    return format === FORMAT && Object.entries(empty).every(fits) ? record : undefined
  } catch {
    return undefined
  }
}
