import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import {
  lease,
  message,
  named,
  put,
  revision,
  sample,
  tombstone,
} from '../../../test/lib/etcd/bolt/entries.ts'
import { type Buckets, boltFileOf, mutated, sourceOf } from '../../../test/lib/etcd/bolt/writer.ts'
import { Rig } from '../../../test/lib/etcd/mvcc/rig.ts'
import { Random } from '../../../test/lib/random.ts'
import { ContentsReader } from '../member/contents.ts'
import { decodeExportHead, EXPORT_HEAD_BYTES } from '../member/v3/export.ts'
import type { RangeRequest } from '../mvcc/types.ts'
import { decodeUsers } from '../users/codec.ts'
import { convert } from './convert.ts'
import { BoltFile } from './file.ts'
import { statusOf } from './status.ts'

/** `BOLT_ROUNDS=50000` extends the fuzzing. */
const ROUNDS = Number(process.env.BOLT_ROUNDS ?? 600)
const ALL: RangeRequest = {
  type: 'range',
  key: '\0',
  rangeEnd: '\0',
  limit: 0,
  revision: 0,
  sortOrder: 'none',
  sortTarget: 'key',
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
}

const conversionOf = (database: Buffer) => convert(new BoltFile(sourceOf(database)))

function load({ bytes, notes }: ReturnType<typeof convert>) {
  const stream = Buffer.concat([...bytes])
  const head = decodeExportHead(stream)
  const storeAt = EXPORT_HEAD_BYTES + head.contentsBytes
  const reader = new ContentsReader()
  reader.push(stream.subarray(EXPORT_HEAD_BYTES, storeAt))
  const rig = new Rig().open()
  rig.install(rig.receive(stream.subarray(storeAt, storeAt + head.storeBytes), 4096))
  rig.settle()
  const lines = (revision = 0) =>
    rig
      .range({ ...ALL, revision })
      .kvs.filter(({ key }) => !key.startsWith('filler/'))
      .map(
        kv =>
          `${kv.key} ${kv.createRevision} ${kv.modRevision} v${kv.version} lease ${kv.lease}: ${kv.value.length}`,
      )
  return { rig, store: rig.store, lines, notes, users: decodeUsers(reader.finish().v3!.users) }
}

const loadBuckets = (buckets: Buckets) => load(conversionOf(boltFileOf({ key: [], meta: [], ...buckets })))

t.test('history, leases, and a compaction that was not finished', async t => {
  const { rig, store, lines, notes } = loadBuckets(sample())
  t.strictSame([store.revision, store.compactRevision, notes], [9, 5, []])
  t.strictSame(lines(), ['a 2 6 v4 lease 0: 3', 'large 7 7 v1 lease 7: 2500', 'negative 8 8 v1 lease -2: 0'])
  t.strictSame(lines(5), ['a 2 4 v3 lease 0: 4'])
  t.equal(
    rig.result(done => store.range({ ...ALL, revision: 4 }, done)),
    ERRORS.compacted,
  )
  t.strictSame(
    Array.from(store.leases(), ({ id, ttlSeconds, remainingSeconds }) => [
      id,
      ttlSeconds,
      remainingSeconds,
      store.keysOf(id),
    ]),
    [
      [7n, 600, 45, ['large']],
      [-2n, 30, 0, ['negative']],
    ],
  )
  const finished = sample()
  finished.key = finished.key!.filter((_, at) => at !== 0 && at !== 2)
  t.strictSame(rig.hash(), loadBuckets(finished).rig.hash(), 'the store finishes it')
})

t.test('the revision needs no record', async t => {
  t.equal(loadBuckets({}).store.revision, 1)
  const key = [put(2, 'a', '')]
  for (const name of ['finishedCompactRev', 'scheduledCompactRev'])
    t.equal(loadBuckets({ key, meta: [[Buffer.from(name), revision(9)]] }).store.revision, 9)
  const bumped = loadBuckets({ key: [...key, [revision(2 ** 40), Buffer.alloc(0)]] })
  t.strictSame([bumped.store.revision, bumped.lines()], [2 ** 40, ['a 2 2 v1 lease 0: 0']])
})

