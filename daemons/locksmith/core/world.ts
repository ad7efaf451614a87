import type { Apps } from './apps.ts'
import type { Holding, Need, Outcome } from './holding.ts'
import type { RebootLock } from './lock.ts'
import type { StoreSettings } from './locksmith-flags.ts'

/** `World` provides the daemon's access to a real or simulated machine. */
export interface World {
  machine: RestartingMachine
  /** Without it, a restart knows nothing of apps. */
  apps?: Apps
  /** Milliseconds of a monotonic clock. */
  now(): number
  date(): Date
  /** Resolves after the time, when the signal is aborted, or as soon as the pending update changes. */
  pause(ms: number, signal: AbortSignal): Promise<void>
  /** `isGoingDown` tells whether the machine is being restarted or switched off. */
  isGoingDown(): Promise<boolean>
  /**
   * Checks whether this machine's services are back after a restart.
   *
   * @param store of the cluster that the machine is a part of
   */
  health(store: StoreSettings): Promise<{ trouble: string | undefined; slot: string; uptimeMs: number }>
  logins(): Promise<number>
  /** Writes a line to their terminals. */
  warn(line: string): Promise<void>
  /**
   * Has the update agent check the pending update once more. If it is no longer wanted, `need` is gone afterwards.
   *
   * @throws UserError if the agent does not answer
   */
  confirm?(): Promise<void>
  /** Has the update agent begin a check, as its timer does. @throws UserError if the agent does not answer */
  check?(): Promise<void>
  /** Returns a client for the lock, cached for later calls. */
  lock(settings: StoreSettings): Promise<RebootLock>
  /** Writes the daemon's state to /run/update-engine/coordinator.conf. */
  tell(state: CoordinatorState): Promise<void>
  log(line: string): void
}

/** The states in coordinator.conf, which other programs read. */
export type CoordinatorState = 'starting' | 'running' | 'disabled' | 'reboot-planned' | 'rebooting'

/** `RestartingMachine` provides the state and the actions needed to restart a machine. */
export interface RestartingMachine {
  /** ID of the machine. @throws UserError without one */
  id(): Promise<string>
  /** ID of this boot. */
  boot(): Promise<string>
  need(): Promise<Need | undefined>
  /** `awaitsTurn` tells whether the update agent wants to check often while the window is open. */
  awaitsTurn?(): Promise<boolean>
  outcome(): Promise<Outcome | undefined>
  holding(): Promise<Holding | undefined>
  /** Writes the record durably; undefined deletes it. */
  setHolding(holding: Holding | undefined): Promise<void>
  /**
   * Runs `work`, which changes this machine's lock and its `Holding` record, while no other program does so.
   *
   * @throws UserError if another program blocks it for too long
   */
  alone<T>(work: () => Promise<T>): Promise<T>
  /** Asks logind for a restart. @throws Error when it refuses */
  reboot(): Promise<void>
}
