// The settings of backups, which belong to no revision: docs/backups.md, "Settings".

import { parseDuration } from '../../cli/duration.ts'
import { UserError } from '../../errors.ts'
import { outermost, volumeOf } from '../archive/manifest.ts'
import type { Home } from '../head.ts'
import { dataFolder } from '../names.ts'
import type { Offsite } from './offsite.ts'
import type { Protection } from './protection.ts'

const MINUTE_MS = 60_000
const EVERY_MS_MIN = 5 * MINUTE_MS
const EVERY_MS_MAX = 7 * 24 * 60 * MINUTE_MS
const PAUSE_MS_MIN = 1_000
const PAUSE_MS_MAX = 10 * MINUTE_MS
/** The home freezes an app after two minutes without a lease. The third is the margin for clocks and a slow freeze. */
const FAILOVER_MS_MIN = 3 * MINUTE_MS
const FAILOVER_MS_MAX = 24 * 60 * MINUTE_MS
const PERIODS = { h: 'hours', d: 'days', w: 'weeks', m: 'months' } as const

/** `Keep` says for how many periods of each kind the newest backup stays. */
export type Keep = Record<(typeof PERIODS)[keyof typeof PERIODS], number>

export interface Policy {
  /** 0 turns timed backups off. Absent, it depends on whether a backup pauses the app. */
  everyMs?: number
  keep?: Keep
  /** The backup machine that the user has chosen. */
  on?: Home
  /** The `keyOf` of data that is left out. */
  skip?: string[]
  pauseMs?: number
  /** Only the last timed backup of each such interval goes off-site. Absent, each backup is sent. */
  offsiteEveryMs?: number
  /** How long the home must be gone before the backup machine takes over. 0 turns that off. */
  failoverMs?: number
  /** PostgreSQL's log is sent to the backup machine. Absent, it is sent if the app fails over. */
  follows?: boolean
}

export interface Settings {
  /** It opens all repositories. */
  password: string
  /** That of the backups of the cluster's keys. `recover` raises it. */
  generation: number
  since: number
  offsite?: Offsite & { since: number; protection?: Protection }
  /** After `recover --trial` the off-site place is only read. */
  isTrial?: boolean
  all: Policy
  apps: Record<string, Policy>
  /** The state of `recover`: the backup that it reads, and the apps that it has not begun. */
  recovery?: {
    point: number
    left: string[]
    hasKeys: boolean
    /** By app, the name of the backup that it was given, and the generation of that restore. */
    read?: Record<string, { point: string; generation: number }>
    /** It was a trial, and `--to` has ended that. The place that it has read is still another cluster's. */
    isDetached?: boolean
    /** The time of `--before` by which the keys and units were chosen. */
    before?: number
  }
  /** By app, the last backup of the trial from which this cluster has grown. None up to it goes off-site. */
  drill?: Record<string, { generation: number; number: number }>
}

/** `PolicyChanges` holds the user's words. An empty one brings the default back. */
export interface PolicyChanges {
  every?: string
  keep?: string
  on?: string
  skip?: string[]
  pause?: string
  'offsite-every'?: string
  failover?: string
  /** `on` or `off`. */
  follow?: string
}

/** An older release ignores these changes, so a client sends them by a route that it lacks. */
export const NEWER_CHANGES = ['offsite-every', 'failover', 'follow'] as const

/** `policyOf` returns the settings of an app, or with `''` those of all. */
export function policyOf(settings: Settings | undefined, app: string) {
  const own = settings !== undefined && Object.hasOwn(settings.apps, app) ? settings.apps[app] : {}
  const keep: Keep = { hours: 24, days: 7, weeks: 4, months: 6 }
  return { keep, skip: [] as string[], pauseMs: 10_000, ...settings?.all, ...own }
}

/** `isFollowed` tells whether PostgreSQL's log is to be sent to the backup machine. */
export function isFollowed({ follows, failoverMs = 0 }: Policy): boolean {
  return follows ?? failoverMs > 0
}

