// When an authority is asked, and what is kept of its answer: docs/protocols/apps-ingress.md, "Certificates".

import { createPublicKey, hash } from 'node:crypto'
import { isWildcardHost } from '#lib/apps/ingress/hosts.ts'
import { lifeOf } from '#lib/apps/ingress/pem.ts'
import { type Deploys, nextTryOf, type Order } from '#lib/apps/ingress/records.ts'
import { printable } from '#lib/printable.ts'

const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS
const FIRST_RETRY_MS = 2 * MINUTE_MS
/** Let's Encrypt allows a name five failures, and forgives one in this time. */
const FAILURES_MAX = 5
const FORGIVING_MS = 12 * MINUTE_MS
/** Somebody may be moving DNS during the first day. This is a little slower than allowed, to leave tries for deploys. */
const EARLY_RETRY_MS_MAX = 15 * MINUTE_MS
const EARLY_FAILURES_MAX = DAY_MS / EARLY_RETRY_MS_MAX
/** Let's Encrypt suspends a name after 1,152 failures in a row. At this pace that takes three months. */
const RETRY_MS_MAX = 120 * MINUTE_MS
/** Let's Encrypt allows an account one order in 36 s. Hosts that fail get half of that together. */
const RETRY_MS_PER_HOST = 72_000
/** An order ends within this time. If its machine dies, another takes over a little later. */
export const ORDER_MS_MAX = 3 * MINUTE_MS
/** That of a wildcard also waits for the provider and its name servers. */
export const DNS_ORDER_MINUTES_MAX = 12
const WHY_LENGTH_MAX = 500

export interface Request {
  host: string
  url: string
  accountKey: string
  /** A certificate to ask about, with its key; `''` to order a new one. */
  pem: string
}

/** `Answer` has a new chain and key, or says why there is none. With neither, the old certificate is still good. */
export interface Answer {
  pem?: string
  why?: string
}

/** `isDue` tells whether a machine should ask the authority now. A time far ahead came from a wrong clock. */
export function isDue(order: Order, url: string, now: number, deploys?: Deploys): boolean {
  return order.url !== url || now >= nextTryOf(order, deploys) || order.dueAt > now + 2 * DAY_MS
}

/** `claimed` returns the order as a machine writes it before it asks, so that no other does, even for a deploy. */
export function claimed(order: Order, url: string, now: number, deploys: Deploys = {}, host = ''): Order {
  const fresh = order.url !== url && { url, failures: 0, why: '', forgivenAt: 0 }
  const dueAt = now + orderMsOf(host) + MINUTE_MS
  return { ...order, ...fresh, deploys, dueAt, earliestAt: dueAt }
}

/** `orderMsOf` returns the time within which the order for a host ends. */
export function orderMsOf(host: string): number {
  return isWildcardHost(host) ? DNS_ORDER_MINUTES_MAX * MINUTE_MS : ORDER_MS_MAX
}

/** `isWornOut` tells whether a new certificate is needed, whatever the authority thinks of the old one. */
export function isWornOut({ pem, issuer, url }: Order, now: number): boolean {
  return pem === '' || issuer !== url || now >= renewalOf(pem).at
}

/** `answered` returns a claimed order after the authority's answer. `failing` counts the other hosts that fail. */
export function answered(order: Order, { pem, why }: Answer, now: number, failing = 0): Order {
  if (why !== undefined) return { ...order, ...afterFailure(order, now, failing), why }
  const { at, thirdMs } = renewalOf(pem ?? order.pem)
  // To a clock that is far ahead every new certificate looks old. It must not order one after another.
  const dueAt = Math.min(pem === undefined ? at : Math.max(at, now + thirdMs), now + DAY_MS)
  return { ...order, ...(pem !== undefined && { pem, issuer: order.url }), failures: 0, why: '', dueAt }
}

function afterFailure({ failures, forgivenAt = 0 }: Order, now: number, failing: number): Partial<Order> {
  // The upper bound keeps a wrong clock from holding the host up.
  const owedMs = Math.min(Math.max(forgivenAt - now, 0) + FORGIVING_MS, FAILURES_MAX * FORGIVING_MS)
  const earliestAt = now + Math.max(owedMs - (FAILURES_MAX - 1) * FORGIVING_MS, 0)
  const longestMs = failures < EARLY_FAILURES_MAX ? EARLY_RETRY_MS_MAX : RETRY_MS_MAX
  const sharedMs = Math.min((failing + 1) * RETRY_MS_PER_HOST, RETRY_MS_MAX)
  const pauseMs = Math.max(Math.min(FIRST_RETRY_MS * 2 ** failures, longestMs), sharedMs)
  const dueAt = Math.max(now + pauseMs, earliestAt)
  return { failures: failures + 1, forgivenAt: now + owedMs, earliestAt, dueAt }
}

/** `keptSeconds` returns the TTL of an order. A route that comes back finds its certificate while that is valid. */
export function keptSeconds({ pem }: Order, now: number): number {
  return Math.ceil(Math.max(pem === '' ? 0 : lifeOf(pem).expiresAt - now, 2 * DAY_MS) / 1000)
}

/** `thumbprintOf` returns the thumbprint of an account key, by RFC 7638. */
export function thumbprintOf(key: string): string {
  const { crv, kty, x, y } = createPublicKey(key).export({ format: 'jwk' })
  return hash('sha256', JSON.stringify({ crv, kty, x, y }), 'base64url')
}

/** `whyOf` makes one line of uacme's errors, which quote the authority's JSON. */
export function whyOf(errors: string, host: string): string {
  const [type, detail] = ['type', 'detail'].map(
    name =>
      new RegExp(
        `"${name}": "(${name === 'type' ? 'urn:ietf:params:acme:error:' : ''}(?:[^"\\\\]|\\\\.)*)"`,
      ).exec(errors)?.[1],
  )
  const line = (text: string): string =>
    printable(text.replaceAll(/\\(["\\])/g, '$1').slice(0, WHY_LENGTH_MAX))
  if (detail !== undefined) {
    const isUnreached = /:(connection|dns|unauthorized|incorrectResponse|tls)$/.test(type ?? '')
    return `the CA refuses: ${line(detail)}${isUnreached ? `; ${dnsHint(detail, host)}` : ''}`
  }
  const lost = /curl_\w+: \w+ \S+ failed: (.*)/.exec(errors)?.[1]
  if (lost !== undefined) return `the CA does not answer: ${line(lost)}`
  return line(errors.split('\n').at(-1) ?? '') || 'uacme exited without a reason'
}

/** Let's Encrypt prefers IPv6, and begins its reason with the address that it has tried. */
function dnsHint(detail: string, host: string): string {
  if (isWildcardHost(host))
    return "check that the registrar names the provider's name servers, then deploy again"
  const rule = `${host} must lead to port 80 of machines with the extension ingress`
  const address = /^(?:During secondary validation: )?([\da-f]*:[\da-f]*:[\da-f:]*): /.exec(detail)?.[1]
  if (address !== undefined) return `${rule}. Correct or delete its AAAA record ${address}, then deploy again`
  return `${rule}. Check its A record, and that it has no stale AAAA record, then deploy again`
}

function renewalOf(pem: string): { at: number; thirdMs: number } {
  const { startsAt, expiresAt } = lifeOf(pem)
  const thirdMs = Math.round((expiresAt - startsAt) / 3)
  return { at: expiresAt - thirdMs, thirdMs }
}
