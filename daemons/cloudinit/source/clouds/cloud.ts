import type { Warn } from '../../metadata/json.ts'
import type { Card } from '../cards.ts'
import type { Converted } from '../netconf.ts'
import type { NetworkFile } from '../networkd.ts'

/** `Question` describes a request to a metadata service. */
export interface Question {
  /** Without the first slash. */
  path: string
  /** Set if 404 means that the machine has no such thing. Otherwise it means that the service is not ready. */
  isOptional?: boolean
  /** Set if any final answer from 400 to 499 counts as 404. */
  isLenient?: boolean
  /** Set for user data, which may be longer than metadata. */
  isLarge?: boolean
  /** Set if the service answers only root, whom it knows by a source port below 1024. */
  isPrivileged?: boolean
  headers?: Record<string, string>
}

/** `Message` describes a request with a body. Its answer is ignored. */
export interface Message {
  method: 'POST' | 'PATCH'
  path: string
  type: string
  body: string
}

/** `Session` gives the table's functions all that they need from outside. A repeated question costs no request. */
export interface Session {
  /** The answer is empty if an optional thing is absent. */
  ask(question: Question): Promise<Uint8Array>
  /** Waits for the IPv4 address of the card with this hardware address. */
  leaseOf?(mac: string): Promise<string | undefined>
  warn: Warn
  cards: readonly Card[]
  nowMs: number
}

/** A `Lookup` throws a UserError for an answer that makes no sense, and is then tried again. */
export type Lookup<Result = string[]> = (session: Session) => Promise<Result>

/** `Endpoint` says how a service is reached. */
export interface Endpoint {
  /** They are tried in turn while none answers. */
  bases: readonly string[]
  headers?: Record<string, string>
  /** A token is fetched by PUT with `headers`, and sent as `header`. Unless it is required, only after a 401. */
  token?: { path: string; headers: Record<string, string>; header: string; isRequired: boolean }
  /** Set if any final answer from 400 to 499 counts as 404. */
  isLenient?: boolean
}

/** `Cloud` is a row of the table. */
export interface Cloud extends Endpoint {
  name: string
  /** Values of `coreos.oem.id=` and `-oem`. The first one is stored. */
  ids: readonly [string, ...string[]]
  /** Patterns for the firmware's strings, of which one must match. `any` has vendor, product and version. */
  firmware: Partial<Record<'vendor' | 'product' | 'assetTag' | 'any', RegExp>>
  /** Set if the vendor's physical servers have no service. */
  isVirtualOnly?: boolean
  /** Set if its config drive replaces the service, which many installations then lack. */
  hasFullDrive?: boolean
  userData: Lookup<Uint8Array>
  /** The file on a disc that holds the user data when the service has none. */
  discFile?: string
  hostname: Lookup
  keys: Lookup
  public: readonly Lookup[]
  private: readonly Lookup[]
  /** The settings that DHCP does not give. */
  network?: Lookup<Converted>
  /** Files that must be there before the network starts. */
  networkFiles?: readonly NetworkFile[]
  /** The report that the machine has booted, and its service if that is another one. */
  ready?: { endpoint?: Endpoint; message: Lookup<Message> }
}
