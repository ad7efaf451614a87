// What appd asks of the program `orlop-backup`, which has the capabilities that appd lacks.

import type { KeyStoreOptions } from '#lib/etcd/host/open.ts'
import type { Access } from '../restic/host/repository.ts'

export const ORDER_FILE = 'order.json'
export const RESULT_FILE = 'result.json'
/** It holds a number from 0 to 1. */
export const PROGRESS_FILE = 'progress'

export interface PointOrder {
  app: string
  access: Access
  tags: string
  /** Without it, all files are read. */
  parent?: string | undefined
  /** The content of the backup's manifest. */
  manifest: string
  /** By its place in the backup, the path of each datum. */
  data: Record<string, string>
  /** The folder with the saved images. */
  images?: string | undefined
  /** The services whose containers may write. Empty if they are known to have ended. */
  writers: string[]
  pauseMs: number
  /** A folder on STATE for what is read during a pause. Without it, the app waits for the upload too. */
  stage?: string
}

export interface Failed {
  error: string
  /** restic's. */
  status?: number
  /** Why no snapshot has served the app; absent if one has, or the try has ended before that was known. */
  pauses?: string
  /** The app was frozen for this try. */
  wasFrozen?: boolean
}

export interface Made {
  id: string
  at: number
  bytes: number
  /** By its place in the backup, the room that each datum takes on the disk. */
  sizes?: Record<string, number>
  /** Why the app was paused; absent if it was not. */
  pauses?: string
}

export interface UnpackOrder {
  kind: 'unpack'
  access: Access
  id: string
  /** Each `place` of the backup becomes an entry of its own name in the folder `into`. */
  parts: { place: string; into: string }[]
  /** The ID of the backup that is unpacked there already. */
  over?: string | undefined
  isVerified?: boolean
  /** Damaged files do not fail the order, and are named in its result. `rename` also takes their names from their remains. */
  onDamage?: 'report' | 'rename'
}

export interface KeysOrder {
  kind: 'keys'
  etcd: KeyStoreOptions
  folder: string
}

/** `Order` is one request to the worker: to make backups, to unpack one, or to read etcd's keys. */
export type Order = { kind: 'points'; dockerSocket: string; points: PointOrder[] } | UnpackOrder | KeysOrder

export interface Results {
  /** In the order of the backups. */
  points: ((Made | Failed) & { tookMs: number })[]
  /** `lost` has paths in the backup. */
  unpack: { lost?: string[] }
  /** Notes on what could not be read. */
  keys: string[]
}
