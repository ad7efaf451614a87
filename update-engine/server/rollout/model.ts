import { VERSION } from '../../release/version.ts'
import type { MachineState, Policy, Reason, Stage } from '../api.ts'

// The server's state, on which decisions are based. Times are milliseconds since 1970.

/** Machines that get the same version: those that ask with the same `GROUP`. */
export interface Group {
  id: string
  policy: Policy
  rollout?: Rollout
}

/** The roll-out of a version to the machines of a group. */
export interface Rollout {
  version: string
  state: 'running' | 'paused' | 'halted' | 'done'
  stages: Stage[]
  stage: number
  startedAt: number
  /** `stageAt` says when the stage began. */
  stageAt: number
  /** `goodAt` says when a machine was last found good. */
  goodAt: number
  /** Failures that a person knew of when they resumed it: only further ones halt it again. */
  excused: number
  why?: string
}

/** An offer that a machine got. */
export interface Grant {
  version: string
  /** The group's target version at the time. It differs from `version` when a floor lies in between. */
  rollout: string
  at: number
  /** The boot during which the machine installed the version. */
  bootId?: string
}

/** A machine, as known from its reports. */
export interface Machine {
  id: string
  /** The display name; may be empty. */
  alias: string
  group: string
  /** The version as reported. `orderable` makes it comparable. */
  version: string
  state: MachineState
  /** `reason` says why the machine gets no update. */
  reason: Reason | undefined
  grant: Grant | undefined
  /** Versions that failed on it. */
  failed: string[]
  /** The machine's report of the latest failure. */
  lastFailure?: { version: string; text: string }
  firstSeen: number
  lastSeen: number
}

/** `Tally` says how far the roll-out of a group is. */
export interface Tally {
  /** Machines that got the offer and have not finished. */
  underWay: number
  good: number
  /** Machines that failed or are silent. */
  failed: number
  /** Offers made within the period of the rate limit. */
  begun: number
  /** The live machine with the first place in the line. */
  first: string | undefined
  /** Live machines that could still get it. */
  waiting: number
  /** Since when this server has listened without a break. Before that, silence says nothing. */
  listeningSince: number
}

/** Maps each release to the lowest version that may update to it. */
export type Floors = ReadonlyMap<string, string | undefined>

/** States of machines that have an offer and have not ended. */
export const UNDER_WAY: ReadonlySet<MachineState> = new Set([
  'offered',
  'downloading',
  'downloaded',
  'installed',
])

/** The policy of a group that has not been configured. */
export const DEFAULT_POLICY: Readonly<Policy> = {
  stages: [
    { permyriad: 100, soakMinutes: 60 },
    { permyriad: 1000, soakMinutes: 240 },
    { permyriad: 10_000, soakMinutes: 0 },
  ],
  limit: { failures: 2, ratio: 0.05 },
  silentMinutes: 60,
}

/** Returns a machine's version in comparable form. An invalid version counts as the oldest. */
export function orderable(version: string): string {
  const plain = version.split('+', 1)[0]!
  return VERSION.test(plain) ? plain : '0.0.0'
}
