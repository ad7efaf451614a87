import type { Clock } from '#lib/time/clock.ts'
import type { Apps } from '../core/apps.ts'
import type { RebootLock } from '../core/lock.ts'
import type { StoreSettings } from '../core/locksmith-flags.ts'
import type { RestartingMachine } from '../core/world.ts'

export interface Connection {
  lock: RebootLock
  close(): void
}

/** `Io` provides `locksmithctl`'s access to the outside, so that it runs the same as a process and in a test. */
export interface Io {
  env: Readonly<Record<string, string | undefined>>
  out(text: string): void
  err(text: string): void
  /** Returns the line that the user types. It is absent if nobody is at a terminal. */
  ask?: ((question: string) => Promise<string>) | undefined
  /** ISO time. */
  now(): string
  isRoot(): boolean
  /** @param trace called for each request */
  connect(settings: StoreSettings, trace?: (line: string) => void): Promise<Connection>
  machine: RestartingMachine
  /** Without it, a restart knows nothing of apps. */
  draining?: { apps: Apps; clock: Clock }
  /** Signals to the update agent's listeners that an update waits for a restart. */
  sendNeedReboot(): Promise<void>
}
