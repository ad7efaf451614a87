// The notes and refusals about DNS in the plan of a deploy.

import { isWildcardHost } from '#lib/apps/ingress/hosts.ts'
import { allRoutes } from '#lib/apps/ingress/rules.ts'
import { sourceOf } from '#lib/apps/ingress/wants.ts'
import type { Revision } from '#lib/apps/revision.ts'
import { openProvider } from '#lib/dns/host/open.ts'
import { type Provider, ProviderError, type Zone } from '#lib/dns/provider.ts'
import { zoneOf } from '#lib/dns/zones.ts'
import { describeFailure } from '#lib/errors.ts'
import { inParallel } from '#lib/parallel.ts'
import type { Dns } from '../../world.ts'
import { claimLines } from '../change.ts'
import { type Claim, claimOf, copyOf, type Known, OUTSIDE, type ZoneCopy } from '../claim.ts'
import { EVERYTHING } from '../failures.ts'
import { isDnsName } from '../round.ts'
import { needsToken, placeOf } from './challenge.ts'
import type { Context } from './context.ts'
import { knownOf, untilRead } from './keys.ts'

/** A deploy goes on without the provider's answer after this time. */
const ANSWER_MS_MAX = 3_000
const ZONES_AT_ONCE_MAX = 8

type Remarks = Awaited<ReturnType<Dns['review']>>

/** `review` says what becomes of a revision's hosts, and refuses a wildcard that can get no certificate. */
export async function review(
  context: Context,
  revision: Revision,
  running: Revision | undefined,
  older: readonly string[],
): Promise<Remarks> {
  await untilRead(context)
  const remarks: Remarks = { notes: [], refusals: [] }
  const [stored, had] = [context.stored(), running ? orderedWildcards(running) : []]
  // A route that runs must not hold up the deploy of another change.
  const complain = (host: string, why: string) =>
    remarks[had.includes(host) ? 'notes' : 'refusals'].push(`${host}: ${why}`)
  for (const host of orderedWildcards(revision))
    if (stored === undefined) complain(host, needsToken(host))
    else if (older.length > 0)
      complain(
        host,
        `${older.toSorted().join(', ')} cannot order a wildcard's certificate. Update the machines first`,
      )
  if (stored === undefined || context.isTrial()) return remarks
  const hosts = [...new Set(allRoutes(revision).map(({ host }) => host))].filter(isDnsName)
  const news = hosts.filter(host => (stored.state.names[host]?.kind ?? 'foreign') === 'foreign')
  for (const host of hosts.filter(one => stored.state.names[one]?.kind === 'followed'))
    remarks.notes.push(...stored.state.names[host]!.notes.map(note => `DNS: ${host}: ${note}`))
  const wildcards = orderedWildcards(revision).filter(host => !had.includes(host))
  if (news.length + wildcards.length === 0) return remarks
  const signal = AbortSignal.timeout(ANSWER_MS_MAX)
  using provider = openProvider(stored.settings.account, signal)
  try {
    const failure = stored.state.failures[EVERYTHING]
    if (failure !== undefined) throw new ProviderError('down', failure.why)
    const known = await knownOf(context, stored, hosts)
    const claims = await readClaims(provider, await provider.zones(), news, known)
    remarks.notes.push(
      ...[...claims].flatMap(([name, claim]) => claimLines(name, claim).map(line => `DNS: ${line}`)),
    )
    for (const host of wildcards)
      await placeOf(context, provider, host, known, signal).catch(error =>
        complain(host, describeFailure(error) ?? throwing(error)),
      )
  } catch (error) {
    if (!(error instanceof ProviderError)) throw error
    remarks.notes.push(`DNS was not checked: ${error.message}. The records follow later; see fleetctl dns`)
  }
  return remarks
}

/** `readClaims` reads the zones of some names. @throws ProviderError */
export async function readClaims(
  provider: Provider,
  zones: readonly Zone[],
  names: readonly string[],
  known: Known,
): Promise<Map<string, Claim>> {
  const copies = new Map<Zone | undefined, ZoneCopy>()
  const used = new Set(names.flatMap(name => zoneOf(name, zones) ?? []))
  await inParallel(
    [...used],
    async zone => void copies.set(zone, copyOf(zone, await provider.records(zone))),
    ZONES_AT_ONCE_MAX,
  )
  return new Map(
    names.map(name => {
      const copy = copies.get(zoneOf(name, zones))
      return [name, copy === undefined ? OUTSIDE : claimOf(name, copy, known)]
    }),
  )
}

function orderedWildcards(revision: Revision): string[] {
  const hosts = allRoutes(revision).flatMap(({ host, isPlain }) => (isPlain ? [] : host))
  return [...new Set(hosts)].filter(host => isWildcardHost(host) && 'url' in sourceOf(revision, host))
}

function throwing(error: unknown): never {
  throw error
}
