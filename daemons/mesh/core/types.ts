// What the mesh knows: settings, the roster, and the view from which the kernel's plan and the names are computed.
// Addresses are IPv4 in dotted form, networks are `ADDRESS/LENGTH` without host bits, and keys are WireGuard's base64.

/** The door listens here on TCP, and WireGuard on UDP. */
export const DOOR_PORT = 2382
export const POLL_PORT = 2383

/** `Settings` is mesh.json, checked, with its defaults filled in. */
export interface Settings {
  readonly secret: string
  /** Empty if the host has to take the source of the default route. */
  readonly addresses: readonly string[]
  /** Each is `HOST:PORT`. */
  readonly join: readonly string[]
  readonly endpoint: string | null
  readonly guard: 'now' | 'later'
  /** Networks; a single address has `/32`. */
  readonly allow: readonly string[]
  /** All guarded ports, the built-in ones too, in ascending order. */
  readonly ports: readonly number[]
  /** All ports that bypass the tunnel, likewise. */
  readonly plain: readonly number[]
  readonly mtu: number | null
  readonly range: string
}

/** `Member` is the record of a machine or a guest. Fields of later releases stay in the object. */
export interface Member {
  readonly key: string
  /** Its owner raises it with each change. */
  readonly serial: number
  /** One or two. The first is the member's address. */
  readonly addresses: readonly string[]
  readonly name: string
  /** The machine ID; empty for a guest. */
  readonly machine: string
  /** `HOST:PORT` that a router forwards to the door. */
  readonly endpoint: string | null
  readonly block: string | null
  readonly guest: boolean
}

/** `Mark` is an entry of a list that only grows. The serial says which are the oldest when the list is full. */
export interface Mark {
  readonly id: string
  readonly serial: number
}

/** `Roster` is what all members agree on in the end. Its lists are sorted, so equal rosters have equal text. */
export interface Roster {
  readonly format: 1
  readonly epoch: number
  /** Random; it decides between two epochs of one number. */
  readonly tag: string
  readonly secret: string
  readonly closed: boolean
  readonly allowed: { readonly serial: number; readonly list: readonly string[] }
  readonly members: readonly Member[]
  /** Keys that never come back, each with the address that it had. */
  readonly removed: readonly (Mark & { readonly address: string })[]
  /** Those removed keys that must not know the secret either. */
  readonly banned: readonly Mark[]
  /** The SHA-256 of each secret that was given up. */
  readonly retired: readonly Mark[]
}

/** `Saved` is state.json. */
export interface Saved {
  /** The public key of the machine that saved it. */
  readonly key: string
  readonly roster: Roster
  /** `ADDRESS:PORT` of the last knock that succeeded, by key. */
  readonly endpoints: Readonly<Record<string, string>>
}

/**
 * `Report` holds the fields of a poll's answer besides `rev` and `roster`: `networks`, `instances` and `units`. The core
 * carries it unread, so whoever reads a peer's must check it. The object stays the same until its content changes.
 */
export type Report = Readonly<Record<string, unknown>>

/** `doubted` counts as up. */
export type PeerState = 'new' | 'up' | 'doubted' | 'down'

/** `MemberView` is a record after conflicts with other records are settled. */
export interface MemberView {
  readonly key: string
  readonly name: string
  readonly machine: string
  /** The first address. */
  readonly address: string
  /** The first address, and the second unless another record names it too. */
  readonly addresses: readonly string[]
  /** Null also if it overlaps a member's address, or the block of a machine with a lower address. */
  readonly block: string | null
  /** The block that the record names. */
  readonly claimed: string | null
  /** Empty until the machine has answered. It stays while the machine is down. */
  readonly report: Report
}

export interface PeerView extends MemberView {
  readonly state: PeerState | 'guest'
  /** `ADDRESS:PORT` for WireGuard. Null for a guest, and for a machine that has to call first. */
  readonly endpoint: string | null
  /** Whether its addresses go into the tunnel. Only an open machine has peers for which this is false. */
  readonly routed: boolean
}

/** `Guard` is what the firewall needs besides the ports of the settings. */
export interface Guard {
  readonly closed: boolean
  /** The networks of the settings and of the roster. */
  readonly allowed: readonly string[]
  /** The addresses of all other machines and guests. */
  readonly members: readonly string[]
  /** This machine's addresses in the roster. */
  readonly own?: readonly string[]
}

/** `View` is a snapshot that never changes, and has no secret. */
export interface View extends Guard {
  readonly self: MemberView
  /** In the order of their addresses. */
  readonly peers: readonly PeerView[]
}

/** `isUp` says whether a peer counts as up. */
export function isUp(state: PeerState | 'guest'): boolean {
  return state === 'up' || state === 'doubted'
}
