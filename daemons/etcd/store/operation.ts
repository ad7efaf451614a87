/**
 * An `Operation` is a change of the store in the form that every member applies (docs/protocols/etcd.md, "Operations").
 * Nothing in it depends on who applies it or when: times are absolute and come from the member that proposed it.
 *
 * Paths are clean and have their prefix. `expiresAtMs` is in milliseconds since 1970, `PERMANENT` (0) for never.
 * `prevIndex` 0 and `prevValue` '' are not tested.
 */
export type Operation =
  | SetOperation
  | CreateOperation
  | UpdateOperation
  | SwapOperation
  | DeleteOperation
  | CompareDeleteOperation
  | SyncOperation

/** `SetOperation` creates or replaces a file, or creates a directory. */
export interface SetOperation {
  type: 'set'
  path: string
  dir: boolean
  value: string
  expiresAtMs: number
  /** Keeps the value, tells no watcher. */
  refresh: boolean
}

/** Creates a node that must not exist yet; `unique` makes a child of `path` that is named by the index. */
export interface CreateOperation {
  type: 'create'
  path: string
  dir: boolean
  value: string
  expiresAtMs: number
  unique: boolean
}

export interface UpdateOperation {
  type: 'update'
  path: string
  value: string
  expiresAtMs: number
  refresh: boolean
}

/** Changes a file that is still as expected. */
export interface SwapOperation {
  type: 'compareAndSwap'
  path: string
  value: string
  expiresAtMs: number
  refresh: boolean
  prevValue: string
  prevIndex: number
}

/** Removes a file, or a directory where `dir` or `recursive` allows it. */
export interface DeleteOperation {
  type: 'delete'
  path: string
  dir: boolean
  recursive: boolean
}

/** Removes a file that is still as expected. */
export interface CompareDeleteOperation {
  type: 'compareAndDelete'
  path: string
  prevValue: string
  prevIndex: number
}

/** Expires all that is due at the leader's time. */
export interface SyncOperation {
  type: 'sync'
  nowMs: number
}
