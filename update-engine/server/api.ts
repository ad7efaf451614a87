/**
 * The types that the update server returns under `/api/v1` and that its page shows. Times are ISO 8601 in UTC. An
 * answer also has `warnings`, a list of sentences, if an empty parameter of the query was ignored.
 */

/** `MachineState` says where a machine is on its way to the version of its group. */
export type MachineState =
  /** Runs the version of its group, or a later one. */
  | 'current'
  /** Has no offer yet; its reason says why. */
  | 'waiting'
  | 'offered'
  | 'downloading'
  | 'downloaded'
  /** Installed; starts it with its next boot. */
  | 'installed'
  | 'failed'
  /** Has not been seen since it installed the new version. */
  | 'silent'

/** `ReasonCode` says why a machine is offered nothing, in the order in which this is decided. */
export type ReasonCode =
  | 'paused'
  | 'halted'
  | 'current'
  | 'pinned'
  /** A person went back from the version on this machine, or reset its update. */
  | 'left'
  | 'failed-before'
  | 'floor'
  /** The group's channel revokes or lacks the version, or the server has no files of it. */
  | 'unavailable'
  /** Several machines report the same machine ID. */
  | 'shared-id'
  | 'window'
  | 'stage'
  | 'period-limit'
  | 'concurrent-limit'
  /** Trouble around the machine stopped the update. It keeps its turn, and tries again at its next check. */
  | 'interrupted'

/** A reason, and the sentence that people read. */
export interface Reason {
  code: ReasonCode
  text: string
}

export interface Stage {
  /** Machines out of 10,000 that may have the version. */
  permyriad: number
  /** Minutes without a new failure before the next stage begins. */
  soakMinutes: number
}

/** `StallCause` says why a running roll-out cannot advance. */
export type StallCause =
  /** The version cannot be given out. */
  | 'unavailable'
  /** Machines have trouble: a mirror, a clock, a disk. */
  | 'trouble'
  /** Machines have installed the version, and do not restart. */
  | 'restart'
  /** Machines have the offer, and neither install it nor report a failure. */
  | 'slow'
  /** No machine may take the version: they are pinned, have left it, or have failed with it. */
  | 'blocked'
  /** No machine that needs the version is heard. */
  | 'no-machines'

export interface Rollout {
  version: string
  state: 'running' | 'paused' | 'halted' | 'done'
  stages: Stage[]
  /** Index of the stage that runs. */
  stage: number
  startedAt: string
  /**
   * `nextAt` says when the next stage begins if nothing fails; absent while machines of this one are still updating.
   */
  nextAt?: string
  /** Machines that were found good with the version, and those that failed with it. */
  good: number
  failed: number
  /** The roll-out halts once failures reach both this count and this ratio of the finished updates. */
  limit: { failures: number; ratio: number }
  /** The sentence that says why it was halted, or who paused it. */
  why?: string
  /** The server halted it, and resumes it if silent machines turn out not to have restarted. `halt` rules that out. */
  mayResume?: true
  /** Present while a `running` roll-out cannot advance. The text names machines and cause. */
  stalled?: { cause: StallCause; text: string; since: string }
  /** Machines with a higher version are rolled back to this one. */
  isBack?: boolean
  /** The version that most machines ran before this one. `back` goes there by default. */
  before?: string
  /** The newest earlier version that has passed its first stage. Machines get it until their turn comes. */
  passed?: string
}

/** Days and hours in which updates are given out, in local time. */
export interface UpdateWindow {
  /** From 0, Sunday. A request may also name them: `"Mon-Fri"`, `"Sat,Sun"`. */
  days: number[]
  /** `HH:MM`; one that ends before it begins goes over midnight. */
  from: string
  to: string
  /** Such as `Europe/Berlin`. */
  timeZone: string
}

/** The rules for every roll-out of a group. `GET`, `PUT` and `PATCH /api/v1/groups/{id}/policy`. */
export interface Policy {
  /** The stages of future roll-outs. */
  stages: Stage[]
  /**
   * A roll-out halts once failures reach both this count and this ratio of the finished updates. In the first stage,
   * one failure halts it.
   */
  limit: { failures: number; ratio: number }
  /** A machine that installed a version counts as failed when it says nothing for so long. */
  silentMinutes: number
  window?: UpdateWindow
  /** At most `machines` machines may start updating within `minutes` minutes. */
  periodLimit?: { machines: number; minutes: number }
  /** The most machines that may be updating at once. */
  concurrentMax?: number
}

/** Machines that get the same version. `GET /api/v1/groups` gives `{ groups: Group[] }`. */
export interface Group {
  id: string
  name: string
  channel: string
  machines: number
  /** Machines that were not heard for a day. They are in no other count, and no roll-out waits for them. */
  retired?: number
  /** `states` counts the machines in each state, and with each version. */
  states: Partial<Record<MachineState, number>>
  versions: Record<string, number>
  /** The newest version that can be set, if it is above the one that is set or, without one, above that of a machine. */
  newer?: string
  /** The server knows a version to which the group could be rolled back. */
  canGoBack?: true
  /** Why the version that is set could not be set now, for example because it was revoked since. */
  obstacle?: string
  rollout?: Rollout
}

