import type { FleetView } from '#lib/apps/rollout/view.ts'
import type { DnsBody, NameBody } from '#lib/dns/shapes.ts'
import { failureOf } from './failures.ts'
import { addressesOf } from './health.ts'
import type { Addresses, NameState, Settings, State } from './records.ts'
import { NAMES_MAX, namesOf, UNROUTED_MINUTES } from './round.ts'

/** A new record takes seconds to reach the provider's name servers. */
const SETTLING_MINUTES = 0.5

export interface Stored {
  settings: Settings
  addresses: Addresses
  state: State
}

/** `dnsOf` describes the names and the machines. */
export function dnsOf(
  { settings, addresses, state }: Stored,
  wanted: ReadonlySet<string>,
  view: Pick<FleetView, 'machines'>,
  { now, minuteMs }: { now: number; minuteMs: number },
): DnsBody {
  const covered = new Set(namesOf(state, wanted))
  const describe = (name: string): NameBody => {
    const entry = state.names[name]
    const unread = covered.has(name) ? [] : [`the cluster follows no more than ${NAMES_MAX} names`]
    if (entry === undefined) return { name, kind: 'unknown', addresses: [], notes: unread }
    const { taken, isProxied, isRouted, unroutedAt, ...rest } = entry
    return {
      ...{ name, ...rest },
      ...(isSettling(entry, now, minuteMs) && { isSettling: true }),
      ...(unroutedAt && { deletedAt: unroutedAt + UNROUTED_MINUTES * minuteMs }),
    }
  }
  const byId = addressesOf(addresses, view)
  const machines = [...new Set([...view.machines.keys(), ...byId.keys()])].map(id => {
    const [name, address] = [view.machines.get(id)?.name, byId.get(id)]
    return {
      id,
      ...(name && { name }),
      ...(address && { address }),
      isServing: state.serving.includes(address!),
    }
  })
  const failure = failureOf(state, now, minuteMs)
  return {
    provider: settings.account.provider,
    names: [...covered.union(wanted)].sort().map(describe),
    machines: machines.sort((a, b) => ((a.name ?? a.id) < (b.name ?? b.id) ? -1 : 1)),
    ...(failure && { failure }),
  }
}

/** `isSettling` tells whether a name's records are on their way, so that a CA would look for them in vain. */
export function isSettling(entry: NameState | undefined, now: number, minuteMs: number): boolean {
  if (entry?.kind !== 'followed') return entry === undefined
  const isFresh = now - (entry.changedAt ?? 0) < SETTLING_MINUTES * minuteMs
  return entry.isChanging === true || entry.addresses.length === 0 || isFresh
}
