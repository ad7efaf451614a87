import { lookup } from 'node:dns/promises'
import { errorCode, UserError } from '#lib/errors.ts'
import { dnsResolver } from '#lib/host/dns.ts'
import { canonicalHost, canonicalUrl, isAddress, parseTarget, urlOf } from '../../config/urls.ts'
import type { SameUrls } from '../plan.ts'
import { clusterOfRecords, type SrvRecord, srvNames } from '../srv.ts'

export interface Resolver {
  /** Addresses of a host; empty when it has none. */
  addresses(host: string): Promise<readonly string[]>
  /** SRV records; rejects when there are none. */
  services(name: string): Promise<readonly SrvRecord[]>
}

/**
 * `makeResolver` uses this machine's resolver, or the given servers, which then resolve addresses too.
 *
 * @param servers such as `10.0.0.1,127.0.0.1:5353`, of the variable ORLOP_DNS_SERVERS; '' for those of the machine
 * @throws UserError when these are not addresses
 */
export function makeResolver(servers: string): Resolver {
  const dns = dnsResolver(servers)
  return {
    // A name that does not resolve, for whatever reason, has no addresses to compare.
    async addresses(host) {
      if (servers === '') {
        const found = await lookup(host, { all: true }).catch(() => [])
        return found.map(({ address }) => address)
      }
      const found = await Promise.all([
        dns.resolve4(host).catch(() => []),
        dns.resolve6(host).catch(() => []),
      ])
      return found.flat()
    },
    async services(name) {
      const records = await dns.resolveSrv(name)
      return records.sort((a, b) => a.priority - b.priority || b.weight - a.weight)
    },
  }
}

/** `describeFailure` uses the original's message where there is one. */
function describeFailure(error: unknown): string {
  const code = errorCode(error)
  if (code === 'ENOTFOUND' || code === 'ENODATA') return 'no such host'
  if (code === 'ETIMEOUT') return 'i/o timeout'
  if (code === 'ECONNREFUSED') return 'no name server answers'
  return error instanceof Error ? error.message : String(error)
}

/** `sameResolvedUrls` resolves the host names now, and returns a function that compares URLs by address. */
export async function sameResolvedUrls(urls: readonly string[], resolver: Resolver): Promise<SameUrls> {
  const resolved = new Map<string, string[]>()
  for (const url of new Set(urls.map(canonicalUrl))) {
    const target = parseTarget(url)
    if (target.scheme.startsWith('unix') || isAddress(target.host)) continue
    // The name as it was given: a dot at its end turns the search domains off.
    const { host: name } = parseTarget(urls.find(given => canonicalUrl(given) === url)!)
    const addresses = await resolver.addresses(name)
    resolved.set(url, addresses.map(host => urlOf({ ...target, host })).sort())
  }
  const isSame = (left: string, right: string): boolean => {
    const [lefts = [], rights = []] = [resolved.get(left), resolved.get(right)]
    if (left === right || lefts.includes(right) || rights.includes(left)) return true
    return lefts.length > 0 && lefts[0] === rights[0]
  }
  const covers = (left: readonly string[], right: readonly string[]): boolean =>
    left.every(url => right.some(other => isSame(canonicalUrl(url), canonicalUrl(other))))
  return (left, right) => left.length === right.length && covers(left, right) && covers(right, left)
}

/**
 * The founders that the DNS of a domain names.
 *
 * @param isStranger this process need not be among them
 * @throws UserError when there are none, or this member is not among them
 */
export async function discoverBySrv(
  domain: string,
  suffix: string,
  own: { name: string; peerUrls: readonly string[] },
  resolver: Resolver,
  isStranger = false,
): Promise<Map<string, string[]>> {
  const names = srvNames(domain, suffix)
  const problems: string[] = []
  const ask = async (name: string): Promise<readonly SrvRecord[]> => {
    try {
      return await resolver.services(name)
    } catch (error) {
      problems.push(`lookup ${name}: ${describeFailure(error)}`)
      return []
    }
  }
  const records = { secure: await ask(names.secure), plain: await ask(names.plain) }
  if (records.secure.length + records.plain.length === 0)
    throw new UserError(
      `error querying DNS SRV records for ${domain}: ${problems.join(', ')}`,
      `the domain needs a record of ${names.secure} or ${names.plain} for each member`,
    )
  const ownPlaces = new Set<string>()
  for (const url of own.peerUrls) {
    const { host, port } = parseTarget(url)
    const addresses = isAddress(host) ? [host] : await resolver.addresses(host)
    for (const place of [host, ...addresses]) ownPlaces.add(`${canonicalHost(place)} ${port}`)
  }
  const isOwn = new Map<SrvRecord, boolean>()
  for (const record of [...records.secure, ...records.plain]) {
    const host = record.name.replace(/\.$/, '')
    const places = [host, ...(await resolver.addresses(host))]
    isOwn.set(
      record,
      places.some(place => ownPlaces.has(`${canonicalHost(place)} ${record.port}`)),
    )
  }
  return clusterOfRecords(records, own, record => isOwn.get(record) === true, isStranger)
}
