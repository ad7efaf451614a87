// The leases of an app's home: docs/protocols/apps-failover.md, "Leases".

import type { Head, Home } from '../head.ts'

const FORMAT = 1
const STATES = ['held', 'released', 'revoked', 'doubted'] as const

/** A lease lasts this long from the moment at which the home asked for it. */
export const LEASE_MINUTES = 0.25
/** The home runs on for this long after its last lease has ended, so that a restart of appd or an election stops nothing. */
export const GRACE_MINUTES = 2
/** A takeover waits at least this long after the last lease. The difference is for drifting clocks and a slow freeze. */
export const WAIT_MINUTES_MIN = 3

/** `HomeLease` is the home's lease in etcd. It has no TTL: each reader counts from the last change that it has seen. */
export interface HomeLease {
  /**
   * - `held`: the home freezes the app unless it renews a lease.
   * - `released`: the home does not fence the app, so nobody may take over.
   * - `revoked`: the backup machine is about to change the head.
   * - `doubted`: the home has booted since its last renewal, perhaps into a release without the fence.
   */
  state: (typeof STATES)[number]
  home: Home
  /** The home's boot, as fleet publishes it. */
  boot: string
  /** The only machine that may take over. Absent while `released`. */
  on?: Home
  /** Why it is `released` although failover is set. */
  why?: string
  isDrained?: boolean
  /** The memory that the app's containers on the home hold, without the cache of files. */
  memoryBytes?: number
}

/** `Readiness` is the backup machine's word on whether it would take over. */
export interface Readiness {
  /** The IDs of the backup machine and of the home that it has judged. */
  by: string
  home: string
  /** Why it would not; absent if it would. */
  why?: string
}

/** `StoredLease` has the index 0 if there is no key. A key that is damaged, or of a newer release, has no `lease`. */
export interface StoredLease {
  index: number
  lease?: HomeLease | undefined
}

/** `roleOf` tells whether a machine may run the services with an app's data. `none` means that no machine is to. */
export function roleOf(head: Head | undefined, machineId: string): 'home' | 'former' | 'none' {
  if (head?.home === undefined || head.phase === 'removed') return 'none'
  return head.home.id === machineId && !isFailingOver(head) ? 'home' : 'former'
}

/** `isFailingOver` tells whether the head's restore is that of a failover. */
export function isFailingOver({ transfer, failover, generation }: Head): boolean {
  return transfer !== undefined && failover !== undefined && failover.generation === generation
}

/** `encodeFailover` returns the value of a key, or the content of a file. */
export function encodeFailover(value: object): string {
  return JSON.stringify({ format: FORMAT, ...value })
}

/** `decodeFailover` returns undefined for a text that is damaged, of a newer release, or does not fit. */
export function decodeFailover<T>(text: string, fits: (value: T) => boolean): T | undefined {
  try {
    const { format, ...value } = JSON.parse(text)
    return format === FORMAT && fits(value) ? value : undefined
  } catch {
    return undefined
  }
}

/** `decodeLease` is `decodeFailover` for a `HomeLease`. */
export function decodeLease(text: string): HomeLease | undefined {
  return decodeFailover<HomeLease>(
    text,
    ({ state, home, boot, on = home, why = '', memoryBytes = 0 }) =>
      STATES.includes(state) &&
      [home.id, home.name, boot, on.id, on.name, why].every(one => typeof one === 'string') &&
      Number.isFinite(memoryBytes),
  )
}

/** `decodeReadiness` is `decodeFailover` for a `Readiness`. */
export function decodeReadiness(text: string): Readiness | undefined {
  return decodeFailover<Readiness>(text, ({ by, home, why = '' }) =>
    [by, home, why].every(one => typeof one === 'string'),
  )
}
