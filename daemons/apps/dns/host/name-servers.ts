// Name servers can be minutes behind the provider's API, so an order asks them.

import { Resolver } from 'node:dns/promises'
import { ProviderError, type Zone } from '#lib/dns/provider.ts'
import { errorCode, UserError } from '#lib/errors.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import type { Challenge } from '../records.ts'
import type { Context, DnsPlace } from './context.ts'

const QUERY = { timeout: 3_000, tries: 2 }
/** Cloudflare promises five. */
const WAIT_MINUTES_MAX = 6
/** Where port 53 is closed to the outside, nothing can be seen, and the CA is asked after this time. */
const BLIND_MINUTES = 2
const POLLS_PER_MINUTE = 12
/** The CA asks from several continents, and reaches other copies of an anycast server than this machine does. */
const MARGIN_MINUTES = 1 / 6
const ABSENT = ['ENOTFOUND', 'ENODATA']

/** `aliasOf` returns the target of a name's CNAME, if it has one. @throws ProviderError if the resolver fails */
export async function aliasOf(
  { resolvers }: DnsPlace,
  name: string,
  signal?: AbortSignal,
): Promise<string | undefined> {
  const resolver = resolverOf(resolvers)
  const cancel = (): void => resolver.cancel()
  signal?.addEventListener('abort', cancel)
  try {
    return (await resolver.resolveCname(name))[0]?.toLowerCase()
  } catch (error) {
    if (ABSENT.includes(errorCode(error) ?? '')) return undefined
    throw new ProviderError('down', `cannot look up ${name} (${errorCode(error)})`)
  } finally {
    signal?.removeEventListener('abort', cancel)
  }
}

/**
 * `untilServed` returns when all name servers of the zone have a challenge. It asks them and no resolver, which would
 * keep its first "no such name". An order that fails here has not used up one of the CA's five tries an hour.
 *
 * @throws UserError
 */
export async function untilServed(
  { place, minuteMs }: Context,
  zone: Zone,
  challenge: Challenge,
  signal: AbortSignal,
): Promise<void> {
  for (const beganAt = clock.now(); !signal.aborted; await clock.sleep(minuteMs / POLLS_PER_MINUTE, signal)) {
    const states = await Promise.all(zone.nameServers.map(server => stateAt(place, server, challenge)))
    const minutes = (clock.now() - beganAt) / minuteMs
    const lacking = zone.nameServers.filter((_, at) => states[at] === 'lacks')
    const isSeen = states.length > 0 && states.every(state => state === 'has')
    if (isSeen || (lacking.length === 0 && minutes >= BLIND_MINUTES))
      return await clock.sleep(MARGIN_MINUTES * minuteMs, signal)
    if (minutes >= WAIT_MINUTES_MAX)
      throw new UserError(
        `${lacking.join(', ')} still lacks the TXT record of ${challenge.name} after ${WAIT_MINUTES_MAX} minutes`,
        zone.notice,
      )
  }
}

async function stateAt(
  place: DnsPlace,
  server: string,
  { name, value }: Challenge,
): Promise<'has' | 'lacks' | 'silent'> {
  const addresses = await resolverOf(place.resolvers)
    .resolve4(server)
    .catch(() => [])
  if (addresses.length === 0) return 'silent'
  try {
    const texts = await resolverOf(addresses.map(address => `${address}:${place.port}`)).resolveTxt(name)
    return texts.some(parts => parts.join('') === value) ? 'has' : 'lacks'
  } catch (error) {
    return ABSENT.includes(errorCode(error) ?? '') ? 'lacks' : 'silent'
  }
}

/** Each question gets a resolver of its own, so that no answer comes from a cache. */
function resolverOf(servers: readonly string[] | undefined): Resolver {
  const resolver = new Resolver(QUERY)
  if (servers !== undefined) resolver.setServers(servers)
  return resolver
}
