import assert from 'node:assert'
import type { MessageInitShape } from '@bufbuild/protobuf'
import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import * as kv from '#lib/etcd/v3/generated/kv_pb.js'
import { WatchResponseSchema } from '#lib/etcd/v3/generated/watch_pb.js'
import { Status } from '#lib/grpc/status.ts'
import { seededBelow } from '#lib/seeded.ts'
import { DECODERS, encodeAnswer, encodeResult } from '../../../../test/lib/etcd/api/oracle.ts'
import type { KeyValue, KvResult, WatchAnswer } from '../../mvcc/types.ts'
import { decode, encode, UNREADABLE } from '../method.ts'
import { keyOf, NO_BYTES } from '../requests.ts'
import { decodeDelete, decodePut, decodeRange, decodeTxn, INVALID_COMPARE, NESTING_MAX } from './requests.ts'
import { cutEvents, Responses } from './responses.ts'

const OURS = { range: decodeRange, put: decodePut, delete: decodeDelete, txn: decodeTxn }
const MEMBER = { clusterId: 'fedcba9876543210', id: '1', term: 300 }
const IDS = { clusterId: 0xfedcba9876543210n, memberId: 1n, raftTerm: 300n }

const below = seededBelow(37)
const one = <const T>(...choices: T[]): T => choices[below(choices.length)]!
const some = <T>(make: () => T): T[] => Array.from({ length: below(4) }, make)
const flag = (): boolean => below(2) === 0
const bytes = (): Uint8Array => Uint8Array.from({ length: one(0, 1, 3, 9, 49, 128) }, () => below(256))
/** The numbers lie at the powers of two, where the length of a varint changes. */
const int64 = (): bigint =>
  one(0n, BigInt.asIntN(64, one(1n, -1n) * ((1n << BigInt(below(64))) - one(0n, 1n))))
const count = (): number => 2 ** below(53) - below(2)

const range = () => ({
  ...{
    key: bytes(),
    rangeEnd: bytes(),
    limit: int64(),
    revision: int64(),
    sortOrder: below(3),
    sortTarget: below(5),
  },
  ...{ serializable: flag(), keysOnly: flag(), countOnly: flag(), minModRevision: int64() },
  ...{ maxModRevision: int64(), minCreateRevision: int64(), maxCreateRevision: int64() },
})
const put = () => ({
  key: bytes(),
  value: bytes(),
  lease: int64(),
  prevKv: flag(),
  ignoreValue: flag(),
  ignoreLease: flag(),
})
const remove = () => ({ key: bytes(), rangeEnd: bytes(), prevKv: flag() })

function txn(depth: number): MessageInitShape<typeof kv.TxnRequestSchema> {
  const compare = () => ({
    ...{ key: bytes(), rangeEnd: bytes(), result: below(4), target: below(5) },
    targetUnion: one(
      { case: undefined },
      { case: 'value', value: bytes() },
      { case: one('version', 'createRevision', 'modRevision', 'lease'), value: int64() },
    ),
  })
  const op = () => ({
    request:
      depth > 0 && below(4) === 0
        ? ({ case: 'requestTxn', value: txn(depth - 1) } as const)
        : one(
            { case: 'requestRange', value: range() },
            { case: 'requestPut', value: put() },
            { case: 'requestDeleteRange', value: remove() },
          ),
  })
  return { compare: some(compare), success: some(op), failure: some(op) }
}

function request(): [keyof typeof OURS, Uint8Array] {
  const type = one('range', 'put', 'delete', 'txn')
  if (type === 'range') return [type, encode(kv.RangeRequestSchema, range())]
  if (type === 'put') return [type, encode(kv.PutRequestSchema, put())]
  if (type === 'delete') return [type, encode(kv.DeleteRangeRequestSchema, remove())]
  return [type, encode(kv.TxnRequestSchema, txn(2))]
}

function keyValue(): KeyValue {
  const value = below(50) === 0 ? new Uint8Array(below(40_000)).fill(7) : bytes()
  return {
    key: keyOf(bytes()),
    createRevision: count(),
    modRevision: count(),
    version: one(0, count()),
    value,
    lease: int64(),
  }
}

function result(depth: number): KvResult {
  const revision = count()
  const type = one('range', 'put', 'delete', depth > 0 ? 'txn' : 'put')
  if (type === 'range') return { type, revision, kvs: some(keyValue), more: flag(), count: count() }
  if (type === 'put') return { type, revision, prevKv: one(undefined, keyValue()) }
  if (type === 'delete') return { type, revision, deleted: count(), prevKvs: some(keyValue) }
  return { type, revision, succeeded: flag(), responses: some(() => result(depth - 1)) }
}

function attempt(read: () => unknown): unknown {
  try {
    return read()
  } catch (error) {
    return error
  }
}

