import type { KeyStore } from '#lib/etcd/store.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import type { KeyFolder } from '../../store/folder.ts'
import type { AppStore } from '../../store/store.ts'
import type { Challenge, Settings } from '../records.ts'
import type { Stored } from '../status.ts'

/** `DnsPlace` is what a test must replace. */
export interface DnsPlace {
  /** Where the proxy of the machine with this address in fleet has its port 80. */
  webOf(ip: string): { host: string; port: number }
  /** Absent: the machine's own. */
  resolvers?: string[]
  /** Of the zones' name servers. */
  port: number
}

export interface Dependencies {
  machineId: string
  keys: KeyStore
  store: AppStore
  fleet: LocalFleet
  /** Tells whether the cluster is a trial of `recover`; undefined until that is known. */
  isTrial(): boolean | undefined
  hasProxy(machineId: string): boolean
}

export interface Context extends Dependencies {
  place: DnsPlace
  minuteMs: number
  /** The watched copy of the keys. */
  folder: KeyFolder<Stored[keyof Stored] | Challenge>
  /** Returns undefined while no token is set. */
  stored(): Stored | undefined
  /** Returns undefined while the apps are not known. */
  wanted(settings: Pick<Settings, 'names'>): Set<string> | undefined
  log(line: string): void
}
