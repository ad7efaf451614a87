/** A file or directory of the v2 tree, as a member shows it. */
export interface EtcdNode {
  /** Full path; `''` for the root. */
  key: string
  dir: boolean
  /** `''` for directories and in the node of a delete. */
  value: string
  /** Children; null where the answer names none. */
  nodes: EtcdNode[] | null
  createdIndex: number
  modifiedIndex: number
  /** The RFC 3339 time at which the node expires, or undefined for never. API 3 gives `''` in place of a time. */
  expiration: string | undefined
  /** Seconds left, 0 when the node does not expire or is due. API 3 gives it to the write that sets it, and `withTtl`. */
  ttl: number
}

/** `KeysResponse` holds the result of an operation on keys, or one event of a watch. */
export interface KeysResponse {
  /** `get`, `set`, `create`, `update`, `delete`, `compareAndSwap`, `compareAndDelete` or `expire`. */
  action: string
  node: EtcdNode
  prevNode: EtcdNode | null
  /** The store's index from X-Etcd-Index; 0 if the header is missing. A watch continues at the next index. */
  index: number
}

export interface Member {
  /** 64 bit in lower-case hex. */
  id: string
  /** `''` until it has started once. */
  name: string
  peerURLs: string[]
  /** Empty until it has started once. */
  clientURLs: string[]
}

/** A role of the auth API: patterns it may read and write; null where the answer has none. */
export interface Role {
  role: string
  read: string[] | null
  write: string[] | null
}

export interface User {
  user: string
  roles: string[]
}

/** Conditions and TTL of a write. */
export interface WriteOptions {
  /** TTL in whole seconds; absent or 0 lives for ever. */
  ttlSeconds?: number
  /** Only when the value is this; `''` means no condition. */
  prevValue?: string
  /** Only when the modified index is this; 0 means no condition. */
  prevIndex?: number
  prevExist?: boolean
  dir?: boolean
  /** Keeps the value and notifies no watcher. Requires a TTL. */
  refresh?: boolean
  /**
   * The key expires together with this other key, which has a TTL; code 100, about that key, when it is gone. It takes
   * the place of `ttlSeconds`. Only API 3 offers it.
   */
  livesWith?: string
}

/** One of many writes that go together. */
export interface KeyWrite {
  key: string
  value: string
  options?: WriteOptions
}

export interface ReadOptions {
  recursive?: boolean
  sorted?: boolean
  /** Reads through the leader's log: never stale, but slower. */
  quorum?: boolean
  /** Gives the `ttl` and `expiration` of a file with API 3 too, for one more request. */
  withTtl?: boolean
}

/** Conditions of a delete. */
export interface RemoveOptions {
  prevValue?: string
  prevIndex?: number
  /** Also deletes an empty directory. */
  dir?: boolean
  /** Deletes a directory with all its contents. */
  recursive?: boolean
}
