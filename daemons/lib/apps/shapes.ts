import type { Arch } from '../architecture.ts'
import type { DnsBody } from '../dns/shapes.ts'
import type { Protocol } from '../firewall/policy.ts'
import type { ImageBody } from './auto-update/shapes.ts'
import type { BackupsBody } from './backup/shapes.ts'
import type { FailoverBody } from './failover/status.ts'
import type { Home, Phase, RolloutFailure, Seed, WorkNote } from './head.ts'
import type { JobBody } from './jobs/shapes.ts'
import type { ChoiceChanges, Project } from './project.ts'
import type { ContainerReport } from './reports.ts'
import type { Deployed, ImageFacts, Port, Route } from './revision.ts'
import type { AppTraffic } from './traffic/shapes.ts'

/*
 * The API of appd (docs/protocols/apps.md, "API"). An error is a status with fleet's `ErrorBody`. The answers marked
 * `lines` take long: they are one `Line` of JSON after another.
 *
 *   GET    /v1/apps                       AppsBody
 *   GET    /v1/apps/APP[?after=TAG]       AppBody; with `after` it waits up to WAIT_MS_MAX for another tag
 *   GET    /v1/apps/APP/answers           AnswersBody; it asks the routes of services without a health check
 *   POST   /v1/apps/APP/plan              DeployBody, lines to PlanBody
 *   POST   /v1/apps/APP/dry-run           the same, but it pulls nothing and asks for no build
 *   POST   /v1/apps/APP/deploy            DeployBody with `index`, lines to AppBody; 409 if the head has changed
 *   POST   /v1/apps/APP/redeploy          see redeploy.ts
 *   POST   /v1/apps/APP/rollback          RollbackBody, AppBody
 *   POST   /v1/apps/APP/rollback-plan     RollbackBody, RollbackPlan
 *   POST   /v1/apps/APP/planned-rollback  RollbackBody with `plan`, AppBody; 409 if the plan would now be another
 *   POST   /v1/apps/APP/again             AgainBody, AppBody
 *   POST   /v1/apps/APP/maintenance       MaintenanceOrder, AppBody
 *   POST   /v1/apps/APP/jobs/…            see jobs/shapes.ts
 *   POST   /v1/apps/APP/run               RunBody, lines to OneOffBody
 *   DELETE /v1/apps/APP[?data=delete]     AppBody
 *   GET    /v1/apps/APP/export[?live=1]   a tar, from the home
 *   POST   /v1/uploads[?machine=NAME]     a tar, UploadBody
 *   POST   /v1/images/layers              LayersBody, HeldBody
 *   POST   /v1/images?reference=NAME      an archive for `docker load`, lines to {}
 *   GET    /v1/logins                     LoginsBody
 *   POST   /v1/logins/REGISTRY            LoginBody, lines to {}
 *   DELETE /v1/logins/REGISTRY            {}
 *   GET    /v1/units/UNIT/journal?machine=ID&lines=N[&follow=1]
 *                                         lines to {}; each `progress` is a line of the journal, a blank for an empty one
 *   POST   /v1/units/UNIT/create          lines to {}; for appctl, on the unix socket only
 *   POST   /v1/units/UNIT/ready           lines to {}; likewise
 */

export const APPD_SOCKET = '/run/appd.sock'
export const APPD_PORT = 49154
export const WAIT_MS_MAX = 25_000
/** The tokens and key files of cloud registries have 2 to 4 KiB. */
export const PASSWORD_BYTES_MAX = 16 << 10

/** An empty `progress` is a heartbeat, which comes at least every `WAIT_MS_MAX`. */
export type Line<T> = { progress: string } | { result: T } | { error: { code: number; message: string } }

export interface DeployBody {
  project: Project
  choices: ChoiceChanges
  /** Resolves tags again. */
  pull: boolean
  /** A machine's name, ID or the start of its ID. */
  home?: string
  /** How a new home gets its data. */
  start?: 'restore' | 'empty'
  /** Names of volumes, and paths on the home, that services may start without. */
  abandon?: string[]
  /** Names of volumes, and paths on the home, that services may write although another app does. */
  share?: string[]
  /** Paths on the client that are sent, although they were data. */
  send?: string[]
  /** Paths on the client that become data without their content. */
  emptyData?: string[]
  /** With `restore`: the `Manifest` of the archive. */
  archive?: unknown
  /** For `deploy` only: it repeats the plan's, so that the app gets what was shown. */
  index?: number
  /** By service: those of an earlier plan, and those that the client sends. */
  images?: Record<string, ImageFacts>
  /** The author of the deploy, as `USER@HOST`. */
  by?: string
  /** For `deploy` only. */
  seed?: Seed
  /** No backup is made before the roll-out. */
  skipsBackup?: boolean
}

