// The original's database as an export of ours: docs/protocols/etcd-original-snapshot.md.
import { crc32 } from 'node:zlib'
import { UserError } from '#lib/errors.ts'
import { ContentsWriter } from '../member/contents.ts'
import { Sessions } from '../member/sessions.ts'
import { encodeExportHead } from '../member/v3/export.ts'
import { type ComposedExport, composeExport, planSegments } from '../mvcc/compose.ts'
import type { Key } from '../mvcc/types.ts'
import { Store } from '../store/store.ts'
import { encodeUsers } from '../users/codec.ts'
import type { BoltFile } from './file.ts'
import { History } from './history.ts'
import { Message } from './message.ts'
import { readUsers } from './users.ts'

const READ_BUCKETS = ['alarm', 'auth', 'authRoles', 'authUsers', 'key', 'lease', 'meta']
/** These describe the old cluster, as its alarms do. */
const CLUSTER_BUCKETS = ['cluster', 'members', 'members_removed']
const ALARM = { kind: 2 }
const ALARM_NOTES = new Map([
  [1n, "the alarm NOSPACE is not restored; check that --quota-backend-bytes is above the data's size"],
  [2n, 'the alarm CORRUPT is not restored; check that the snapshot is not that of the damaged member'],
])
/** The new cluster's log begins here. */
const FIRST_ENTRY = { term: 1, index: 1 }

export interface Conversion {
  /** The stream that `loadExport` takes. It reads the file again, and can be read once. */
  bytes: Iterable<Uint8Array>
  /** Lines for the operator, about all that is left out or changed. */
  notes: string[]
}

/**
 * `convert` checks all pages and records of a file, so that damage is found before anything is written.
 *
 * @throws UserError with the reason alone
 */
export function convert(file: BoltFile): Conversion {
  if (!file.buckets.includes('key') || !file.buckets.includes('meta'))
    throw new UserError('it is a database of bbolt, but not that of etcd')
  const notes = [...notesOnAlarms(file), ...notesOnOtherBuckets(file)]
  if (file.meta.isAlone)
    notes.push('one of the two meta pages is damaged, so the last changes may be missing')
  const users = encodeUsers(readUsers(file))
  const history = new History(file)
  let segments = planSegments(history.survey())
  const { revision, compactRevision, leases, orphans } = history
  if (orphans.length > 0) {
    notes.push(noteOnOrphans(orphans))
    segments = planSegments(history.records())
  }
  const state = { revision, compactRevision, leases: [...leases.values()], segments }
  return { bytes: exportOf(users, composeExport(state, history.records())), notes }
}

/** The file has no keys of v2. */
function* exportOf(users: Uint8Array, store: ComposedExport): Generator<Uint8Array> {
  const writer = new ContentsWriter(new Sessions(), new Store(), { users, manifest: undefined })
  const contents = Buffer.concat(Iterator.from(writer).toArray())
  const lengths = { contentsBytes: contents.length, storeBytes: store.totalBytes }
  yield encodeExportHead({ ...FIRST_ENTRY, ...lengths, contentsCrc: crc32(contents) })
  yield contents
  yield* store.pieces
}

function notesOnAlarms(file: BoltFile): Set<string> {
  const notes = new Set<string>()
  for (const { key } of file.entries('alarm')) {
    const kind = new Message(key, 'one of its alarms').integer(ALARM.kind)
    notes.add(ALARM_NOTES.get(kind) ?? 'an alarm of an unknown kind is not restored')
  }
  return notes
}

/** The cluster's buckets are walked too, so that no page of theirs can belong to another bucket as well. */
function* notesOnOtherBuckets(file: BoltFile): Generator<string> {
  for (const name of file.buckets.filter(name => !READ_BUCKETS.includes(name))) {
    const count = file.entries(name).reduce(count => count + 1, 0)
    if (count > 0 && !CLUSTER_BUCKETS.includes(name))
      yield `the unknown bucket ${JSON.stringify(name)} is not restored`
  }
}

function noteOnOrphans(keys: readonly Key[]): string {
  const first = JSON.stringify(Buffer.from(keys[0]!, 'latin1').toString())
  const which = keys.length === 1 ? `the key ${first}` : `${keys.length} keys, such as ${first},`
  return `the lease of ${which} is gone; such a key is restored without a lease, and never expires`
}
