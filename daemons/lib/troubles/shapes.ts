export type Level = 'bad' | 'warn' | 'moving' | 'good' | 'idle'

/** `Trouble` is something that is wrong now. The dashboard shows each, and alerts tell of those that last. */
export interface Trouble {
  /** It stays the same while the trouble lasts, whatever its words and numbers. */
  key: string
  level: Level
  what: string
  why: string
  /** Milliseconds since 1970. */
  since?: number
  /** The last lines of a unit. */
  lines?: string[]
  /** A command that says more, or mends it. */
  command?: string
  /** The command loses data, as a restore does. It is not advised while a planned restart explains the trouble. */
  losesData?: boolean
  /** The instance whose journal says more. */
  dot?: Dot
  alert?: AlertHints
}

export interface AlertHints {
  /** It replaces a `why` that may quote a container, since a message leaves the cluster. */
  why?: string
  /** A command that is right only once the trouble has lasted. */
  command?: string
  /**
   * `urgent` needs no wait. An `effect` of another trouble opens no alert, and keeps one open that it has. What a person
   * has `intended` counts as no trouble.
   */
  kind?: 'urgent' | 'effect' | 'intended'
  /** While `unseenOf` names this, the trouble may last although it is not listed. */
  source?: string
  /** The ID of the machine whose planned restart explains the trouble. */
  restartOf?: string | undefined
}

/** `Dot` is one unit on one machine. */
export interface Dot {
  unit: string
  /** It stays while the unit moves to another machine. */
  key: string
  level: Level
  state: string
  machine?: { id: string; name: string }
}

export interface UnitRow {
  name: string
  level: Level
  state: string
  why: string
  dots: Dot[]
}