export interface MachineRow {
  id: string
  /** The machine's display name, or its id if it has reported none. */
  name: string
  group: string
  version: string
  state: MachineState
  reason?: Reason
  /** The address from which it last asked. */
  address?: string
  /** The `TARGET` of its update.conf. */
  pin?: string
  /** Versions that were left by hand on it, by a rollback or a reset. */
  left?: string[]
  /** It was not heard for a day. */
  isRetired?: true
  lastSeen: string
}

/**
 * `GET /api/v1/machines?group=&state=&version=&reason=&search=&retired=&unseenDays=&sort=&after=&limit=`.
 * `retired` is `true` or `false`, and `unseenDays` selects machines that were not heard for so long.
 * `sort` is `name`, `version`,
 * `state` or `lastSeen`, with `-` before it to reverse the order; by state, failed machines come first, then silent
 * ones, then updating, waiting and current ones. `search` is part of a name, id or address in any case. `limit` is 100 by
 * default, and 1,000 at most.
 */
export interface MachineList {
  machines: MachineRow[]
  /** The number of machines that match the filter. */
  total: number
  /** The `after` value for the next page; absent on the last page. */
  after?: string
}

/**
 * Something that happened: to a machine, to a roll-out, or by a person. `GET /api/v1/activity?after=&limit=` gives
 * `{ events, after? }`, the newest first. It leaves out the routine reports of machines, which stay in each machine's
 * history: with 10,000 of them nobody would find the failure.
 */
export interface Happening {
  at: string
  /**
   * Machine events: `offered`, `downloading`, `installed`, `good`, `failed`, …; roll-out events: `began`, `stage`,
   * `halted`, …
   */
  kind: string
  text: string
  group?: string
  /** The channel of an `expiring`, `expired` or `renewed` event; absent when it is about the root. */
  channel?: string
  machine?: string
  /** The display name of that machine. */
  name?: string
  version?: string
  /** The last log lines of the failure. */
  log?: string
}

/** `GET /api/v1/machines/{id}`. */
export interface MachineLife extends MachineRow {
  firstSeen: string
  history: Happening[]
}

/** `GET /api/v1/timeline?by=version|state&from=&to=`: how many machines there were, at each time. */
export interface Timeline {
  times: string[]
  series: { name: string; counts: number[] }[]
}

/**
 * `GET /api/v1/stream`, server-sent events with these names: `group` has a `Group`, `machine` a `MachineRow`,
 * `happening` a `Happening`, `channels` a `ChannelList`, `missed` says that the reader was too slow and asks again.
 */
export interface StreamEvents {
  group: Group
  machine: MachineRow
  happening: Happening
  channels: ChannelList
  missed: Record<string, never>
}

/** `POST /api/v1/groups/{id}/rollout`. An error is `{ error: sentence, field? }`. */
export type RolloutCommand =
  { action: 'pause' | 'resume' | 'halt'; why?: string } | { action: 'target'; version: string; why?: string }

/** The same route rolls a group back, by default to `Rollout.before`. */
export interface BackCommand {
  action: 'back'
  version?: string
  why?: string
}

/** A version that a group can be pointed at. */
export interface Release {
  version: string
  /** The notes of the release, as plain text, and when they were written. */
  notes?: string
  created?: string
}

/** `GET /api/v1/releases?group=`: the versions that can be set, the newest first; without a group, all of Orlop. */
export interface ReleaseList {
  releases: Release[]
  /** The server has no folders of releases, and accepts any version. */
  isUnchecked?: true
  /** Why the list is empty, or what else to know before a version is set. */
  hint?: string
}

/** The expiry of a signed document. Machines refuse an expired one. */
export interface Expiry {
  expires: string
  state: 'valid' | 'expiring' | 'expired'
  /** Says what to do, unless the state is `valid`. */
  warning?: string
}

/** The signed list of the releases that the group of the same name may install. */
export interface Channel extends Expiry {
  name: string
  created: string
  /** The newest first. `from` is the lowest version that may take it, and `obstacle` says why it cannot be set. */
  releases: { version: string; from?: string; obstacle?: string }[]
  revoked: string[]
}

/** `GET /api/v1/channels`. */
export interface ChannelList {
  channels: Channel[]
  /** The newest root document, which lists the keys. */
  root?: Expiry & { version: number }
  /** Folders and documents that are missing or invalid. */
  problems: string[]
}

/**
 * `GET /api/v1/session` returns the caller's role. `POST` with `{ token }` does the same and sets the cookie; an
 * invalid token gets a 401. `DELETE` removes the cookie. A caller without read access gets `none` here and a 401
 * everywhere else.
 */
export interface Session {
  role: 'admin' | 'viewer' | 'none'
  /** In the answer to `GET`: the role comes from the cookie. */
  isSignedIn?: true
}
