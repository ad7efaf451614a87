// The two sides of a failover need these of their machine. The simulation has its own of each.

import type { HomeLease, StoredLease } from '#lib/apps/failover/lease.ts'
import type { Home } from '#lib/apps/head.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import type { Clock } from '#lib/time/clock.ts'

/** `Shared` is one app's state in etcd. Reads go through etcd's leader. A write that rejects may still be carried out. */
export interface Shared {
  machine: Home
  clock: Clock
  /** 60,000, except in tests. */
  minuteMs: number
  readApp(): Promise<AppState | undefined>
  readLease(): Promise<StoredLease>
  /** Returns the new index, or undefined if the key has changed since `before`. Without a lease it deletes the key. */
  writeLease(before: StoredLease, lease: HomeLease | undefined): Promise<number | undefined>
  /** Returns one line for any failure. */
  reasonOf(error: unknown): string
  log(line: string): void
}
