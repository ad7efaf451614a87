// The original's keys, compaction and leases: docs/protocols/etcd-original-snapshot.md, "Buckets".
import { UserError } from '#lib/errors.ts'
import { TTL_SECONDS_MAX } from '../mvcc/applier.ts'
import { NO_VALUE } from '../mvcc/records.ts'
import type { Key, KeyValue, Lease, LeaseId } from '../mvcc/types.ts'
import type { BoltFile, Entry } from './file.ts'
import { Message } from './message.ts'

/** A revision is stored as main u64, `_`, sub u64. A delete has a `t` after that. */
const REVISION_BYTES = 17
const SEPARATOR = { at: 8, byte: 0x5f }
const TOMBSTONE = 0x74
/** Our revisions are doubles. This leaves as many again for the cluster's future. */
const REVISION_MAX = 2 ** 52
const KEY_VALUE = { key: 1, create: 2, mod: 3, version: 4, value: 5, lease: 6 }
const LEASE = { id: 1, ttl: 2, remaining: 3 }
const COMPACTIONS = ['scheduledCompactRev', 'finishedCompactRev']

/** `History` reads the records of a file as often as it is asked, and keeps none. */
export class History {
  /** A compaction counts from the moment it is scheduled; -1 without one. */
  readonly compactRevision: number
  readonly leases = new Map<LeaseId, Lease>()
  readonly #file: BoltFile
  #newestRevision = 1
  /** The keys whose newest record so far names a lease that is gone, with that record's position. */
  readonly #orphans = new Map<Key, number>()

  /** @throws UserError with the reason alone, as the methods do */
  constructor(file: BoltFile) {
    this.#file = file
    let compactRevision = -1
    for (const { key, value } of file.entries('meta'))
      if (COMPACTIONS.includes(key.toString('latin1')))
        compactRevision = Math.max(compactRevision, revisionOf(value))
    this.compactRevision = compactRevision
    for (const entry of file.entries('lease')) {
      const lease = leaseOf(entry)
      this.leases.set(lease.id, lease)
    }
  }

  /** The store's revision, after `survey`. A compaction may have removed the record that had it. */
  get revision(): number {
    return Math.max(this.#newestRevision, this.compactRevision)
  }

  /** The keys whose lease is gone, after `survey`. */
  get orphans(): Key[] {
    return [...this.#orphans.keys()]
  }

  /** `survey` is the first pass. It yields the records as they are stored. */
  *survey(): Generator<KeyValue> {
    let position = 0
    for (const kv of this.#stored()) {
      if (kv.lease !== 0n && !this.leases.has(kv.lease)) this.#orphans.set(kv.key, position)
      else if (this.#orphans.size > 0) this.#orphans.delete(kv.key)
      position += 1
      yield kv
    }
  }

  /**
   * `records` takes the lease from the `orphans`. If its id were granted again, a member would attach them only at its
   * next start, and a revocation would then delete different keys on different members.
   */
  *records(): Generator<KeyValue> {
    let position = 0
    for (const kv of this.#stored()) {
      if (kv.lease !== 0n && this.#orphans.get(kv.key) === position) kv.lease = 0n
      position += 1
      yield kv
    }
  }

  *#stored(): Generator<KeyValue> {
    for (const entry of this.#file.entries('key')) {
      const revision = revisionOf(entry.key)
      this.#newestRevision = Math.max(this.#newestRevision, revision)
      // The original's `restore --bump-revision` stores an empty value, only to hold the revision.
      if (entry.value.length > 0 || entry.key.length > REVISION_BYTES) yield recordOf(entry, revision)
    }
  }
}

/** `revisionOf` returns the main part of a stored revision. */
export function revisionOf(bytes: Buffer): number {
  const length = REVISION_BYTES + Number(bytes[REVISION_BYTES] === TOMBSTONE)
  if (bytes.length !== length || bytes[SEPARATOR.at] !== SEPARATOR.byte)
    throw new UserError('one of its revisions is damaged')
  const revision = bytes.readUInt32BE(0) * 2 ** 32 + bytes.readUInt32BE(4)
  if (revision > REVISION_MAX)
    throw new UserError(`its revision ${bytes.readBigUInt64BE(0)} is above ${REVISION_MAX}`)
  return revision
}

function recordOf(entry: Entry, modRevision: number): KeyValue {
  const message = new Message(entry.value, `its record of revision ${modRevision}`)
  const key = message.bytes(KEY_VALUE.key).toString('latin1')
  if (key === '' || modRevision < 1) message.fail()
  if (entry.key.length > REVISION_BYTES)
    return { key, createRevision: 0, modRevision, version: 0, value: NO_VALUE, lease: 0n }
  const createRevision = Number(message.integer(KEY_VALUE.create))
  const version = Number(message.integer(KEY_VALUE.version))
  if (Number(message.integer(KEY_VALUE.mod)) !== modRevision) message.fail()
  if (createRevision < 1 || createRevision > modRevision || version < 1 || version > REVISION_MAX)
    message.fail()
  const [value, lease] = [message.bytes(KEY_VALUE.value), message.integer(KEY_VALUE.lease)]
  return { key, createRevision, modRevision, version, value, lease }
}

function leaseOf({ key, value }: Entry): Lease {
  const message = new Message(value, 'one of its leases')
  const id = message.integer(LEASE.id)
  const ttlSeconds = Number(message.integer(LEASE.ttl))
  const remainingSeconds = Number(message.integer(LEASE.remaining))
  if (id === 0n || key.length !== 8 || key.readBigInt64BE(0) !== id) message.fail()
  if (ttlSeconds < 1 || ttlSeconds > TTL_SECONDS_MAX) message.fail()
  if (remainingSeconds < 0 || remainingSeconds > TTL_SECONDS_MAX) message.fail()
  return { id, ttlSeconds, remainingSeconds }
}
