import type { Machine } from '#lib/apps/backup/records.ts'
import type { Home } from '#lib/apps/head.ts'
import type { Usage } from '#lib/apps/machines.ts'
import type { KeyStoreOptions } from '#lib/etcd/host/open.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { AppData } from '../../data/host/data.ts'
import type { Docker } from '../../docker/host/docker.ts'
import type { Users } from '../../docker/host/users.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import type { AppStore } from '../../store/store.ts'
import type { BackupRecords } from './records.ts'

/** `BackupTools` holds all that differs between a machine and a test. */
export interface BackupTools {
  /** A file that only the extension brings. */
  marker: string
  /** Goes before restic and its server. */
  prefix: readonly string[]
  /** Runs `orlop-backup` in the folder of this name, after it has ended an earlier run there. */
  work(name: string, signal: AbortSignal): Promise<void>
  usageOf(path: string): Promise<Usage>
}

/** `Neighbours` is what backups need of the rest of appd. */
export interface Neighbours {
  /** Goes before each path; `''` on a machine. */
  root: string
  machine: Home
  /** Tests have shorter minutes. */
  minuteMs: number
  tools: BackupTools
  keys: KeyStore
  etcd: KeyStoreOptions
  /** Returns the folder of fleet's keys. */
  fleetPrefix(): Promise<string>
  store: AppStore
  fleet: LocalFleet
  docker: Docker
  data: AppData
  users: Users
  images: {
    /** Gets an image from its registry, or from another machine. */
    fetch(reference: string): Promise<void>
    save(reference: string, descriptor: number): Promise<void>
    load(reference: string, bytes: AsyncIterable<Uint8Array>): Promise<void>
    /** Gives a second machine a sent image. */
    secure(reference: string): Promise<void>
  }
  addressOf(ip: Machine['ip']): { host: string; port: number }
  log(line: string): void
  signal: AbortSignal
}

export interface Context extends Neighbours {
  records: BackupRecords
}

export type Progress = (line: string) => void
