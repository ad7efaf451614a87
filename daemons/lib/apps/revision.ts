/*
 * A revision is one deployed version of an app. It is stored once and never changed (docs/protocols/apps-rollout.md).
 * It holds the app's secrets, so no part of `container`, `files`, `certificates` or `logins` may reach a unit, a plan, a
 * log or an answer.
 */

import type { Arch } from '../architecture.ts'

export interface Revision {
  app: string
  number: number
  /** Of its images and machines. Absent: the default. */
  arch?: Arch
  choices: Choices
  /** Sorted by name. */
  services: Service[]
  /**
   * Those that run at their times or by hand. The container of each is a service of its name with the count 0, so that a
   * release without jobs never starts it, and still keeps its image and data.
   */
  jobs?: Job[]
  /** The data of all services, each once. */
  data: Datum[]
  /** TCP ports that answer on every machine. */
  ports: Port[]
  /** Those that every release can serve. `allRoutes` adds the others. */
  routes: Route[]
  /** Redirects, and all routes of guarded and wildcard hosts. An older proxy does not see them, and answers 404. */
  ruledRoutes?: Route[]
  /** The `K=V` that the home must have; undefined if no service lives at home. */
  homeMetadata?: string[]
  /** The names that Compose gives the networks for which the app's own stands, such as `shop_default`. */
  networkNames?: string[]
  /** The names of the internal networks that it defines, shared ones too. */
  internalNetworks?: string[]
  deployed?: Deployed
}

export interface Job {
  name: string
  schedule?: Schedule
  forbidsManual?: true
  /** The jobs that it depends on. A run by hand runs them first. */
  after?: string[]
}

export interface Schedule {
  /** Five fields of numbers. */
  cron: string
  /** An IANA name. */
  zone: string
  /** For a time that comes while a run is in progress. */
  concurrency: 'forbid' | 'queue'
  missedFires: 'one' | 'skip'
}

/** `Hook` is a command in a running container, as Docker's `POST /containers/ID/exec` takes it. It may hold secrets. */
export interface Hook {
  Cmd: string[]
  User?: string
  WorkingDir?: string
  Env?: string[]
  Privileged?: true
}

export interface Deployed {
  /** In milliseconds since 1970. */
  at: number
  /** `USER@HOST`, as the client says; `''` if it does not. */
  by: string
  /** The cluster has made it, to install a newer image. */
  isAutomatic?: true
}

/** `AutoUpdate` marks an image whose registry is asked daily. With `monitor`, a newer one is only reported. */
export interface AutoUpdate {
  mode: 'update' | 'monitor'
  /** How long a new digest waits. Absent: the default. */
  cooldownMs?: number
}

/** `Ownership` is the owner and mode of a file or folder. */
export interface Ownership {
  uid: number
  gid: number
  mode: number
}

/** `Choices` holds the settings that a Compose file cannot express. The app remembers them from deploy to deploy. */
export interface Choices extends ProxyChoices {
  /** `[http://]HOST[/PATH]` to `[h2c://|https://]SERVICE[:PORT]`. A stored key may have any spelling. */
  routes: Record<string, string>
  /** In a stored revision, those of them whose host is in its `ruledRoutes`. `rememberedChoices` puts them back. */
  ruledRoutes?: Record<string, string>
  scale: Record<string, number>
  /** Absolute paths on the client that are data, although they have content. */
  data: string[]
  /** The directory of an ACME server; absent for Let's Encrypt. */
  acme?: string
  /** By host, the user's own chain and key, in PEM. */
  certificates?: Record<string, string>
  /** The services whose images are updated besides those with a label. With `off`, no registry is asked at all. */
  autoUpdate?: string[] | 'all' | 'off'
}

/** `ProxyChoices` holds the choices that apply to all routes of an app. */
export interface ProxyChoices {
  /** The addresses and networks whose forwarding headers are believed. */
  trustedProxies?: string[]
  /** The proxy logs every request and connection, and not only those that fail. */
  hasAccessLog?: boolean
}

