import type { Policy } from '../firewall/policy.ts'
import type { Choices, Entry, ImageFacts, Ownership, ProxyChoices, Revision } from './revision.ts'

/** `Project` is a Compose project as the client found it. It travels as JSON, and `appd` trusts none of it. */
export interface Project {
  /** The app's name. */
  name: string
  /** The absolute path of the first file's folder. */
  folder: string
  /** The output of `docker compose config --format json`. */
  compose: unknown
  /** By absolute path: the sources of bind mounts, secrets and configs. */
  sources: Record<string, Source>
  /** The variables that secrets and configs name by `environment`. */
  variables: Record<string, string>
}

export interface Source {
  kind: 'missing' | 'file' | 'folder'
  isEmpty: boolean
  /** The size of its files, or a lower bound once that is past the limit. */
  bytes: number
  /** Absent if it is too large to be sent, or has a problem. */
  entries?: Entry[]
  /** Why it cannot be sent, such as a link that leaves it. */
  problem?: string
  /** Absent if the client is not Linux, where containers do not see the owners of its files. */
  ownership?: Ownership
}

/** `ChoiceChanges` holds the choices of one command line. An empty value takes a choice back. */
export interface ChoiceChanges extends ProxyChoices {
  routes: Record<string, string>
  scale: Record<string, string>
  /** `''` takes all back. */
  data: string[]
  acme?: string
  /** By host, the text of the file. */
  certificates?: Record<string, string>
  /** By service, as in `RedeployBody`. The revision's images remember them. */
  tags?: Record<string, string>
  /** The words of `--auto-update`: services, `all` or `off`. They replace the remembered ones. */
  autoUpdate?: string[]
}

/** `KnownChoices` is the part of a plan by which a client sees that an `appd` has not ignored a newer flag. */
export interface KnownChoices {
  knownChoices?: readonly (keyof ProxyChoices | 'tags' | 'autoUpdate')[]
  /** It has read the file's x-routes. */
  knowsFileRoutes?: boolean
  /** It has read the file's jobs and hooks. */
  knowsJobs?: boolean
}

export interface TranslateInput {
  project: Project
  choices: Choices
  number: number
  /** A service that equals its version in this revision keeps its `since`. */
  running?: Revision
  /** The other apps, by the `networkNames` of their running revisions. */
  neighbours?: ReadonlyMap<string, string>
  /** The `internalNetworks` of those revisions. */
  internalNetworks?: readonly string[]
  /** Of the head. */
  dataPaths: readonly string[]
  /** The data that services had when they last ran, by `keyOf`. */
  dataKeys?: readonly string[]
  /** As in `DeployBody`. */
  send?: readonly string[]
  emptyData?: readonly string[]
  /** By service, things of one machine that do not tie it to the home, because it runs elsewhere already. */
  spread?: ReadonlyMap<string, readonly string[]>
  /** The machines that are up. `--print` has none. */
  machines?: readonly { metadata: Readonly<Record<string, string>> }[]
  /** The firewall's, on the machine that plans. `--print` has none, which counts as off. */
  policy?: Policy | undefined
  /** By service. `--print` has none. */
  images: Readonly<Record<string, ImageFacts>>
}

export interface Translation {
  /** Absent if there is a refusal. */
  revision?: Revision
  notes: string[]
  /** Each is `services.web.runtime: WHY. WAY OUT`. */
  refusals: string[]
}