export interface PlanBody {
  app: string
  revision: number
  /** Of the images that the client is to bring. Absent: the default. */
  arch?: Arch
  /** The head's index; 0 for a new app. */
  index: number
  /** Empty if there is nothing to do. */
  changes: Change[]
  notes: string[]
  /** Those of the notes that are shown even if there is nothing to do. */
  reminders?: string[]
  /** Its changes say who reaches each port. An older appd leaves it out. */
  knowsFirewall?: boolean
  /** A line about the cluster, and not the app: the system's fixes do not arrive. */
  warning?: string
  refusals: string[]
  images: Record<string, ImageFacts>
  /** By service whose image the client must bring, its line in `refusals`. The client then plans again. */
  unsent: Record<string, string>
  /** By service in `unsent`, how the client gets its image. An older appd leaves it out. */
  wanted?: Record<string, WantedImage>
  /** New data that starts as a copy of the client's: the client uploads each `source` under its `path`. */
  seeds: { source: string; path: string }[]
}

export interface WantedImage {
  /** Else the client sends the copy that its Docker has. */
  isBuilt: boolean
  /** Why the cluster cannot pull it, in its registry's words. Absent if the registry was not asked. */
  reason?: string
  /** The image that runs, which stays if the client has no copy. */
  running?: ImageFacts
}

export interface Change {
  sign: '+' | '~' | '-'
  /** A service, a port or a route. */
  name: string
  /** Such as `environment: LISTEN_ADDR`: names, and never values. */
  detail: string
}

export interface LayersBody {
  reference: string
  /** The hashes of the image's layers, the lowest first. */
  layers: string[]
}

export interface HeldBody {
  hasImage: boolean
  /** How many of the lowest layers the machine has. */
  layers: number
}

export interface LoginBody {
  username: string
  password: string
}

export interface LoginsBody {
  /** Sorted by registry. A login that this release cannot read has no `username`. */
  logins: { registry: string; username?: string }[]
}

export interface RollbackBody {
  revision?: number
  /** As in `DeployBody`. */
  abandon?: string[]
  /** For `planned-rollback` only: the plan that was shown. */
  plan?: RollbackPlan
}

export interface RollbackPlan {
  app: string
  revision: number
  /** The revision that is left; 0 if none runs. */
  from: number
  /** When both were deployed. An app that is removed and deployed again counts from 1 again. */
  deployedAt: number[]
  changes: Change[]
  notes: string[]
}

export interface RevisionBody {
  revision: number
  /** Its services, ports and routes, as a first deploy would show them. */
  holds: Change[]
  /** How it differs from the kept revision before it. The oldest has none. */
  changes?: Change[]
}

/** `AgainBody` names a one-off service that is done, and is to run once more. */
export interface AgainBody {
  service: string
}

/** `RunBody` asks for a container like those of a service, which runs one command. */
export interface RunBody {
  service: string
  /** Empty for the service's own. */
  command: string[]
  /** `''` for the service's own. */
  user: string
  /** `NAME=VALUE`, besides the service's own. */
  variables: string[]
  hasTerminal: boolean
}

/** `OneOffBody` names a container that is created. The client starts it, and Docker removes it after its end. */
export interface OneOffBody {
  container: string
  machine: Home & { ip: string }
}

export type UploadBody = Pick<Seed, 'machineId' | 'upload'>

export interface AppsBody {
  apps: AppBody[]
  /** Apps whose keys cannot be read. */
  unreadable: { name: string; reason: string }[]
  /** Absent if no machine has made backups. */
  backups?: BackupsBody
  /** Absent while no DNS provider is set. */
  dns?: DnsBody
  /** When the weekly message about newer images was last due, in milliseconds since 1970. */
  imagesReportedAt?: number
}

