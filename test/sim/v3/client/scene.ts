import type { Methods } from '#lib/grpc/call.ts'
import type { Cluster, Node } from '../../cluster.ts'
import type { Schedule } from '../../world/schedule.ts'
import type { CallChecker } from '../check/calls.ts'
import type { HashChecker } from '../check/hashes.ts'
import type { LeaseChecker } from '../check/leases.ts'
import type { Ledger } from '../check/ledger.ts'
import type { LockChecker } from '../check/locks.ts'
import type { V3Options } from '../options.ts'
import type { Paths } from '../paths.ts'

/** `Served` is a running member as its clients and the checkers see it. */
export interface Served {
  readonly methods: Methods | undefined
  /** The index up to which its store has the log. */
  readonly appliedIndex: number
  /** `installs` counts the snapshots that it has taken over from others. */
  readonly installs: number
  /** `stop` does what the server does at SIGTERM. */
  stop(done: () => void): void
}

/** A `Scene` holds all that the clients of one run share. */
export interface Scene {
  readonly schedule: Schedule
  readonly cluster: Cluster
  readonly options: V3Options
  readonly paths: Paths
  readonly ledger: Ledger
  readonly calls: CallChecker
  readonly leases: LeaseChecker
  readonly locks: LockChecker
  readonly hashes: HashChecker
  /** `log` is there if each call and each answer of a watch is to go into the trace. */
  readonly log: ((line: () => string) => void) | undefined
  /** All faults have ended. */
  isCalm: boolean
  /** It turns false when the clients are to finish. The scene is calm by then. */
  isOn: boolean
  /** `serial` makes values and ids unique. */
  serial: number
}

/** `servedBy` is undefined while a node is down. */
export function servedBy(node: Node): Served | undefined {
  return node.member as Served | undefined
}
