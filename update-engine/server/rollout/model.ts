import { compareVersions, VERSION } from '../../release/version.ts'
import type { MachineState, Policy, Reason, Stage, StallCause } from '../api.ts'

// The server's state, on which decisions are based. Times are milliseconds since 1970.

/** Machines that get the same version: those that ask with the same `GROUP`. */
export interface Group {
  id: string
  policy: Policy
  rollout?: Rollout
}

export interface Rollout {
  version: string
  state: 'running' | 'paused' | 'halted' | 'done'
  stages: Stage[]
  stage: number
  startedAt: number
  stageAt: number
  /** `goodAt` says when a machine was last found good. */
  goodAt: number
  /** Failures that a person knew of when they resumed it: only further ones halt it again. */
  excused: number
  why?: string
  /** The server halted it, not a person. */
  isSelfHalted?: boolean
  /** The silent machines on which that halt rests. It ends when each has turned up without having restarted. */
  suspects?: string[]
  /** Machines with a higher version are rolled back to this one. */
  isBack?: boolean
  /** The version that most machines ran when it began, or `passed` once they run that. */
  before?: string
  /** The newest earlier version that has passed its first stage. Machines get it until their turn comes. */
  passed?: string
  stall?: Stall
}

/** `Stall` says why a running roll-out cannot advance. */
export interface Stall {
  cause: StallCause
  text: string
  since: number
}

/** An offer that a machine got. */
export interface Grant {
  version: string
  /** The group's target version at the time. It differs from `version` when a floor lies in between. */
  rollout: string
  at: number
  /** The boot during which the machine installed the version. */
  bootId?: string
  installedAt?: number
  /** The latest trouble, and the time of the first. It lasts until the version is installed. */
  trouble?: { code: number; text: string; since: number }
  /** How often the machine has installed the version, and run the old one after a restart without saying why. */
  returns?: number
  /** The version is lower than the one that the machine ran. */
  isBack?: boolean
  /** The machine has named the version as waiting in a check. So a check that does not name it means: withdrawn. */
  isNamed?: boolean
  /** The machine has lost its turn. The offer is kept in case it reports an outcome after all. */
  isVoid?: boolean
}

export interface Machine {
  id: string
  /** The display name; may be empty. */
  alias: string
  group: string
  /** The version as reported. `orderable` makes it comparable. */
  version: string
  state: MachineState
  reason: Reason | undefined
  grant: Grant | undefined
  /** Versions that failed on it. */
  failed: string[]
  /** The machine's report of the latest failure. */
  lastFailure?: { version: string; text: string }
  address?: string
  /** The machine takes only versions with this prefix. */
  pin?: string
  /** Versions that were left by hand on it, by a rollback or a reset. */
  left?: string[]
  /** The IDs of its latest boots, the present one last. */
  boots?: string[]
  /** When an earlier boot last spoke again, which means that several machines have this ID. */
  sharedAt?: number
  firstSeen: number
  lastSeen: number
}

/** `Tally` says how far the roll-out of a group is. */
export interface Tally {
  /** Machines that got the offer and have not finished. */
  underWay: number
  /** Those of them whose trouble lasts. They keep their turn, but the next stage does not wait for them. */
  troubled?: number
  good: number
  /** Machines that failed or are silent. */
  failed: number
  /** Offers made within the period of the rate limit. */
  begun: number
  /** The live machine with the first place in the line. */
  first: string | undefined
  /** Live machines that could still get it. */
  waiting: number
  /** No machine needs the version, or none that the roll-out should wait for. */
  isNeedless?: boolean
  /** The last stage has reached nobody, or machines are absent or lack a release in between. */
  isIncomplete?: boolean
  /** Since when this server has listened without a break. Before that, silence says nothing. */
  listeningSince: number
}

/** Maps each release to the lowest version that may update to it. */
export type Floors = ReadonlyMap<string, string | undefined>

/** Returns a sentence if a version cannot be given out to a group now. */
export type Obstacles = (group: string, version: string) => string | undefined

/** A halt that rests on more silent machines waits for a person. */
export const SUSPECTS_MAX = 100

/** States of machines that have an offer and have not ended. */
export const UNDER_WAY: ReadonlySet<MachineState> = new Set([
  'offered',
  'downloading',
  'downloaded',
  'installed',
])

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
  const plain = version.includes('+') ? version.slice(0, version.indexOf('+')) : version
  return VERSION.test(plain) ? plain : '0.0.0'
}

/** `hasReached` tells whether a machine that runs `running` needs nothing from a roll-out or an offer. */
export function hasReached(
  running: string,
  { version, isBack }: Pick<Rollout, 'version' | 'isBack'>,
): boolean {
  const order = compareVersions(orderable(running), version)
  return isBack ? order === 0 : order >= 0
}

/** `hasTurn` tells whether a machine was given its turn in the roll-out of `version`, and still has it. */
export function hasTurn({ grant }: Machine, version: string): boolean {
  return grant?.rollout === version && grant.isVoid !== true
}

/** `isChanged` tells whether more has changed than the time at which a machine was last heard. */
export function isChanged(machine: Machine, before: Machine): boolean {
  return LASTING.some(key => machine[key] !== before[key]) || machine.reason?.text !== before.reason?.text
}

/** Lists and grants are replaced only when they change, so they can be compared by identity. */
const LASTING = ['state', 'version', 'alias', 'group', 'grant', 'address', 'pin', 'left', 'boots'] as const
