// What appd says about backups. Times are in milliseconds since 1970.

import type { Home } from '../head.ts'

/** `Point` is one backup of an app, or of the cluster's keys. Generation and number order it, and never the clock. */
export interface Point {
  number: number
  /** It rises whenever the data is restored or gets another home. */
  generation: number
  at: number
  /** The revision that ran; 0 for the cluster's keys. */
  revision: number
  cause: 'timer' | 'user' | 'deploy' | 'restore' | 'move'
}

export interface Problem {
  since: number
  why: string
}

export interface RestoreTest {
  at: number
  point: number
  /** By service. One that has never passed without a network counts as `files only`. */
  services: Record<string, 'passed' | 'files only' | 'failed'>
  /** Why the test failed, or was only a check. */
  why?: string
  hasFailed: boolean
}

/** `BackupRow` is the state of the backups of one app, or of the cluster's keys. */
export interface BackupRow {
  name: string
  home?: Home
  /** 0 if they are off, or if the home lacks the extension. */
  everyMs: number
  /** The backup machine. */
  on?: Home
  /** The newest whole point in any place. */
  last?: Point
  /** The newest whole point that is off-site. */
  offsite?: Point
  /** The size of the repository. */
  bytes?: number
  test?: RestoreTest
  /** From these times on a new point is overdue. Absent where none is expected. */
  overdueAt?: number
  offsiteOverdueAt?: number
  problems: {
    /** The last try to make a point has failed. */
    point?: Problem
    /** The last try to copy one off-site has failed. */
    offsite?: Problem
    /** A check has found damage. */
    damage?: Problem
    /** The backup machine has forgotten points early, or refuses new ones. */
    room?: Problem
    /** Points take so long that they are made less often. */
    pace?: Problem
  }
  notes: string[]
}

export interface BackupsBody {
  /** The off-site place, without its login. */
  offsite?: string
  /** The apps with data. */
  apps: BackupRow[]
  cluster?: BackupRow
}
