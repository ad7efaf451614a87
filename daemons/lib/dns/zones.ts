// The zone of a name, and the test of a token.

import { UserError } from '../errors.ts'
import { type Account, PROVIDERS } from './account.ts'
import { type Provider, ProviderError, type Zone } from './provider.ts'

/** The least that both providers allow. */
export const TTL_SECONDS = 60
const PROBE = { label: '_orlop-check', value: 'a test of the token' }
const ZONES_NAMED_MAX = 5
const ZONES_TRIED_MAX = 5

/** `isBelow` tells whether a name is `top`, or ends in it. */
export function isBelow(name: string, top: string): boolean {
  return name === top || name.endsWith(`.${top}`)
}

/** `zoneOf` returns the zone with the longest name that fits, since a subdomain may be a zone of its own. */
export function zoneOf(name: string, zones: readonly Zone[]): Zone | undefined {
  return zones.filter(zone => isBelow(name, zone.name)).sort((a, b) => b.name.length - a.name.length)[0]
}

/** `zonesText` names the first zones, and counts the others. */
export function zonesText(zones: readonly Zone[]): string {
  const names = zones.slice(0, ZONES_NAMED_MAX).map(({ name }) => name)
  const more = zones.length - names.length
  return names.join(', ') + (more > 0 ? ` and ${more} more` : '')
}

/** `zonesFor` returns the token's zones, of which one must have one of these names, if there are any. @throws UserError */
export async function zonesFor(
  account: Account,
  provider: Provider,
  names: readonly string[],
): Promise<Zone[]> {
  const { title, rights } = PROVIDERS[account.provider]
  const zones = await provider.zones().catch(refuseAs(account, 'list the zones'))
  if (zones.length === 0) throw new UserError(`the token sees no zone at ${title}`, `use ${rights}`)
  if (names.length === 0 || names.some(name => zoneOf(name, zones))) return zones
  throw new UserError(
    `the token is for ${zonesText(zones)}, and not for ${names[0]}`,
    'use a token of that zone, or have a CNAME lead to a name in one of these, which fleetctl dns --name adds',
  )
}

/**
 * `tryWriting` adds a TXT record to each zone of these names, and removes it: a token that can only read passes every
 * other test, and would fail when a machine dies. Without names, one of the first zones must take it.
 *
 * @throws UserError
 */
export async function tryWriting(
  account: Account,
  provider: Provider,
  zones: readonly Zone[],
  names: readonly string[],
): Promise<void> {
  const used = [...new Set(names.flatMap(name => zoneOf(name, zones) ?? []))]
  const probe = async (zone: Zone): Promise<void> => {
    const record = { name: `${PROBE.label}.${zone.name}`, type: 'TXT', value: PROBE.value, ttl: TTL_SECONDS }
    // The text is always the same, so this also removes what an interrupted test has left.
    await provider.add(zone, record, []).catch(error => {
      // A full zone refuses only a token that may write, and must not keep a revoked one from being replaced.
      if (!(error instanceof ProviderError && error.kind === 'refused')) throw error
    })
    for (const one of await provider.records(zone))
      if (one.name === record.name && one.type === 'TXT' && one.value === record.value)
        await provider.remove(zone, one)
  }
  const attempt = (zone: Zone) => probe(zone).catch(refuseAs(account, `write to ${zone.name}`))
  // Each test must end, and remove its record, before the first failure is told.
  const results = await Promise.allSettled(used.map(attempt))
  for (const zone of used.length > 0 ? [] : zones.slice(0, ZONES_TRIED_MAX)) {
    results.push(...(await Promise.allSettled([attempt(zone)])))
    if (results.at(-1)!.status === 'fulfilled') return
  }
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

/** `refuseAs` turns a provider's error into the refusal of a command. */
export function refuseAs({ provider }: Account, work: string): (error: unknown) => never {
  return error => {
    if (!(error instanceof ProviderError)) throw error
    const hint = error.kind === 'denied' ? `use ${PROVIDERS[provider].rights}` : 'try again later'
    throw new UserError(`cannot ${work}: ${error.message}`, error.kind === 'refused' ? undefined : hint)
  }
}
