// The report of a cluster's builder about its nightly runs. Times are in milliseconds since 1970.

/** The report is in etcd, so that the other machines notice a builder that has died, and a new one knows the past. */
export const REPORT_KEY = '/_orlop/updates/report'
/** These keep a report below etcd's limit for a value. A reader takes a report with longer lists for damaged. */
export const WARNINGS_MAX = 20
export const FIXES_MAX = 200
export const CVES_MAX = 8
export const WHY_LENGTH_MAX = 400

/** `Fix` is a newer version of one of Debian's source packages, or of Node. */
export interface Fix {
  source: string
  /** `''` for a package that the image gains. */
  from: string
  /** `''` for a package that the image loses. */
  to: string
  /** The first of the CVEs that its changelog names, which is not proof that they are fixed. The kernel's are only counted. */
  cves: string[]
  cveCount: number
  /** When the builder first saw it, or would have if it had been able to check. */
  since: number
  /** When a hold of its source ended. It is overdue only by its wait since then. */
  freedAt?: number
  /** The first release that has it. Absent until one is offered. */
  release?: string
}

/**
 * `HoldCause` says why a source is held: `hold:` of cluster.yml names it; the mirror has withdrawn it, lacks its files, or
 * lacks what it needs; it has failed the build or the rehearsal; its roll-out has halted; or a person has taken it back.
 */
export type HoldCause =
  'owner' | 'withdrawn' | 'files' | 'dependencies' | 'build' | 'rehearsal' | 'rollout' | 'back'

/** `Held` is a source, or Node, that stays at the version of the last good release. */
export interface Held {
  source: string
  /** The version that stays, and the mirror's. That is `''` if it has none. */
  from: string
  to: string
  /** A `HoldCause`, or one of a newer release. */
  cause: string
  /** It follows "because". */
  why: string
  since: number
}

/** `look` is the check for fixes. */
export type Step = 'sign' | 'look' | 'build' | 'rehearse' | 'offer'

export interface Report {
  format: 1
  /** The name of the machine that builds. */
  builder: string
  /** When the last run ended; before the first one, when the builder was set up. */
  ranAt: number
  /** Absent before the first run has ended. */
  hasRun?: true
  /** The step of the run that is under way. It stays if that run is cut off. */
  running?: { step: Step; since: number }
  /** Why the last run has failed, or why its release is held back, in one line. `since` is the first failure in a row. */
  failure?: { why: string; since: number }
  /** Troubles that need a person and have not stopped the run, such as a Node that cannot be verified. */
  warnings: { key: string; what: string; why: string }[]
  /** The newest release that the builder has offered. `unrehearsed` says why it was not tried in a virtual machine. */
  release?: { version: string; madeAt: number; unrehearsed?: string }
  /** The fixes that some machine lacked at the last run, and those of the newest release. */
  fixes: Fix[]
  /** Absent if nothing is held. The fixes among them are in `fixes` too, where an older release sees that they wait. */
  held?: Held[]
  /** A fix that is known for longer than this, and that a machine still lacks, needs a person. */
  patienceMs: number
  /** The sentence that says why the reboot window delays fixes, if it does. */
  shortWindow?: string
  /** Only the builder reads it. */
  memory?: Record<string, string>
}
