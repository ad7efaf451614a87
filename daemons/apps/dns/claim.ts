// The owner of a name: docs/protocols/apps-ingress.md, "DNS". In doubt it is somebody else's.

import { wildcardOver } from '#lib/apps/ingress/hosts.ts'
import { flagWord } from '#lib/apps/ingress/spelling.ts'
import type { DnsRecord, Zone } from '#lib/dns/provider.ts'
import { isBelow } from '#lib/dns/zones.ts'
import type { NameState } from './records.ts'

/** A note names so many addresses, and `--take` gives up no more. */
const FOREIGN_MAX = 20

/** `ZoneCopy` is a zone as it was read, with its records by name. */
export interface ZoneCopy {
  zone: Zone
  records: ReadonlyMap<string, readonly DnsRecord[]>
}

export type Claim =
  /** `own` and `foreign` are all A records of the name. */
  | { kind: 'followed'; own: DnsRecord[]; foreign: DnsRecord[]; isProxied: boolean; notes: string[] }
  /** `takeable` is absent if `--take` cannot help. It is empty if a wildcard answers for the name. `harm` is what it does to other names. */
  | { kind: 'foreign'; takeable?: string[]; harm?: string | undefined; notes: string[] }
  | { kind: 'alias' | 'outside'; notes: string[] }

export interface Known {
  /** The addresses of the machines, whether they serve or not. */
  addresses: ReadonlySet<string>
  /** All names that the cluster wants. */
  wanted: ReadonlySet<string>
  names: Readonly<Record<string, NameState>>
}

export const OUTSIDE = { kind: 'outside', notes: ['no zone of the token has it'] } as const satisfies Claim

/** `copyOf` indexes a zone's records. */
export function copyOf(zone: Zone, records: readonly DnsRecord[]): ZoneCopy {
  return { zone, records: Map.groupBy(records, ({ name }) => name) }
}

/** `recordsAt` returns the records of one name and type. */
export function recordsAt({ records }: ZoneCopy, name: string, type: string): DnsRecord[] {
  return (records.get(name) ?? []).filter(one => one.type === type)
}

/** `delegationOf` returns the name at which the zone hands this one to other name servers, if it does. */
export function delegationOf(name: string, copy: ZoneCopy): string | undefined {
  return upTo(name, copy.zone).find(one => one !== copy.zone.name && recordsAt(copy, one, 'NS').length > 0)
}

/** `claimOf` decides whether the cluster may write a name, and which of its records. */
export function claimOf(name: string, copy: ZoneCopy, known: Known): Claim {
  const delegation = delegationOf(name, copy)
  if (delegation !== undefined) return { kind: 'outside', notes: [`other name servers have ${delegation}`] }
  const state = known.names[name]?.kind === 'followed' ? known.names[name] : undefined
  // A name without records is not absent for its visitors if a wildcard answers. Records of its own would take them away.
  const source = state !== undefined || copy.records.has(name) ? name : (wildcardFor(name, copy) ?? name)
  const by = source === name ? 'it' : `${source} answers for it, and`
  const [alias] = recordsAt(copy, source, 'CNAME')
  if (alias !== undefined && known.wanted.has(alias.value) && alias.value !== name)
    return { kind: 'alias', notes: [`${by} is a CNAME of ${alias.value}`] }
  const harm = source === name ? undefined : hiddenBy(name, copy)?.why
  const take = `fleetctl dns --take ${flagWord(name)}${harm ? `. BUT ${harm}` : ''}`
  if (alias !== undefined) {
    const why = `${by} is a CNAME of ${alias.value}`
    return source === name
      ? { kind: 'foreign', notes: [`${why}. If that does not lead here, delete it at the provider`] }
      : { kind: 'foreign', takeable: [], harm, notes: [`${why}. To send its visitors here: ${take}`] }
  }
  const owner = known.names[source]
  const entered = owner?.kind === 'followed' ? [...owner.addresses, ...(owner.taken ?? [])] : []
  const records = recordsAt(copy, source, 'A')
  const isOwn = ({ value }: DnsRecord): boolean => known.addresses.has(value) || entered.includes(value)
  const [own, foreign] = [records.filter(isOwn), records.filter(one => !isOwn(one))]
  const values = foreign.slice(0, FOREIGN_MAX).map(({ value }) => value)
  // A name has moved once all of the cluster's addresses are replaced, as by another cluster's `--take`. An added one does not move it.
  if (foreign.length > 0 && (state === undefined || own.length === 0)) {
    const why = `${by} has the foreign ${addressesText(values)}. To send its visitors here: ${take}`
    return { kind: 'foreign', takeable: source === name ? values : [], harm, notes: [why] }
  }
  const sixes = recordsAt(copy, name, 'AAAA').slice(0, FOREIGN_MAX)
  const notes = [
    foreign.length > 0 && `it also has the foreign ${addressesText(values)}, which ${take} removes`,
    sixes.length > 0 &&
      `its AAAA ${sixes.map(({ value }) => value).join(', ')} does not follow the machines, and clients and the CA prefer it. Delete it`,
    copy.zone.notice !== undefined && `visitors do not get it: ${copy.zone.notice}`,
  ].filter(note => note !== false)
  // A name without records has been proxied if it was before their deletion, or if the wildcard over it is.
  const answering = copy.records.has(name) ? records : (copy.records.get(wildcardFor(name, copy) ?? '') ?? [])
  const isProxied = answering.some(one => one.isProxied) || (own.length === 0 && state?.isProxied === true)
  return { kind: 'followed', own: source === name ? own : [], foreign, isProxied, notes }
}

/**
 * `hiddenBy` returns the name above this one for which a wildcard answers, if there is one. It begins to exist with the
 * first record below it, and then has no address. The wildcard no longer answers for the names below it either.
 */
export function hiddenBy(name: string, copy: ZoneCopy): { name: string; why: string } | undefined {
  const wildcard = copy.records.has(name) ? undefined : wildcardFor(name, copy)
  const top = wildcard && upTo(name, copy.zone).find(one => wildcardOver(one) === wildcard)
  if (!top || top === name) return undefined
  const why = `${wildcard} then no longer answers for ${top} and the names below it; first give ${top} and *.${top} records of their own`
  return { name: top, why }
}

/** By RFC 4592 only the wildcard below the nearest name that exists answers. A name also exists if one below it does. */
function wildcardFor(name: string, copy: ZoneCopy): string | undefined {
  const exists = (above: string): boolean => copy.records.keys().some(one => isBelow(one, above))
  const candidates = upTo(name, copy.zone).slice(1)
  // Most zones have no wildcard, and are spared the search.
  if (!candidates.some(above => copy.records.has(`*.${above}`))) return undefined
  const wildcard = `*.${candidates.find(exists)}`
  return copy.records.has(wildcard) ? wildcard : undefined
}

/** Returns the name and all above it, up to the zone's. */
function upTo(name: string, zone: Zone): string[] {
  const labels = name.split('.')
  return labels.map((_, at) => labels.slice(at).join('.')).filter(one => isBelow(one, zone.name))
}

function addressesText(values: readonly string[]): string {
  return `${values.length === 1 ? 'address' : 'addresses'} ${values.join(', ')}`
}
