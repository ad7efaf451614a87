import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { covers } from '../../../test/lib/etcd/mvcc/naive.ts'
import { ALL, del, put, range, txn } from '../../../test/lib/etcd/mvcc/requests.ts'
import { Traffic } from '../../../test/lib/etcd/mvcc/traffic.ts'
import { Random } from '../../../test/lib/random.ts'
import { decodeStoreChange, encodeStoreChange } from './codec.ts'
import { costOf, hasPut, isReadOnly, isSerializable, validate } from './requests.ts'
import type { Compare, KvRequest } from './types.ts'

const compare = (key: string): Compare => ({ key, rangeEnd: '', result: 'equal', target: 'mod', operand: 0 })
const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at))

t.test('requests that are wrong in any state', async t => {
  for (const request of [put(''), del(''), range(''), txn([], [txn([put('')])]), txn([], [], [compare('')])])
    t.equal(validate(request, 128), ERRORS.emptyKey)
  t.equal(validate(put('a', 'v', { ignoreValue: true }), 128), ERRORS.valueProvided)
  t.equal(validate(put('a', '', { ignoreLease: true, lease: 1n }), 128), ERRORS.leaseProvided)
  const reads = (count: number) => times(count, () => range('a'))
  t.equal(validate(txn(reads(4), reads(4)), 4), undefined)
  t.equal(validate(txn([], reads(5)), 4), ERRORS.tooManyOps)
  t.equal(
    validate(
      txn(
        [],
        [],
        times(5, () => compare('a')),
      ),
      4,
    ),
    ERRORS.tooManyOps,
  )
  t.equal(validate(txn([txn(reads(2)), range('a')]), 4), undefined)
  t.equal(validate(txn([txn(reads(3)), range('a')]), 4), ERRORS.tooManyOps, 'an inner one gets what is left')
})

t.test('duplicate keys', async t => {
  t.equal(validate(txn([put('a'), put('a')]), 9), ERRORS.duplicateKey)
  t.equal(validate(txn([txn([put('b')]), txn([], [del('a', ALL)])]), 9), ERRORS.duplicateKey)
  t.equal(validate(txn([txn([put('a')], [put('a')]), put('b')], [del('a'), del('a', ALL)]), 9), undefined)
  /** `runs` lists the operations of every way through a request. */
  const runs = (request: KvRequest): KvRequest[][] =>
    request.type !== 'txn'
      ? [[request]]
      : [request.success, request.failure].flatMap(branch =>
          branch
            .map(runs)
            .reduce((all, next) => all.flatMap(run => next.map(more => [...run, ...more])), [[]]),
        )
  const clash = (a: KvRequest, b: KvRequest): boolean =>
    a !== b &&
    a.type === 'put' &&
    (b.type === 'put' ? a.key === b.key : b.type === 'delete' && covers(b, a.key))
  const traffic = new Traffic(new Random(1), { revision: 9, compactRevision: 1 })
  const requests = times(1500, () => traffic.txn(2))
  const expected = requests.map(request =>
    runs(request).some(run => run.some(a => run.some(b => clash(a, b)))),
  )
  t.strictSame(
    requests.map(request => validate(request, 128) === ERRORS.duplicateKey),
    expected,
  )
  t.ok(expected.filter(Boolean).length > 100)
})

t.test('a request of 54,000 writes is checked without comparing pairs', async t => {
  const leaf = (name: string) =>
    txn(times(60, at => (at % 2 === 0 ? put(`${name}/${at}`) : del(`${name}/${at}`))))
  const request = txn(times(30, a => txn(times(30, b => leaf(`${a}/${b}`)))))
  t.equal(validate(request, 128), undefined)
  request.success.push(del('17/3/4'))
  t.equal(validate(request, 128), ERRORS.duplicateKey)
})

t.test('cost and kind', async t => {
  t.equal(costOf(put('key', 'value')), 264)
  t.equal(costOf(txn([put('a')], [del('a'), txn([put('b'), put('c')])])), 514)
  t.strictSame([costOf({ type: 'grant', id: 1n, ttlSeconds: 5 }), costOf(del('a'))], [64, 0])
  const stale = range('a', { serializable: true })
  const kinds = (request: KvRequest) => [hasPut(request), isReadOnly(request), isSerializable(request)]
  t.strictSame(kinds(txn([stale], [txn([], [put('a')])])), [true, false, false])
  t.strictSame(kinds(txn([stale], [del('a')])), [false, false, false])
  t.strictSame(kinds(txn([stale], [range('a')])), [false, true, false])
  t.strictSame(kinds(txn([stale], [txn([stale])])), [false, true, true])
  t.strictSame(kinds(txn([], [], [compare('a')])), [false, true, false])
})

t.test('changes in the log', async t => {
  t.equal(
    encodeStoreChange(put('k', 'v', { prevKv: true })).toString('hex'),
    '0101016b0176',
    'the stored form',
  )
  const bytes = encodeStoreChange(
    txn([put('a', 'v', { lease: -1n })], [range('a', { limit: 2 })], [compare('a')]),
  )
  for (let length = 0; length < bytes.length; length++)
    t.throws(() => decodeStoreChange(bytes.subarray(0, length)), {
      message: 'a v3 change in the log is cut off',
    })
  t.throws(() => decodeStoreChange(Buffer.concat([bytes, Buffer.of(0)])), /has 1 bytes too many/)
  t.throws(() => decodeStoreChange(Buffer.of(9)), /has the code 9, which this version does not know/)
  t.throws(() => decodeStoreChange(Buffer.from('0110016b0176', 'hex')), /has the flags 16/)
})
