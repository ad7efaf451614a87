/** The phases of an app: docs/protocols/apps-rollout.md, "Phases". */
export type Phase =
  'preparing' | 'rolling' | 'watching' | 'returning' | 'running' | 'failed' | 'removing' | 'removed'

/** `Head` is all of an app's state that changes. It is written only with the index at which it was read. */
export interface Head {
  phase: Phase
  /** The revision that is wanted. Here and below, 0 means none. */
  target: number
  /** The last revision that ran. */
  good: number
  /** The revision that ran before `good`. */
  before: number
  /** The highest number that was given out. */
  last: number
  /** The services that this roll-out moves. */
  touched: string[]
  jobsDone: string[]
  /** The units of one-off services that have ended with 0. They are destroyed, and not created again. */
  done?: string[]
  /** It stays until the next roll-out begins. */
  failure?: RolloutFailure
  home?: Home
  /** While `preparing`: it becomes the home once its data is made, so that a failed restore changes nothing. */
  newHome?: Home
  /** The `keyOf` of each datum that exists on the home. Data in this list is never made again. */
  made: string[]
  /** Paths on the client that are data. */
  dataPaths: string[]
  /** Where services had data before the last command. It outlasts their revisions; `lastMounts` reads it. */
  mounts?: DataMount[]
  /** New data starts with the content of this archive. */
  seed?: Seed
  /** While `removing`: the data goes too. */
  deletesData?: boolean
  /** It rises with each restore and move, and orders the app's backups. */
  generation?: number
  /** The generation during the last restore or move that has succeeded. */
  transferredIn?: number
  /** While `preparing`: `newHome` gets its data from a backup. */
  transfer?: Transfer
  /** While `preparing`: the home makes a backup before anything changes. */
  needsPoint?: boolean
  /** The name of that backup, until the next roll-out begins. */
  point?: string
  /** That before the first of the failed roll-outs that came just before this one. Later backups have their changes. */
  earlierPoint?: string
  /** The leader's notes on slow work. They hold only while `during` is the `Timers.keyOf` of this head. */
  work?: { during: string; notes: WorkNote[] }
  /** The routes, each as host and path, that answered below 500 just before the roll-out from `good` to `target`. */
  answered?: { good: number; target: number; routes: string[] }
  /** The app's routes answer 503. It is of no revision, and ends when the app is undeployed. */
  maintenance?: Maintenance
  /** The last failover that was begun. */
  failover?: Failover
  /** By a marked image's `normalName`, the `hashesOf` those that no automatic update may install again. */
  tried?: Record<string, string[]>
  /** The last revision of a person, which is kept while automatic ones follow it. */
  byHand?: number
}

/** `Failover` marks a restore that the backup machine has begun by itself. Times are in milliseconds since 1970. */
export interface Failover {
  at: number
  from: Home
  to: Home
  /** The head's during that restore. */
  generation: number
  /** The time of the backup, and the time up to which PostgreSQL's log is laid over it. */
  pointAt: number
  logAt?: number
}

export interface Maintenance {
  /** In milliseconds since 1970. */
  since: number
  /** `USER@HOST`, as the client says. */
  by: string
  /** HTML; absent for the proxy's own. */
  page?: string
}

/** `Work` is a job that runs, a container that is being created or stops, or the leader's `Task`, which has no unit. */
export interface Work {
  kind: 'job' | 'create' | 'stop' | 'task'
  unit?: string
  machineId?: string
}

export interface WorkNote extends Work {
  minutes: number
  /** The unit's last line. */
  line?: string
}

/** `Transfer` is a restore or a move: docs/protocols/apps-backup.md, "Restore and move". */
export interface Transfer {
  kind: 'restore' | 'move'
  step: 'copy' | 'unpack' | 'save' | 'swap'
  /** The name of the backup that `newHome` gets. A move has one after `copy`, and a newer one after `save`. */
  point?: string
  /** For a restore: the `done` of its backup. */
  done?: string[]
  /** For a restore: files that are damaged in every place are left out. */
  allowsDamage?: boolean
  /** For a restore: this machine's log of PostgreSQL is laid over the backup, and reaches at least to `at`. */
  log?: { machine: Home & { ip: string }; at: number }
}

export interface DataMount {
  service: string
  /** The path in the container. */
  target: string
  /** As `keyOf` writes it. */
  key: string
}

export interface Home {
  id: string
  /** Its host name, for messages while it is away. */
  name: string
}

/** `Seed` names an archive in the format of `fleetctl export`, which a client has uploaded to a machine. */
export interface Seed {
  machineId: string
  upload: string
  /** A restore fails if its data exists already. */
  isRestore: boolean
}

export interface RolloutFailure {
  revision: number
  /** `''` if no service is to blame. */
  service: string
  /** A host name; `''` if no machine is to blame. */
  machine: string
  /** Such as `it ended 3 times`. */
  reason: string
  /** The reason without the output of a health check, if it has that. Alerts take this one. */
  summary?: string
  /** The unit's last lines. */
  lines: string[]
  /** A job or a service with data had started, and data does not go back. */
  mayHaveChangedData: boolean
  /** With that: the command that takes the data back to the backup before the roll-out. */
  undo?: string
  /** The same for `earlierPoint`. */
  undoEarlier?: string
}
