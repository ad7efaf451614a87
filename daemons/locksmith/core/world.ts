import type { Holding, Need, Outcome } from './holding.ts'
import type { RebootLock } from './lock.ts'
import type { StoreSettings } from './locksmith-flags.ts'

/** `World` is what the daemon touches of the world: a machine, or a simulated one. */
export interface World {
  machine: RestartingMachine
  /** Milliseconds that go on evenly. */
  now(): number
  /** The clock on the wall. */
  date(): Date
  /** Resolves after the time, when the signal is aborted, or as soon as it changes what waits for a restart. */
  pause(ms: number, signal: AbortSignal): Promise<void>
  /** Whether the machine is being restarted or switched off. */
  isGoingDown(): Promise<boolean>
  /**
   * Whether what belongs to this machine is back after a restart.
   *
   * @param store of the cluster that the machine is a part of
   */
  health(store: StoreSettings): Promise<{ trouble: string | undefined; slot: string; uptimeMs: number }>
  /** How many terminals people are logged in on. */
  logins(): Promise<number>
  /** Writes a line to their terminals. */
  warn(line: string): Promise<void>
  /** The way to a lock, kept for the next time. */
  lock(settings: StoreSettings): Promise<RebootLock>
  /** Says in /run/update-engine/coordinator.conf what the daemon is about. */
  tell(state: CoordinatorState): Promise<void>
  log(line: string): void
}

/** Words of coordinator.conf, which other programs read. */
export type CoordinatorState = 'starting' | 'running' | 'disabled' | 'reboot-planned' | 'rebooting'

/** `RestartingMachine` is what is to be known and done of a machine that restarts. */
export interface RestartingMachine {
  /** ID of the machine. @throws UserError without one */
  id(): Promise<string>
  /** ID of this boot. */
  boot(): Promise<string>
  need(): Promise<Need | undefined>
  outcome(): Promise<Outcome | undefined>
  holding(): Promise<Holding | undefined>
  /** Writes the note durably; undefined takes it away. */
  setHolding(holding: Holding | undefined): Promise<void>
  /**
   * Does what changes the lock of this machine together with the note, while no other program does so.
   *
   * @throws UserError when another one is at it for too long
   */
  alone<T>(work: () => Promise<T>): Promise<T>
  /** Asks logind for a restart. @throws Error when it refuses */
  reboot(): Promise<void>
}
