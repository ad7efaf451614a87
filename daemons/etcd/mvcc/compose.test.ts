import t from 'tap'
import { Rig, TINY } from '../../../test/lib/etcd/mvcc/rig.ts'
import { composeExport, planSegments } from './compose.ts'
import { SEGMENT_RECORDS_MAX } from './files/segment.ts'
import { limitsOf } from './limits.ts'
import type { KeyValue } from './types.ts'

const recordOf = (at: number, valueBytes: number): KeyValue => ({
  key: `k${at}`,
  createRevision: at + 2,
  modRevision: at + 2,
  version: 1,
  value: Buffer.alloc(valueBytes, at),
  lease: 0n,
})

t.test('a composed export gives the store that the puts would have made', async t => {
  const records = Array.from({ length: 60 }, (_, at) => recordOf(at, at * 20))
  const applied = new Rig().open()
  for (const { key, value } of records)
    applied.apply({
      type: 'put',
      key,
      value,
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    })
  const segments = planSegments(records, limitsOf(TINY))
  const { totalBytes, pieces } = composeExport(
    { revision: 61, compactRevision: -1, leases: [], segments },
    records,
  )
  const bytes = Buffer.concat([...pieces])
  t.equal(bytes.length, totalBytes)
  const composed = new Rig().open()
  composed.install(composed.receive(bytes))
  t.strictSame(composed.hash(), applied.hash())
  t.ok(segments.length > 10)
  t.equal(composed.store.sizeBytes, applied.store.sizeBytes, 'in as many segments')
})

t.test('a segment has a bounded number of records', async t => {
  const records = new Array<KeyValue>(SEGMENT_RECORDS_MAX + 1).fill(recordOf(0, 0))
  t.equal(planSegments(records).length, 2)
})
