import { jsonIn } from '#lib/object.ts'
import type { Configuration, MemberId } from '../raft/types.ts'
import type { Node } from '../store/node.ts'
import type { Operation } from '../store/operation.ts'
import type { Store } from '../store/store.ts'
import { compareIds } from './identity.ts'
import type { ClusterMember } from './service.ts'

/** The records of the cluster, by their paths in the store (docs/protocols/etcd.md, "Store"). */
const MEMBERS = '/0/members'
const REMOVED = '/0/removed_members'
const VERSION = '/0/version'
const LEAVING = 'leaving'
export const CLOCK_PATH = '/0/clock'

/** `ClockRecord` says how far the wall clock is ahead of the store's time, according to the leader of `term`. */
export interface ClockRecord {
  readonly aheadMs: number
  readonly term: number
}

const NO_STEP: ClockRecord = { aheadMs: 0, term: 0 }

const NOBODY: readonly string[] = []

/** `Roster` lists the cluster's members according to the records in the store. */
export class Roster {
  members: readonly ClusterMember[] = []
  removed: ReadonlySet<MemberId> = new Set()
  /** Members that no longer vote and are to be removed (`ChangeKind` in `raft/membership.ts`). */
  leaving: ReadonlySet<MemberId> = new Set()
  version: string | undefined
  clock = NO_STEP

  /** Reads the records again; they are few and change rarely. */
  read(store: Store, configuration: Configuration): void {
    const { tree } = store.state
    const removed = new Set(tree.find(REMOVED)?.children?.keys())
    const leaving = new Set<MemberId>()
    const members: ClusterMember[] = []
    for (const [id, node] of tree.find(MEMBERS)?.children ?? []) {
      const member = memberOf(id, node, configuration)
      if (member === undefined || removed.has(id)) continue
      members.push(member)
      if (node.children?.has(LEAVING) === true) leaving.add(id)
    }
    this.members = members.sort((a, b) => compareIds(a.id, b.id))
    this.removed = removed
    this.leaving = leaving
    this.version = tree.find(VERSION)?.value
    this.clock = parseClockRecord(tree.find(CLOCK_PATH)?.value)
  }

  find(id: MemberId): ClusterMember | undefined {
    return this.members.find(member => member.id === id)
  }

  /**
   * `peersOf` returns a member's peers and their URLs.
   *
   * @param told further known peers; removed ones are left out, and URLs in the records take precedence
   */
  peersOf(id: MemberId, told: ReadonlyMap<MemberId, readonly string[]>): Map<MemberId, readonly string[]> {
    const peers = new Map(told)
    for (const removed of this.removed) peers.delete(removed)
    for (const member of this.members) peers.set(member.id, member.peerUrls)
    peers.delete(id)
    return peers
  }
}

/** `isRecord` tells whether a path belongs to the cluster's records. */
export function isRecord(path: string): boolean {
  return path.charCodeAt(1) === 0x30 && path.charCodeAt(2) === 0x2f
}

/** `peersRecord` writes a member's peer URLs. Unless `isNew` is set, the member must exist. */
export function peersRecord(id: MemberId, peerUrls: readonly string[], isNew: boolean): Operation {
  const path = `${MEMBERS}/${id}/raftAttributes`
  const value = JSON.stringify({ peerURLs: peerUrls })
  if (isNew) return { type: 'set', path, dir: false, value, expiresAtMs: 0, refresh: false }
  return { type: 'update', path, value, expiresAtMs: 0, refresh: false }
}

/** `selfRecord` writes the name and client URLs that a member publishes. */
export function selfRecord(id: MemberId, name: string, clientUrls: readonly string[]): Operation {
  const value = JSON.stringify({ name, clientURLs: clientUrls })
  return set(`${MEMBERS}/${id}/attributes`, value)
}

/** `versionRecord` writes the version that the cluster agreed on. */
export function versionRecord(version: string): Operation {
  return set(VERSION, version)
}

/** `clockRecord` writes the record of the clock. Older versions keep it like any other key. */
export function clockRecord({ aheadMs, term }: ClockRecord): Operation {
  return set(CLOCK_PATH, JSON.stringify({ aheadMs, term }))
}

/** `parseClockRecord` takes a missing or invalid record for a clock that has never stepped. */
export function parseClockRecord(text: string | undefined): ClockRecord {
  const { aheadMs, term } = objectOf(text) ?? {}
  return typeof aheadMs === 'number' && typeof term === 'number' ? { aheadMs, term } : NO_STEP
}

/** Marks a member that does not vote any more and is to be removed, so that every leader sees to it. */
export function leavingRecord(id: MemberId): Operation {
  return set(`${MEMBERS}/${id}/${LEAVING}`, 'true')
}

/** `stayingRecord` removes that mark. The operation fails if there is none. */
export function stayingRecord(id: MemberId): Operation {
  return { type: 'delete', path: `${MEMBERS}/${id}/${LEAVING}`, dir: false, recursive: false }
}

/** `forgottenMembers` removes all member records, because a backup belongs to none of those members. */
export function forgottenMembers(): Operation {
  return { type: 'delete', path: MEMBERS, dir: true, recursive: true }
}

/** `forgottenRemovals` frees the ids of removed members, for a cluster that is founded again. */
export function forgottenRemovals(): Operation {
  return { type: 'delete', path: REMOVED, dir: true, recursive: true }
}

/** `removalRecords` deletes a member's records and marks its id, so that it is never reused. */
export function removalRecords(id: MemberId): Operation[] {
  return [
    { type: 'delete', path: `${MEMBERS}/${id}`, dir: true, recursive: true },
    set(`${REMOVED}/${id}`, 'removed'),
  ]
}

function set(path: string, value: string): Operation {
  return { type: 'set', path, dir: false, value, expiresAtMs: 0, refresh: false }
}

/** `memberOf` returns undefined if the record with the peer URLs is missing or invalid. */
function memberOf(id: MemberId, node: Node, { learners }: Configuration): ClusterMember | undefined {
  const peers = objectOf(node.children?.get('raftAttributes')?.value)
  if (peers === undefined) return undefined
  const self = objectOf(node.children?.get('attributes')?.value)
  return {
    id,
    name: typeof self?.name === 'string' ? self.name : '',
    peerUrls: textsOf(peers.peerURLs),
    clientUrls: textsOf(self?.clientURLs),
    isLearner: learners.includes(id),
  }
}

interface RecordObject {
  name?: unknown
  peerURLs?: unknown
  clientURLs?: unknown
  aheadMs?: unknown
  term?: unknown
}

/** `objectOf` returns undefined for anything but a JSON object, because the store accepts any text. */
function objectOf(text: string | undefined): RecordObject | undefined {
  const value = text === undefined ? undefined : jsonIn(text)
  return typeof value === 'object' && value !== null ? value : undefined
}

function textsOf(value: unknown): readonly string[] {
  if (!Array.isArray(value)) return NOBODY
  return value.filter(text => typeof text === 'string')
}
