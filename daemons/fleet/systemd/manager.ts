/**
 * `UnitStatus` holds the state of a unit in systemd, and distinguishes two cases that systemd reports as plain
 * inactive. A unit whose start still waits for others is `activating` and `queued`. A unit that was not started because
 * of others is `failed`.
 */
export interface UnitStatus {
  name: string
  load: string
  active: string
  sub: string
  /** `problem` says why the last start failed, if the states do not show it. */
  problem?: string
}

/** `UnitManager` lists fleet's calls to systemd. Each call rejects with an error whose message is for people. */
export interface UnitManager {
  /** LinkUnitFiles([path], runtime, force); with an [Install] section EnableUnitFiles([path], runtime, force) too. */
  link(path: string, hasInstall: boolean): Promise<void>
  /** DisableUnitFiles([name], runtime). Succeeds if the unit does not exist. */
  disable(name: string): Promise<void>
  /**
   * Makes or removes the link of a unit without [Install] as a file. systemd then asks for no reload, as it does after
   * `link` and `disable`. Both return false if that cannot be done.
   */
  linkQuietly?(path: string): Promise<boolean>
  unlinkQuietly?(name: string): Promise<boolean>
  /** `knows` tells whether systemd has this unit in memory. If so, it uses the cached text until it reloads. */
  knows(name: string): Promise<boolean>
  /** Makes systemd reload its unit files. */
  reload(): Promise<void>
  /** StartUnit(name, "replace"); the job is not waited for. */
  start(name: string): Promise<void>
  /** StopUnit(name, "replace"); succeeds if the unit does not exist. */
  stop(name: string): Promise<void>
  /** RestartUnit(name, "replace"). */
  restart(name: string): Promise<void>
  /** Clears the failed state of a unit. */
  resetFailed(name: string): Promise<void>
  /** States of these units; those that systemd does not know are `not-found`. */
  statuses(names: readonly string[]): Promise<UnitStatus[]>
  /** Calls back when any unit may have changed, many changes as one; the returned function ends it. */
  onChange(listener: () => void): () => void
  close(): void
}
