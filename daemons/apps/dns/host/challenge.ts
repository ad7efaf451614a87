// DNS-01, by which a CA certifies a wildcard: docs/protocols/apps-ingress.md, "Certificates".

import { hash } from 'node:crypto'
import { flagValue } from '#lib/apps/ingress/spelling.ts'
import { openProvider } from '#lib/dns/host/open.ts'
import { type Provider, ProviderError, type Zone } from '#lib/dns/provider.ts'
import { TTL_SECONDS, zoneOf } from '#lib/dns/zones.ts'
import { UserError } from '#lib/errors.ts'
import { DNS_ORDER_MINUTES_MAX } from '../../ingress/renewal.ts'
import type { Publish } from '../../world.ts'
import { claimOf, copyOf, delegationOf, hiddenBy, type Known, recordsAt, type ZoneCopy } from '../claim.ts'
import { CHALLENGE_PREFIX, type Challenge, encode } from '../records.ts'
import type { Context } from './context.ts'
import { knownOf } from './keys.ts'
import { aliasOf, untilServed } from './name-servers.ts'

const ALIASES_MAX = 8

/** `needsToken` is the reason and the way out for a wildcard in a cluster without a provider. */
export function needsToken(host: string): string {
  return `a wildcard's certificate needs a DNS provider. Run fleetctl dns --provider PROVIDER, or give yours by --certificate ${flagValue(host, 'FILE')}`
}

/**
 * `placeOf` finds where a CA looks for the TXT record of a wildcard, which follows CNAMEs.
 *
 * @throws UserError if that is in no zone of the token, or would hide a foreign name from its wildcard; ProviderError
 */
export async function placeOf(
  { place }: Context,
  provider: Provider,
  host: string,
  known: Known,
  signal?: AbortSignal,
): Promise<{ name: string; copy: ZoneCopy }> {
  const [zones, first] = [await provider.zones(), host.replace('*', '_acme-challenge')]
  let name = first
  for (let hops = 0; hops < ALIASES_MAX; hops++) {
    const zone = zoneOf(name, zones)
    const copy = zone && copyOf(zone, await provider.records(zone))
    const isOurs = copy !== undefined && delegationOf(name, copy) === undefined
    const next = isOurs ? recordsAt(copy, name, 'CNAME')[0]?.value : await aliasOf(place, name, signal)
    if (next !== undefined) name = next
    else if (isOurs) {
      const hidden = hiddenBy(name, copy)
      if (hidden === undefined || claimOf(hidden.name, copy, known).kind !== 'foreign') return { name, copy }
      throw new UserError(`its order needs a TXT record at ${name}, but ${hidden.why}`)
    } else {
      const alias = `point a CNAME from ${first} to a name in a zone of the token, such as _acme-challenge.${zones[0]?.name ?? 'ZONE'}`
      if (copy === undefined) throw new UserError(`no zone of the token has ${name}`, alias)
      const cut = delegationOf(name, copy)
      throw new UserError(
        `an NS record gives ${cut} to other name servers`,
        `delete that record, or there ${alias}`,
      )
    }
  }
  throw new UserError(`the CNAMEs of ${first} lead in a circle`)
}

/** `prove` runs an order, and gives it a function that publishes a challenge. It then removes what that has added. */
export async function prove<T>(
  context: Context,
  host: string,
  order: (publish: Publish) => Promise<T>,
): Promise<T> {
  const { folder, minuteMs, log } = context
  const stored = context.stored()
  if (stored === undefined) throw new UserError(needsToken(host))
  if (context.isTrial() !== false) throw new UserError('a trial of recover writes no DNS record')
  using provider = openProvider(stored.settings.account)
  const [written, ended] = [[] as [Zone, Challenge][], new AbortController()]
  const endsAt = Date.now() + (DNS_ORDER_MINUTES_MAX + 1) * minuteMs
  const publish = async (value: string): Promise<void> => {
    const { name, copy } = await placeOf(context, provider, host, await knownOf(context, stored))
    const challenge = { name, value, endsAt }
    await folder.write(keyOf(challenge), encode(challenge), {})
    written.push([copy.zone, challenge])
    await provider.add(
      copy.zone,
      { name, type: 'TXT', value, ttl: TTL_SECONDS },
      recordsAt(copy, name, 'TXT'),
    )
    await untilServed(context, copy.zone, challenge, ended.signal)
  }
  try {
    return await order(value =>
      publish(value).catch(error => {
        throw error instanceof ProviderError
          ? new UserError(`cannot set its TXT record: ${error.message}`)
          : error
      }),
    )
  } finally {
    ended.abort()
    // The certificate must be stored whatever happens here. The holder of the lease removes what is left.
    for (const [zone, challenge] of written)
      await removeChallenge(context, provider, zone, challenge).catch(error =>
        log(`dns: ${challenge.name}: its TXT record is removed later: ${error.message}`),
      )
  }
}

/** `removeChallenge` removes one TXT record, and then its key. Those of other orders and programs stay. */
export async function removeChallenge(
  { folder }: Context,
  provider: Provider,
  zone: Zone | undefined,
  challenge: Challenge,
): Promise<void> {
  const records = zone === undefined ? [] : await provider.records(zone)
  for (const record of records)
    if (record.name === challenge.name && record.type === 'TXT' && record.value === challenge.value)
      await provider.remove(zone!, record)
  await folder.remove(keyOf(challenge))
}

function keyOf({ name, value }: Challenge): string {
  return CHALLENGE_PREFIX + hash('sha256', `${name} ${value}`).slice(0, 16)
}
