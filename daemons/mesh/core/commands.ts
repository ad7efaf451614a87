// The commands of meshctl to the core, and their results. All of it is plain JSON. The core checks the values.

import type { Member } from './types.ts'

export type Command =
  | { readonly kind: 'status' }
  | { readonly kind: 'secret' }
  /** Null asks for a random secret. */
  | { readonly kind: 'new-secret'; readonly secret: string | null; readonly force: boolean }
  /** Each name may be an address too. */
  | {
      readonly kind: 'remove'
      readonly names: readonly string[]
      readonly keepSecret: boolean
      readonly force: boolean
    }
  | { readonly kind: 'allowed' }
  | { readonly kind: 'allow' | 'disallow'; readonly network: string }
  /** `key` is the public half of a new pair. It is not used if the guest exists. */
  | { readonly kind: 'guest'; readonly name: string; readonly address: string | null; readonly key: string }
  | {
      readonly kind: 'close'
      readonly force: boolean
      /** The addresses of etcd's members and of fleet's machines. */
      readonly cluster: readonly string[]
      /** The strangers of this machine and of each other one that answered, by the machine's address. */
      readonly strangers: Readonly<Record<string, readonly string[]>>
    }
  /** Waits until all machines that are up have heard the present revision, and so the last report. */
  | { readonly kind: 'wait'; readonly timeoutMs: number }

/** `Heard` counts machines, this one included. */
export interface Heard {
  readonly by: number
  readonly of: number
  /** The names of the others. */
  readonly missing: readonly string[]
}

export type Result =
  /** One line for the user; the exit status is 1. */
  | { readonly kind: 'failed'; readonly message: string }
  | { readonly kind: 'status'; readonly status: Status }
  | { readonly kind: 'secret'; readonly secret: string }
  | { readonly kind: 'allowed'; readonly settings: readonly string[]; readonly roster: readonly string[] }
  /** For `new-secret` and `remove`. The secret is null if it was kept. */
  | {
      readonly kind: 'changed'
      readonly secret: string | null
      readonly removed: readonly Member[]
      readonly heard: Heard
    }
  | {
      readonly kind: 'guest'
      readonly guest: Member
      /** False if the guest existed: its private key is then unknown. */
      readonly created: boolean
      readonly machines: readonly GuestPeer[]
      readonly heard: Heard
    }
  /** For `allow`, `disallow`, `close` and `wait`. */
  | { readonly kind: 'heard'; readonly heard: Heard }

/** `GuestPeer` is one `[Peer]` of a guest's file. */
export interface GuestPeer {
  readonly key: string
  /** `HOST:PORT`. */
  readonly endpoint: string
  readonly networks: readonly string[]
}

export interface Status {
  readonly closed: boolean
  readonly epoch: number
  /** Members in the order of their addresses, then the seeds that are not members. */
  readonly lines: readonly StatusLine[]
}

export interface StatusLine {
  /** Null for a seed. */
  readonly name: string | null
  /** `HOST:PORT` for a seed. */
  readonly address: string
  readonly block: string | null
  readonly state: 'this machine' | 'up' | 'new' | 'down' | 'guest'
  /** Why it is not up, if that is known: `no answer at HOST:2382`. */
  readonly reason: string | null
}