/** `keepText` reverses `--keep`. */
export function keepText(keep: Keep): string {
  return Object.entries(PERIODS)
    .flatMap(([letter, name]) => (keep[name] > 0 ? `${keep[name]}${letter}` : []))
    .join()
}

export interface PolicyScene {
  /** Absent for the settings of all apps. */
  app?: { name: string; made: readonly string[] } | undefined
  /** @throws UserError */
  machineNamed(word: string): Home
}

/** `changePolicy` checks the user's words. @throws UserError */
export function changePolicy(old: Policy, changes: PolicyChanges, scene: PolicyScene): Policy {
  const policy: Record<string, unknown> = { ...old }
  const set = (field: keyof Policy, word: string | undefined, read: (word: string) => unknown): void => {
    if (word === '') delete policy[field]
    else if (word !== undefined) policy[field] = read(word)
  }
  set('everyMs', changes.every, word =>
    word === 'off' ? 0 : durationOf(word, EVERY_MS_MIN, EVERY_MS_MAX, '--every takes 5m to 168h, or off'),
  )
  set('pauseMs', changes.pause, word =>
    durationOf(word, PAUSE_MS_MIN, PAUSE_MS_MAX, '--pause takes 1s to 10m'),
  )
  set('offsiteEveryMs', changes['offsite-every'], word =>
    durationOf(word, EVERY_MS_MIN, EVERY_MS_MAX, '--offsite-every takes 5m to 168h'),
  )
  set('failoverMs', changes.failover, word =>
    word === 'off'
      ? 0
      : durationOf(word, FAILOVER_MS_MIN, FAILOVER_MS_MAX, '--failover takes 3m to 24h, or off'),
  )
  set('follows', changes.follow, word => {
    if (word === 'on' || word === 'off') return word === 'on'
    throw new UserError(`--follow takes on or off, and not ${JSON.stringify(word)}`)
  })
  set('on', changes.on, scene.machineNamed)
  if (changes.keep !== undefined) policy.keep = keepOf(changes.keep)
  for (const word of changes.skip ?? [])
    set('skip', word, () => [...new Set([...((policy.skip ?? []) as string[]), skippedKey(word, scene.app)])])
  return policy
}

function durationOf(word: string, min: number, max: number, rule: string): number {
  const ms = parseDuration(word) ?? Number.NaN
  if (ms >= min && ms <= max) return ms
  throw new UserError(`${rule}, and not ${JSON.stringify(word)}`)
}

function keepOf(text: string): Keep {
  const keep: Keep = { hours: 0, days: 0, weeks: 0, months: 0 }
  for (const part of text.split(',')) {
    const [, count, letter] = /^([1-9]\d{0,3})([hdwm])$/.exec(part.trim()) ?? []
    const name = PERIODS[letter as keyof typeof PERIODS]
    if (name === undefined || keep[name] > 0)
      throw new UserError(
        `--keep ${JSON.stringify(text)} is invalid`,
        'count hours, days, weeks and months, each once, as in 24h,7d,4w,6m',
      )
    keep[name] = Number(count)
  }
  return keep
}

/** Only a whole datum can be skipped, since a restore replaces whole ones. */
function skippedKey(word: string, app: PolicyScene['app']): string {
  if (app === undefined)
    throw new UserError('--skip belongs to one app', 'run fleetctl backups APP --skip DATA')
  const data = outermost(app.made)
  const path = word.replace(/^\.\//, '').replace(/\/$/, '')
  const meant = [
    `volume ${word}`,
    `volume ${app.name}_${word}`,
    path,
    `${dataFolder(app.name)}/project/${path}`,
  ]
  const key = meant.find(one => data.includes(one))
  if (key !== undefined) return key
  const names = data.map(one => volumeOf(one) ?? one).join(', ') || 'none'
  throw new UserError(`--skip ${JSON.stringify(word)} is not data of ${app.name}`, `it has ${names}`)
}