export interface AppBody {
  name: string
  /** It changes whenever anything else here does. */
  tag: string
  phase: Phase
  target: number
  good: number
  before: number
  /** The revisions that are kept. */
  revisions: number[]
  /** Those of them that have a record of their deploy. */
  history?: (Deployed & { revision: number })[]
  /** Only in the answer about one app that does not wait. An older appd leaves it out. */
  contents?: RevisionBody[]
  touched: string[]
  /** It rises when a restore or a move begins, and again when its data has arrived. */
  generation?: number
  /** The restore or move that is under way, until its data has arrived. */
  transfer?: 'restore' | 'move'
  /** The thing that the present phase waits for; `''` for nothing. */
  waiting: string
  /** The work of the present phase that has run for a minute or more. */
  work?: WorkBody[]
  /** In `preparing`, a line for each image that the home gets. Only for a caller that does not wait. */
  pulls?: string[]
  home?: Home & { isUp: boolean }
  /** The volumes and paths of its data on the home. An older appd leaves it out. */
  data?: string[]
  failure?: RolloutFailure
  services: ServiceBody[]
  /** Those that run at their times or by hand. Absent if it has none. */
  jobs?: JobBody[]
  /** Those that are marked, out of date or cannot be checked. Only for a caller that does not wait, and not part of the tag. */
  images?: ImageBody[]
  /** The proxy's. */
  ports: Port[]
  /** All ports, also Docker's, and who reaches them. An older appd leaves it out. */
  published?: PortBody[]
  /** Names the machines on which the firewall is not as on the one that answers. */
  firewallNotes?: string[]
  routes: Route[]
  /** As in a revision. An older fleetctl would show them as open routes to a service. */
  ruledRoutes?: Route[]
  /** Absent if the app has no port and no route. */
  ingress?: IngressBody
  /** Clients add it from `GET /v1/traffic`, so that no other question waits for all machines. It is not part of the tag. */
  traffic?: AppTraffic
  maintenance?: { since: number; by: string; hasPage: boolean }
  /** Absent unless it is set. It is not part of the tag. */
  failover?: FailoverBody
  /** The machines whose proxy has yet to follow the last switch of `maintenance`, to on or to off. */
  laggingProxies?: string[]
}

/** `Published` is a port of an app, or a range of them. */
export interface Published {
  /** The proxy's answer on all machines, and the others where the service runs. `host` stands for the host's network. */
  by: 'proxy' | 'docker' | 'host'
  /** `''` for all addresses. */
  address: string
  first: number
  last: number
  /** Docker picks one of the numbers from `first` to `last`. */
  isPicked?: boolean
  protocol: Protocol
  service: string
  /** The container's port for `first`. */
  target: number
  /** The database, cache or queue that usually listens on `target`. */
  database?: string
}

export interface PortBody extends Published {
  /** The widest of all its numbers and all machines. `limited` is for some networks, and `guarded` for the mesh. */
  reach: 'public' | 'limited' | 'closed' | 'guarded' | 'local'
  /** The same in words, such as `PUBLIC on all machines`. */
  who: string
  /** For a database that is public: that, and the way out. */
  warning?: string
}

export interface WorkBody extends Pick<WorkNote, 'kind' | 'minutes' | 'line'> {
  /** The name of its service, or such as `the restore`. */
  subject: string
  /** Both are absent for a task, such as a step of a restore. */
  service?: string
  machine?: string
  /** The command that ends the work, if one does. */
  command?: string
}

export interface IngressBody {
  /** Such as `port 8000 is not published on core-02: another program holds it`. */
  troubles: string[]
  /** One for each host with HTTPS. */
  certificates: CertificateBody[]
}

export interface CertificateBody {
  host: string
  /** In milliseconds since 1970; absent while there is no certificate. */
  expiresAt?: number
  /** The user gave it, and so must renew it. */
  isOwn: boolean
  /** Why it is missing, or was not renewed; `''` if all is well. */
  why: string
  /** With `why`: when the authority is asked again. */
  retryAt?: number
  /** The machines whose proxy has not loaded it yet. */
  laggingProxies?: string[]
}

export interface ServiceBody {
  name: string
  kind: 'service' | 'job' | 'global'
  image: string
  /** Its version in the target. */
  since: number
  /** Instances of any version that have passed, still run and are not unhealthy. Work that is done counts as ready. */
  ready: number
  wanted: number
  /** It is a one-off service, and all its instances have ended with 0. */
  isDone?: boolean
  dependsOn?: string[]
  /** The settings by which it can act as root on all machines, such as `privileged`. */
  root?: string[]
  /** Why it has fewer; `''` if it has all. */
  why: string
  /**
   * With a `why`: its code, and its `text` without the container's words. `home`: the home is unreachable. `unplaced`:
   * fleet finds no machine. `check`: a health check fails, or a port is closed. Older releases leave it out.
   */
  cause?: { kind: 'home' | 'unplaced' | 'check' | 'other'; text: string }
  instances: InstanceBody[]
}

/** The fields of the report are absent until its machine has one. */
export interface InstanceBody extends Partial<Omit<ContainerReport, 'container'>> {
  unit: string
  index: number
  since: number
  state: 'waiting' | 'starting' | 'passed' | 'restarting' | 'failed' | 'stopped'
  /** It has passed, and then ended with 0. */
  hasEnded?: boolean
  /** Absent while it has no machine. */
  machine?: Home & { ip: string }
}

/** `AnswersBody` has a line for each route that answers 5xx now. */
export interface AnswersBody {
  errors: string[]
}