t.test('a key whose lease is gone', async t => {
  const { lines, notes } = loadBuckets({
    key: [
      put(2, 'orphan', '', { lease: 5n }),
      put(3, 'revoked', '', { lease: 5n }),
      put(4, 'orphan', '', { create: 2, version: 2, lease: 5n }),
      tombstone(5, 'revoked'),
    ],
  })
  t.strictSame(lines(), ['orphan 2 4 v2 lease 0: 0'])
  t.strictSame(lines(3), ['orphan 2 2 v1 lease 5: 0', 'revoked 3 3 v1 lease 5: 0'])
  t.match(notes.join(), /^the lease of the key "orphan" is gone/)
})

t.test('users and roles', async t => {
  const { isEnabled, revision, users, roles } = loadBuckets(sample()).users
  t.strictSame([isEnabled, revision], [true, 12])
  t.strictSame(
    Array.from(users, ([name, { hash, roles }]) => [name, hash.slice(0, 9), ...roles]),
    [
      ['certified', '', 'reader', 'root'],
      ['locked', '*'],
      ['root', '$2a$04$hh', 'root'],
    ],
  )
  t.strictSame(
    [...roles.get('reader')!.values()],
    [
      { access: 'read', key: 'a', rangeEnd: 'b' },
      { access: 'readwrite', key: 'k', rangeEnd: '' },
    ],
  )
})

t.test('all that is left out gets a note', async t => {
  const none = Buffer.alloc(0)
  const alarm = [message({ 1: 5, 2: 1 }), message({ 1: 6, 2: 1 }), message({ 1: 6, 2: 2 })]
  const database = boltFileOf({ ...sample(), alarm: alarm.map(key => [key, none]), later: [named('x')] })
  const { store, notes } = load(conversionOf(database.fill(0, 1024, 2048)))
  t.strictSame(store.alarms, [])
  t.strictSame(
    notes.map(note => note.split(/[;,]/)[0]),
    [
      'the alarm NOSPACE is not restored',
      'the alarm CORRUPT is not restored',
      'the unknown bucket "later" is not restored',
      'one of the two meta pages is damaged',
    ],
  )
})

t.test('entries that cannot be right', async t => {
  const cases: [Buckets, RegExp][] = [
    [{ key: [[revision(3), put(2, 'a', '')[1]]] }, /record of revision 3 is damaged/],
    [{ key: [put(2, 'a', '', { version: 0 })] }, /record of revision 2 is damaged/],
    [{ key: [put(2, 'a', '', { create: 3 })] }, /record of revision 2 is damaged/],
    [{ key: [tombstone(2, '')] }, /record of revision 2 is damaged/],
    [{ key: [put(2 ** 60, 'a', '')] }, /its revision 1152921504606846976 is above/],
    [{ key: [named('a')] }, /one of its revisions is damaged/],
    [{ lease: [lease(1n, -1)] }, /one of its leases is damaged/],
    [{ authUsers: [named(Buffer.of(0xff))] }, /not UTF-8/],
    [{ authRoles: [named('r', { 2: message({ 1: 3, 2: 'k' }) })] }, /one of its permissions is damaged/],
  ]
  for (const [buckets, reason] of cases) t.throws(() => loadBuckets(buckets), reason)
  t.throws(() => conversionOf(boltFileOf({ other: [] })), /not that of etcd/)
})

t.test('a file that changes between the passes is refused', async t => {
  const database = boltFileOf(sample())
  const conversion = conversionOf(database)
  database.write('lost', database.indexOf('kept'))
  t.throws(() => load(conversion), /other records/)
})

t.test('fuzz: a damaged file is refused in one line, or gives a store that works', async t => {
  const sound = boltFileOf(sample())
  let refused = 0
  for (let seed = 1; seed <= ROUNDS; seed++) {
    const database = mutated(sound, 1024, new Random(seed))
    let conversion: ReturnType<typeof convert> | undefined
    try {
      conversion = conversionOf(database)
      statusOf(new BoltFile(sourceOf(database)))
      const { rig, store, lines } = load(conversion)
      lines()
      for (const { id } of [...store.leases()]) rig.apply({ type: 'revoke', id })
      rig.apply({ type: 'compact', revision: store.revision })
      rig.settle()
      rig.snapshot()
      if (rig.failures.length > 0) throw new Error(rig.failures[0]!.message)
    } catch (error) {
      if (conversion !== undefined || !(error instanceof UserError) || error.message.includes('\n'))
        throw new Error(`seed ${seed}`, { cause: error })
      refused += 1
    }
  }
  t.ok(refused > ROUNDS / 2 && refused < ROUNDS * 0.95, `${refused} of ${ROUNDS} are refused`)
})
