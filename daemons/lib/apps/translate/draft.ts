import type { Arch } from '../../architecture.ts'
import type { TranslateInput } from '../project.ts'
import type { Datum, Hook, Job, SentMount, Volume } from '../revision.ts'
import type { Field } from './field.ts'
import type { Report } from './report.ts'

/** `Context` holds the things that all services of one translation share. */
export interface Context {
  input: TranslateInput
  app: string
  report: Report
  /** The definitions at the top of the file, by name. */
  top: Record<'volumes' | 'networks' | 'secrets' | 'configs', ReadonlyMap<string, Field>>
  /** By `keyOf`. */
  data: Map<string, Datum>
  /** The size of each thing that is sent, by its source. */
  sentBytes: Map<string, number>
  /** All services but global ones live at home. */
  isAllAtHome: boolean
  /** As in `Revision`. */
  networkNames?: Set<string>
  internalNetworks?: Set<string>
  /** The keys that ask for an architecture. */
  archWishes?: { arch: Arch; field: Field }[]
  /** The paths on the client that are mounted as data. */
  bound?: string[]
  /** New data whose source the client lacks. `home` is its path on the home. */
  missing?: { field: Field; shown: string; home: string }[]
  /** The mounts of paths that `holdsState`, but for those of global services. */
  systemPaths?: { service: string; path: string; isWritable: boolean }[]
}

export interface PublishedPort {
  address: string
  published: number
  target: number
}

/** `Draft` is a service while its keys are read. */
export interface Draft {
  name: string
  field: Field
  context: Context
  /** Docker's request, and its `HostConfig`. */
  config: Record<string, unknown>
  host: Record<string, unknown>
  image: string
  isBuilt: boolean
  isGlobal: boolean
  isJob: boolean
  /** Set for one that runs at its times or by hand, and not in a roll-out. */
  job?: Job
  /** As in `Service`. */
  stepOf?: string
  postStart?: Hook[]
  preStop?: Hook[]
  /** The names of the steps of its `pre_start`. */
  steps?: string[]
  count: number
  restart: 'always' | 'on-failure' | 'no'
  graceSeconds: number
  order: string
  /** 0 for all at once. */
  parallelism?: number
  monitorMs: number
  startPeriodMs: number
  /** Undefined if the image decides. */
  hasHealthCheck?: boolean
  variables: string[]
  labels: Map<string, string>
  /** `K=V`. */
  metadata: string[]
  memoryBytes: number
  cpuMillis: number
  /** The names by which others reach it, its own first. */
  names: string[]
  networkMode: '' | 'host' | 'none'
  externalNetworks: string[]
  /** The networks that it has under Compose, if its file names any. */
  composeNetworks?: { name: string; isInternal: boolean }[]
  dependsOn: string[]
  startsAfter?: string[]
  /** Another service depends on it. */
  isNeeded?: boolean
  /** TCP ports that answer on every machine. */
  ports: PublishedPort[]
  /** Ports in the container of all published TCP ports. */
  tcpTargets: number[]
  /** Ports that Docker publishes, by `PORT/PROTOCOL`. */
  bindings: Map<string, { HostIp: string; HostPort: string }[]>
  /** By path in the container. `shown` names the source in the unit. */
  targets: Map<string, { shown: string; isFile: boolean }>
  mounts: Record<string, unknown>[]
  binds: string[]
  files: SentMount[]
  data: Set<string>
  volumes: Map<string, Volume>
  /** The `keyOf` of each datum that a global service has on each machine. */
  localData: Set<string>
  /** The things of one machine that keep it at home. */
  ties?: string[]
}

/** `newDraft` returns a service without keys, which has Compose's defaults. */
export function newDraft(name: string, field: Field, context: Context): Draft {
  return {
    name,
    field,
    context,
    config: {},
    host: {},
    image: '',
    isBuilt: false,
    isGlobal: false,
    isJob: false,
    count: 1,
    restart: 'on-failure',
    graceSeconds: 10,
    order: '',
    monitorMs: 10_000,
    startPeriodMs: 0,
    variables: [],
    labels: new Map(),
    metadata: [],
    memoryBytes: 0,
    cpuMillis: 0,
    names: [name],
    networkMode: '',
    externalNetworks: [],
    dependsOn: [],
    ports: [],
    tcpTargets: [],
    bindings: new Map(),
    targets: new Map(),
    mounts: [],
    binds: [],
    files: [],
    data: new Set(),
    volumes: new Map(),
    localData: new Set(),
  }
}

/** `ignored` returns the reader of a key that has no effect. All services with that key share one note. */
export function ignored(why: string): (field: Field, draft: Draft) => void {
  return (field, { name, field: { place }, context }) =>
    context.report.noteFor(name, `${field.place.slice(place.length + 1)} is ignored: ${why}`)
}

/** `keepAllAtHome` puts all services of the app on one machine, and says why. */
export function keepAllAtHome({ name, context }: Draft, why: string): void {
  context.isAllAtHome = true
  context.report.note(`the whole app lives on one machine, its home: ${name} ${why}`)
}
