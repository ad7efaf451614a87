import type { RebootLock } from '../core/lock.ts'
import type { StoreSettings } from '../core/locksmith-flags.ts'
import type { RestartingMachine } from '../core/world.ts'

/** A way to the reboot lock. */
export interface Connection {
  lock: RebootLock
  close(): void
}

/** `Io` is what `locksmithctl` touches of the world, so that it runs in a process of its own or in a test alike. */
export interface Io {
  env: Readonly<Record<string, string | undefined>>
  /** Writes to standard output. */
  out(text: string): void
  /** Writes to standard error. */
  err(text: string): void
  /** ISO time. */
  now(): string
  isRoot(): boolean
  /** @param trace is told of each request */
  connect(settings: StoreSettings, trace?: (line: string) => void): Promise<Connection>
  machine: RestartingMachine
  /** Tells all who listen to the update agent that an update waits for a restart. */
  sendNeedReboot(): Promise<void>
}
