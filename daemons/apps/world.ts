import type { ImageBody } from '#lib/apps/auto-update/shapes.ts'
import type { BackupsBody } from '#lib/apps/backup/shapes.ts'
import type { FailoverBody } from '#lib/apps/failover/status.ts'
import type { Seed, Transfer } from '#lib/apps/head.ts'
import type { JobsView } from '#lib/apps/jobs/status.ts'
import type { ImageFacts, Revision } from '#lib/apps/revision.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import type { DnsBody } from '#lib/dns/shapes.ts'

export type { FleetView }

/** `Fleet` is fleet as `appd` uses it. A call that fails rejects with a `UserError`. */
export interface Fleet {
  /** Returns undefined while the copy is not known to be fresh. A call's own write shows before the call returns. */
  view(): FleetView | undefined
  /** Returns a function that ends the subscription. */
  onChange(listener: () => void): () => void
  /** Creates the unit, or replaces its text, and launches it. */
  launch(name: string, text: string): Promise<void>
  destroy(name: string): Promise<void>
  /** Restarts the unit on one machine. Without this, unhealthy instances stay. */
  restart?(name: string, machineId: string): Promise<void>
  /** Sets an entry of a machine's metadata; undefined removes it. */
  setMetadata?(machineId: string, key: string, value: string | undefined): Promise<void>
  lastLines(name: string, machineId: string, count: number): Promise<string[]>
}

/**
 * `Site` is the work that the leader asks of one machine's `appd`. Each call can be repeated, also while the first
 * still runs. It rejects with `SiteAway` if the machine did not answer, and with a `UserError` if the work failed.
 */
export interface Site {
  /** Gets the images of these services. */
  fetchImages(revision: Revision, services: readonly string[]): Promise<void>
  /** Makes the revision's data that is not in `made`, durably, and returns the keys of all that now exists. */
  makeData(revision: Revision, made: readonly string[], seed: Seed | undefined): Promise<string[]>
  deleteData(app: string, made: readonly string[]): Promise<void>
  /** Makes the backup before a deploy, and returns its name; undefined if the machine makes no backups. */
  makePoint?(app: string, revision: number): Promise<string | undefined>
  /** Does this machine's part of a step. `made` is the data that it has after `swap`. */
  transfer?(
    app: string,
    generation: number,
    step: Transfer['step'],
  ): Promise<{ made: string[]; point?: string }>
}

/** `Watcher` is work that needs appd on every machine although no app may be deployed: alerts, or backups. */
export interface Watcher {
  /** Returns undefined until its settings have been read from etcd. */
  isWanted(): boolean | undefined
  /** Returns a function that ends the subscription. */
  onChange(listener: () => void): () => void
}

/** `Backups` is what plans and listings need to know about backups. */
export interface Backups {
  isOn(app: string): boolean
  /** Returns the notes for the plan of a revision with data. */
  notesFor(app: AppState | undefined, revision: Revision): Promise<string[]>
  /** Returns undefined if no machine has made backups. */
  describe(apps: readonly AppState[]): BackupsBody | undefined
}

/** `Failover` is what plans, listings and the start of a container need of it. */
export interface Failover {
  describe(app: AppState, view: FleetView): FailoverBody | undefined
  /** Returns the notes for the plan of an app with data. */
  notesFor(app: string): string[]
  /** Returns when this machine may run a container on the app's home. With its ID, the fence then knows it. */
  admit(app: string, progress: (line: string) => void, signal: AbortSignal, container?: string): Promise<void>
}

/** `Jobs` is what listings need to know about the runs of jobs. */
export interface Jobs {
  /** Returns when `view` knows the jobs of these apps. @throws UserError */
  readyFor(apps: readonly AppState[]): Promise<void>
  view(): JobsView
  /** Names the jobs that were stopped by their names. @throws UserError */
  stopped(app: AppState): Promise<string[]>
  /** Returns a function that ends the subscription. */
  onChange(listener: () => void): () => void
}

/** `AutoUpdates` is what listings and plans need to know about newer images. */
export interface AutoUpdates {
  /** Hears of a plan's pull, which may show that a newer digest has the image that runs. It never rejects. */
  notePull(app: AppState | undefined, name: string, facts: ImageFacts): Promise<void>
  /** Reads what the leader has found out about these apps. @throws UserError */
  read(
    apps: readonly AppState[],
    view: FleetView,
  ): Promise<{ imagesOf(app: AppState): ImageBody[]; reportedAt: number | undefined }>
}

/** `Publish` puts the value of a challenge into DNS, and returns when a CA can find it. @throws UserError */
export type Publish = (value: string) => Promise<void>

/** `Dns` is what listings, plans, drains and orders need of the cluster's DNS. */
export interface Dns {
  /** Returns undefined while no token is set. */
  describe(view: FleetView): DnsBody | undefined
  /** @param older the machines whose proxy is of a release without DNS */
  review(
    revision: Revision,
    running: Revision | undefined,
    older: readonly string[],
  ): Promise<{ notes: string[]; refusals: string[] }>
  /** Names what a machine that has been drained for this long must still serve for. */
  awaited(machineId: string, waitedMs: number): string[]
  /** A host is not ready while its records are on their way. After they have changed, a failed order is worth a try. */
  readiness(host: string): { isReady: boolean; changedAt: number | undefined }
  /** Runs the order of a wildcard, and then removes its challenges. @throws UserError if there is no token */
  prove<T>(host: string, order: (publish: Publish) => Promise<T>): Promise<T>
}

/** `SiteAway` is not a failure of a roll-out: the leader asks again. */
export class SiteAway extends Error {
  override name = 'SiteAway'
}