t.test('requests read as the generated codec reads them', async t => {
  const seen = new Set<string>()
  for (let round = 0; round < 600; round++) {
    const [type, message] = request()
    assert.deepStrictEqual(OURS[type](message), DECODERS[type](message))
    seen.add(type)
  }
  t.equal(seen.size, 4)
})

t.test('damaged requests are refused with a status, or read as the generated codec reads them', async t => {
  const counts = { refused: 0, read: 0 }
  for (let round = 0; round < 400; round++) {
    const [type, whole] = request()
    for (let copy = 0; copy < 8; copy++) {
      const message = whole.slice(0, below(3) === 0 ? below(whole.length) : undefined)
      for (let flips = below(3); flips > 0; flips--) message[below(message.length)] = below(256)
      const ours = attempt(() => OURS[type](message))
      if (!(ours instanceof Status)) assert.deepStrictEqual(ours, DECODERS[type](message))
      counts[ours instanceof Status ? 'refused' : 'read']++
    }
  }
  t.ok(counts.refused > 500 && counts.read > 500, JSON.stringify(counts))
})

t.test(
  'unknown fields are skipped; unknown enum values, wrong wire types and deep nesting are refused',
  async t => {
    const unknown = [0xa0, 6, 1, 0xa1, 6, ...Array(8).fill(0), 0xa2, 6, 1, 0, 0xa5, 6, 0, 0, 0, 0]
    t.equal(decodePut(Uint8Array.of(...unknown, 10, 1, 97)).key, 'a')
    t.equal(
      attempt(() => decodePut(Uint8Array.of(8, 1))),
      UNREADABLE,
    )
    t.equal(
      attempt(() => decodeRange(Uint8Array.of(40, 3))),
      ERRORS.invalidSort,
    )
    t.equal(
      attempt(() => decodeTxn(Uint8Array.of(10, 2, 8, 4))),
      INVALID_COMPARE,
    )
    t.equal(
      attempt(() => decodeTxn(Uint8Array.of(18, 0))),
      ERRORS.keyNotFound,
    )
    const nested = (depth: number): MessageInitShape<typeof kv.TxnRequestSchema> =>
      depth === 1 ? {} : { success: [{ request: { case: 'requestTxn', value: nested(depth - 1) } }] }
    t.equal(decodeTxn(encode(kv.TxnRequestSchema, nested(NESTING_MAX))).success.length, 1)
    t.equal(
      attempt(() => decodeTxn(encode(kv.TxnRequestSchema, nested(NESTING_MAX + 1)))),
      ERRORS.tooManyOps,
    )
  },
)

t.test('responses have the bytes of the generated codec, and keep them while others are written', async t => {
  const responses = new Responses(MEMBER)
  const results = Array.from({ length: 500 }, () => result(2))
  const written = results.map(result => responses.result(result))
  t.equal(
    results.findIndex(
      (result, at) => Buffer.compare(written[at] as Uint8Array, encodeResult(result, IDS)) !== 0,
    ),
    -1,
  )
})

t.test('so have the answers of watches', async t => {
  const responses = new Responses(MEMBER)
  const answers = Array.from(
    { length: 300 },
    (): WatchAnswer => ({
      watchId: int64(),
      revision: count(),
      ...one(
        { type: one('created', 'cancelled', 'progress') },
        { type: 'refused', reason: 'schön' },
        { type: 'compacted', compactRevision: count() },
        { type: 'events', events: some(() => ({ kv: keyValue(), prevKv: one(undefined, keyValue()) })) },
      ),
    }),
  )
  const differs = (answer: WatchAnswer): boolean => {
    const events = answer.type === 'events' ? responses.events(answer.events) : NO_BYTES
    return !Buffer.concat([responses.watchHead(answer), events]).equals(encodeAnswer(answer, IDS))
  }
  t.equal(answers.findIndex(differs), -1)
})

t.test('events are encoded once, and cut only between events', async t => {
  const responses = new Responses(MEMBER)
  const events = [30, 30, 500, 30, 30, 30].map(size => ({
    kv: { key: 'k', createRevision: 1, modRevision: 1, version: 1, value: new Uint8Array(size), lease: 0n },
    prevKv: undefined,
  }))
  t.equal(responses.events(events), responses.events(events))
  const pieces = cutEvents(responses.events(events), 100).map(piece => decode(WatchResponseSchema, piece))
  t.strictSame(
    pieces.map(({ events }) => events.map(({ kv }) => kv!.value.length)),
    [[30, 30], [500], [30, 30], [30]],
  )
})

t.test('a response of more than 2 GiB is refused before it takes memory', async t => {
  const kvs = Array(2048).fill({ ...keyValue(), value: new Uint8Array(2 ** 20) })
  const response = new Responses(MEMBER).result({ type: 'range', revision: 1, kvs, more: false, count: 2048 })
  t.match(response, { code: 8, message: /^grpc: trying to send message larger than max/ })
})
