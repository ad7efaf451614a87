// The changes that one name needs: docs/protocols/apps-ingress.md, "DNS".

import type { DnsRecord } from '#lib/dns/provider.ts'
import { TTL_SECONDS } from '#lib/dns/zones.ts'
import type { Claim } from './claim.ts'
import { answers, type Verdict } from './health.ts'
import type { NameState } from './records.ts'

/** More addresses make no name safer, and each counts against the zone's quota and the provider's rate limit. */
const ADDRESSES_MAX = 8

/** The host adds first, and then removes. */
export interface Steps {
  add: DnsRecord[]
  remove: DnsRecord[]
  /** No address that stays answers, so nothing may be removed unless the additions have succeeded. */
  needsAdded: boolean
  /** These must be proxied before the removals, which take the last proxied record. */
  proxy: DnsRecord[]
  /** These get the short TTL. */
  shorten: DnsRecord[]
}

type Followed = Extract<Claim, { kind: 'followed' }>

const NO_STEPS: Steps = { add: [], remove: [], needsAdded: false, proxy: [], shorten: [] }

/** `stepsFor` brings a name to the addresses that serve. An address without a verdict is of no machine any more. */
export function stepsFor(name: string, claim: Followed, verdicts: ReadonlyMap<string, Verdict>): Steps {
  const { own, foreign, isProxied } = claim
  const kept = own.filter(({ value }) => (verdicts.get(value) ?? 'down') !== 'down')
  const isServed = kept.some(({ value }) => answers(verdicts.get(value)))
  // A machine that has just come back may fail again, and waits for its minute unless the name has nothing better.
  const add = [...verdicts]
    .filter(([, verdict]) => verdict === 'up' || (verdict === 'rising' && !isServed))
    .filter(([address]) => !own.some(({ value }) => value === address))
    .slice(0, Math.max(ADDRESSES_MAX - kept.length, isServed ? 0 : 1))
    .map(([value]) => ({ name, type: 'A', value, ttl: TTL_SECONDS, ...(isProxied && { isProxied }) }))
  // If no proxy answers, the fault may be the checker's. And resolvers keep "no such name" far longer than an address.
  if (!isServed && add.length === 0) return NO_STEPS
  const remove = own.filter(record => !kept.includes(record))
  // A set at Hetzner has one TTL, which would also be that of a foreign record.
  const isSettled = add.length + remove.length + foreign.length === 0 && !isProxied
  return {
    add,
    remove,
    needsAdded: !isServed,
    proxy: isProxied && remove.length > 0 && !kept.some(one => one.isProxied) ? kept : [],
    shorten: isSettled ? own.filter(({ ttl }) => ttl !== TTL_SECONDS) : [],
  }
}

/** `deletionOf` removes a name whose route has gone. The addresses that `--take` had yet to replace stay. */
export function deletionOf({ own }: Followed, { addresses }: NameState): Steps {
  return { ...NO_STEPS, remove: own.filter(({ value }) => addresses.includes(value)) }
}

/** `isEmpty` tells whether the name is as it should be. */
export function isEmpty({ add, remove, shorten }: Steps): boolean {
  return add.length + remove.length + shorten.length === 0
}