export interface Service {
  name: string
  /** The revision in which its request, files, image or unit text last changed: the N in its units' names. */
  since: number
  /** A job runs once to its end. A global service has one unit, which runs on every machine. */
  kind: 'service' | 'job' | 'global'
  count: number
  isAtHome: boolean
  /** The reason why old instances must stop before new ones start, such as `it has data`; `''` for none. */
  stopsFirst: string
  /** How many instances are replaced at once. Absent: one. */
  parallelism?: number
  /** Old instances stop before their replacements start, `parallelism` at a time. The versions do run side by side. */
  stopsEach?: true
  /** Set for a job that is a step of this service's `pre_start`. */
  stepOf?: string
  postStart?: Hook[]
  preStop?: Hook[]
  dependsOn: string[]
  /** Those of `dependsOn` whose condition is only `service_started`. */
  startsAfter?: string[]
  /** How long the roll-out watches after the last unit has begun to serve. */
  monitorMs: number
  startPeriodMs: number
  /** The memory that the kernel takes from it last. */
  reservedBytes?: number
  /** The text of each instance's unit. */
  unit: string
  image: Image
  /** It is no part of the service's version, so a change restarts nothing. */
  autoUpdate?: AutoUpdate
  /** The body of Docker's `POST /containers/create`. `requestOf` adds the parts that depend on `since` and `count`. */
  container: Record<string, unknown>
  /** Docker networks, the app's own first. Empty with `network_mode` `host` or `none`. */
  networks: string[]
  /** Without a health check, the container has passed when one of these ports accepts a connection. */
  readyPorts: number[]
  /** The container also passes if none of them opens in time. */
  arePortsOptional?: boolean
  files: SentMount[]
  /** The `keyOf` of each datum that it mounts. */
  data: string[]
  /** Volumes that are not data, which any machine makes when it needs them: NFS, CIFS, tmpfs, and a global service's. */
  volumes: Volume[]
}

export interface Image {
  /** The name in the Compose file; `''` for a service that only has `build`. */
  name: string
  /** Set if `name` has the tag of a redeploy or of `--tag`. It is then the file's, and the tag lasts as long as that. */
  fileName?: string
  /** The name that Docker is given: with its digest, or `localhost/APP/SERVICE:ID` if it is sent. */
  reference: string
  isSent: boolean
  facts?: ImageFacts
}

/** `ImageFacts` holds the properties of an image that decide about its units. */
export interface ImageFacts {
  reference: string
  /** Absent: the default. */
  arch?: Arch
  /** Paths of its `VOLUME`s. */
  volumes: string[]
  hasHealthCheck: boolean
  startPeriodMs: number
  /** The names of its labels that begin with `orlop.`. Absent for a sent image, and from an older release. */
  orlopLabels?: string[]
  /** Docker's ID, which is that of one architecture's image. Absent like `orlopLabels`, as is `majors`. */
  id?: string
  /** What it says of its major version, as `majorsOf` reads it. */
  majors?: Record<string, string>
}

/** A file or folder of the client, which is mounted read-only. */
export interface SentMount {
  /** The path in the container. */
  target: string
  /** The absolute path on the client; `''` for content that stands in the Compose file or in a variable. */
  source: string
  /** Parents come before their children. The first entry has the path `''`, and is the file or folder itself. */
  entries: Entry[]
}

export interface Entry {
  path: string
  kind: 'file' | 'folder' | 'link'
  mode: number
  uid?: number
  gid?: number
  /** Its owner on the client, if others cannot read it. `uid` and `gid` are the Compose file's, and go first. */
  owner?: { uid: number; gid: number }
  /** A file's bytes in base64, or the target of a link. */
  content?: string
}

export interface Volume {
  /** Docker's name. */
  name: string
  options?: Record<string, string>
}

/** `Datum` is a volume or a path that exists only on the app's home. */
export type Datum =
  | (Volume & { kind: 'volume'; isExternal: boolean; isShared?: boolean })
  | {
      kind: 'folder' | 'file'
      /** The path on the home. */
      path: string
      /** The absolute path on the client. */
      source: string
      /** That of the source, with which the data starts. */
      ownership?: Ownership
      /** `--share` has named it, so the home lets it be the data of another app too. */
      isShared?: boolean
    }

export interface Port {
  /** `''` for all addresses. */
  address: string
  published: number
  service: string
  target: number
}

export interface Route {
  /** It may begin with `*.`, which stands for one label. */
  host: string
  /** `''` or a path that begins with `/`. */
  path: string
  isPlain: boolean
  /** `''` for a redirect, whose `target` is 0. */
  service: string
  target: number
  /** The protocol of the service: HTTP/2 without TLS, or TLS. Absent for plain HTTP/1. */
  protocol?: 'h2c' | 'https'
  /** Without a scheme, the visitor keeps its own. */
  redirect?: { host: string; scheme?: 'http' | 'https' }
  /** The same for all routes of a host. */
  guard?: Guard
  isCompressed?: boolean
}

/** `Guard` says who may visit a host. With both `allow` and `users`, both must hold. */
export interface Guard {
  /** Addresses and networks. */
  allow?: string[]
  users?: string[]
  /** The `loginHash` of each user. A status leaves it out. */
  logins?: { salt: string; hashes: string[] }
}

/** `keyOf` names a datum in heads and messages: `volume reader_db`, or its path. */
export function keyOf(datum: Datum): string {
  return datum.kind === 'volume' ? `volume ${datum.name}` : datum.path
}
