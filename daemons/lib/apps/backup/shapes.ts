/*
 * The routes of appd about backups. Times are in milliseconds since 1970. Each POST answers in lines.
 *
 *   GET  /v1/backups                      BackupsBody; it asks no other machine
 *   POST /v1/backups/machines             MachineRow[]
 *   POST /v1/backups/policy               PolicyBody, to {}
 *   POST /v1/backups/settings             likewise, for the `NEWER_CHANGES`
 *   POST /v1/backups/kit                  {offsite?}, to the Kit; it tries a new place, and stores nothing about it
 *   POST /v1/backups/offsite              {offsite?}, to {protection?}; without one it ends the copies
 *   POST /v1/backups/recover              RecoverBody, to RecoveryBody
 *   POST /v1/backups/recover-before       RecoverBeforeBody, to RecoveryBody
 *   POST /v1/backups/apps/APP/points      PointsBody
 *   POST /v1/backups/apps/APP/point       {isTested}, to the BackupRow when both places have it
 *   POST /v1/backups/apps/APP/restore     TransferBody, to TransferPlan
 *   POST /v1/backups/apps/APP/move        likewise
 *   POST /v1/backups/apps/APP/unpack      {point}, to {id}
 *   GET  /v1/backups/exports/ID           a tar of what was unpacked
 *   POST /v1/backups/apps/APP/delete      to the names of the places that had backups
 *   POST /v1/backups/delete-damaged       {app?}, to a line for each place that had damaged backups
 */

import type { Home } from '../head.ts'
import type { AppBody } from '../shapes.ts'
import type { Kit, Offsite } from './offsite.ts'
import type { Protection } from './protection.ts'
import type { PolicyChanges } from './settings.ts'

export const BACKUPS_PATH = '/v1/backups'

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
  /** PostgreSQL's log was laid over the backup, up to this time. */
  logAt?: number
}

/** `Loss` says what a restore would lose now: all that was written after these times. */
export interface Loss {
  pointAt: number
  /** `--follow` or `--failover` is set. */
  isFollowed?: boolean
  /** Each PostgreSQL of the app would come back as of a moment ago. */
  isLogCurrent?: boolean
  /** They would come back as of this time, or later. */
  logAt?: number
}

/** `Upload` is what an app's backups add off-site, without the first full copy. */
export interface Upload {
  /** In 30 days, at the measured rate. */
  monthBytes: number
  /** Less than 30 days have been measured. */
  isProjected: boolean
  measuredBytes: number
  measuredMs: number
}

/** `BackupRow` is the state of the backups of one app, or of the cluster's keys. */
export interface BackupRow {
  name: string
  home?: Home
  /** 0 if no timed backups are expected. */
  everyMs: number
  /** The backup machine. */
  on?: Home
  /** The newest whole backup in any place. */
  last?: Point
  /** The newest whole backup that is off-site. */
  offsite?: Point
  /** The setting `--offsite-every`. */
  offsiteEveryMs?: number
  /** The home writes each backup off-site itself, whatever that setting says. */
  isDirect?: boolean
  /** Absent until an hour of copies has been measured with the present settings. */
  upload?: Upload
  /** Absent without a backup, and for an app that is not deployed. */
  loss?: Loss
  /** The start of the backup that is being made. */
  begunAt?: number
  /** The size of the repository. */
  bytes?: number
  test?: RestoreTest
  /** From these times on a new backup is overdue. Absent where none is expected. */
  overdueAt?: number
  offsiteOverdueAt?: number
  problems: {
    /** The last try to make a backup has failed. */
    point?: Problem
    /** The last try to copy one off-site has failed. */
    offsite?: Problem
    /** A check has found damage. */
    damage?: Problem
    /** The backup machine is nearly full, or refuses new backups. `machine` names it if the backups go off-site only. */
    room?: Problem & { machine?: string }
    /** Old backups have not been removed for days. */
    prune?: Problem
    /** The data has lost most of its size. `point` is the last one before that. */
    shrunk?: Problem & { point: string }
    /** Backups take so long that they are made less often. */
    pace?: Problem
    /** PostgreSQL's log is over a minute behind, or has long served no backup. */
    log?: Problem
  }
  notes: string[]
}

export interface BackupsBody {
  /** The off-site place, without its login. */
  offsite?: string
  /** Absent until that place has been probed. */
  protection?: Protection
  /** That place is only read. */
  isTrial?: boolean
  /** Another cluster has been recovered from that place. */
  isTaken?: boolean
  /** The apps with data or backups. */
  apps: BackupRow[]
  cluster?: BackupRow
}

export interface MachineRow extends Home {
  /** `older` is a release without backups. */
  state: 'ready' | 'lacking' | 'older' | 'away'
  /** Data that a restore or a move has set aside. */
  old: { app: string; path: string; isHeld: boolean; isUndeployed?: boolean }[]
  /** By app, the files that its last restore on this machine has left out. */
  lost?: Record<string, string[]>
}

export interface PolicyBody extends PolicyChanges {
  /** Absent for all apps. */
  app?: string
}

export interface PointsBody {
  /** The whole ones, newest first. `places` has names of machines, and `off-site`; `damaged` has some of these. */
  points: (Point & { name: string; bytes: number; places: string[]; damaged?: string[] })[]
  /** The places that could not be read, with the reason. */
  notes: string[]
  /** `pauses` says why a backup pauses the app, if it does. */
  policy: { keep: string; skip: string[]; pauseMs: number; on?: string; pauses?: string }
}

export interface TransferBody {
  /** A machine's name or ID. */
  home?: string
  point?: string
  isDataOnly?: boolean
  /** Files that are damaged in every place are left out. */
  allowsDamage?: boolean
  /** In a plan's order: the backup was not named, and PostgreSQL's log is laid over it at least up to this time. */
  logAt?: number
  /** The `index` of the plan. With it the plan is carried out. */
  index?: number
}

export interface TransferPlan {
  lines: string[]
  notes: string[]
  refusals: string[]
  /** Sent back, it carries out what was shown. */
  order: TransferBody
  /** The app, if it has been carried out. */
  app?: AppBody
}

export interface RecoverBody {
  kit: Kit
  /** By app, a machine's name or ID. */
  homes: Record<string, string>
  isTrial: boolean
  isPlan: boolean
  /** The call before had `isStillTrial`. This one ends the trial with the backups that were read then. */
  isSequel?: boolean
}

/** `RecoverBeforeBody` has a route of its own: an earlier release would ignore the time, and bring the intruder back. */
export interface RecoverBeforeBody extends Pick<RecoverBody, 'kit' | 'homes' | 'isPlan'> {
  before: number
  /** The place that is read with the kit's password. */
  from: Offsite
  /** The new place. Unless `isPlan`, it must be the cluster's by now. */
  to: Offsite
  /** That of the plan. */
  digest?: string | undefined
}

export interface RecoveryBody {
  lines: string[]
  notes: string[]
  /** The apps that are rolled out. */
  apps: string[]
  /** A line for each app that cannot be recovered. */
  failures: string[]
  /** The things that are left for the user. */
  todo: string[]
  /** The trial's apps get newer data first. Another call takes the place over when they have it. */
  isStillTrial?: boolean
  /** With `before`: it stands for the backups that the plan rests on. */
  digest?: string
}
