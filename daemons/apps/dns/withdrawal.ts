// A drained machine serves until clients have forgotten it: docs/dns.md, "What happens".

import type { State } from './records.ts'

/** Twice the TTL, for name servers that lag and for clients that keep an answer too long. */
export const SERVED_MINUTES = 2
/** A provider that is down must not hold up a fix. */
const WAIT_MINUTES_MAX = 5

export interface Withdrawal {
  /** Absent if DNS knows none of this machine. */
  address: string | undefined
  /** The addresses of the other machines that are up and not drained. */
  others: readonly string[]
  /** Since the drain began. */
  waitedMs: number
  now: number
  minuteMs: number
}

/** `awaitedInDns` names what a drain still waits for, as `DrainWatch.pending` does. */
export function awaitedInDns(
  state: State,
  { address, others, waitedMs, now, minuteMs }: Withdrawal,
): string[] {
  if (address === undefined || waitedMs >= WAIT_MINUTES_MAX * minuteMs) return []
  // The last address never leaves, nor one that another machine has too. A new holder knows of none that serves yet.
  if (others.length === 0 || others.includes(address)) return []
  if (Object.values(state.names).some(({ addresses }) => addresses.includes(address)))
    return [`${address} to leave DNS`]
  const leftAt = state.leftAt[address]
  const isCached = leftAt !== undefined && now - leftAt < SERVED_MINUTES * minuteMs
  return isCached ? [`clients to forget ${address}`] : []
}
