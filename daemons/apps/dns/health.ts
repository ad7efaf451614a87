// The addresses that should get visitors: docs/protocols/apps-ingress.md, "DNS".

import type { FleetView } from '#lib/apps/rollout/view.ts'
import { isPublicAddress } from '#lib/dns/addresses.ts'
import { isDrained } from '#lib/fleet/drain.ts'
import type { Addresses } from './records.ts'

/** One or two failures may be a reload, or a lost packet. */
const FAILURES_MAX = 3

/**
 * `up` has answered for a minute, and `rising` for less. `unsure` has failed once or twice, or has not been asked yet.
 * `down` has failed three times in a row, or is drained.
 */
export type Verdict = 'up' | 'rising' | 'unsure' | 'down'

/** `Checks` is the recent history of one machine's health path. */
export interface Checks {
  failures: number
  /** By the holder's monotonic clock. Absent unless the last check was good. */
  goodSince?: number
}

const BEST_FIRST: readonly Verdict[] = ['up', 'rising', 'unsure', 'down']

/** `afterCheck` adds one result. */
export function afterCheck(checks: Checks | undefined, isGood: boolean, now: number): Checks {
  return isGood
    ? { failures: 0, goodSince: checks?.goodSince ?? now }
    : { failures: (checks?.failures ?? 0) + 1 }
}

/**
 * `addressesOf` returns by machine ID where visitors reach it. Without a setting that is its address in fleet, if that
 * is public. Private addresses count only if all are: beside a public one they would lose their share of the visitors.
 */
export function addressesOf(
  { folder, flags }: Addresses,
  { machines }: Pick<FleetView, 'machines'>,
): Map<string, string> {
  const fleets = [...machines.values()].flatMap(({ id, ip }) =>
    isPublicAddress(ip) ? [[id, ip] as const] : [],
  )
  const all = [...new Map([...fleets, ...Object.entries(folder), ...Object.entries(flags)])]
  const open = all.filter(([, address]) => isPublicAddress(address))
  return new Map(open.length > 0 ? open : all)
}

/** `verdictsOf` judges each address. Machines behind one router share theirs, and the best of them counts. */
export function verdictsOf(
  addresses: ReadonlyMap<string, string>,
  { machines }: Pick<FleetView, 'machines'>,
  checks: ReadonlyMap<string, Checks>,
  { now, minuteMs }: { now: number; minuteMs: number },
): Map<string, Verdict> {
  const verdicts = new Map<string, Verdict>()
  for (const [id, address] of addresses) {
    const [machine, { failures = 0, goodSince } = {}] = [machines.get(id), checks.get(id)]
    let verdict: Verdict = 'unsure'
    if (failures >= FAILURES_MAX || (machine !== undefined && isDrained(machine))) verdict = 'down'
    else if (goodSince !== undefined) verdict = now - goodSince >= minuteMs ? 'up' : 'rising'
    verdicts.set(address, BEST_FIRST.find(one => one === verdict || one === verdicts.get(address))!)
  }
  return verdicts
}

/** `answers` tells whether an address served at its last check. */
export function answers(verdict: Verdict | undefined): boolean {
  return verdict === 'up' || verdict === 'rising'
}
