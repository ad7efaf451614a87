import { create } from '@bufbuild/protobuf'
import t from 'tap'
import { parseEtcdApi } from '../../api.ts'
import { ClusterError, isUnreachable, WrongApiError } from '../../errors.ts'
import { ERRORS } from '../errors.ts'
import { CallError } from '../failure.ts'
import { KeyValueSchema } from '../generated/mvcc_pb.js'
import { bytesOf, textOf } from '../keys.ts'
import { clusterError } from './failures.ts'
import { isLeaseOf, leaseId } from './lease-id.ts'
import { Listing } from './nodes.ts'
import { checkWrite, firstBatch, type Write } from './write.ts'

t.test('the setting is 2 or 3', async t => {
  t.strictSame(
    ['', '2', '3'].map(text => parseEtcdApi(text, 'etcd_api')),
    [2, 2, 3],
  )
  t.throws(() => parseEtcdApi('v3', 'etcd_api'), { message: 'invalid value "v3" for etcd_api: use 2 or 3' })
})

t.test('a lease belongs to one key and one TTL', async t => {
  const id = leaseId('/a', 30, 7)
  t.equal(id.toString(16), '3e73ec3400000007', 'clusters store these IDs')
  t.strictSame(
    [isLeaseOf(id, '/a', 30), isLeaseOf(id, '/b', 30), isLeaseOf(id, '/a', 31)],
    [true, false, false],
  )
})

t.test('the next page skips directories that a listing does not show', async t => {
  const after = (recursive: boolean, key: string) => textOf(new Listing('/ü', recursive).after(bytesOf(key)))
  const keys = ['/ü/a', '/ü/a/', '/ü/a/b/c', '/ü/_h', '/ü/_h/x', '/ü/a/_h/x']
  t.strictSame(
    keys.map(key => after(false, key)),
    ['/ü/a\0', '/ü/a0', '/ü/a0', '/ü/_h\0', '/ü/_h0', '/ü/a0'],
  )
  t.strictSame(
    keys.map(key => after(true, key)),
    ['/ü/a\0', '/ü/a/\0', '/ü/a/b/c\0', '/ü/_h\0', '/ü/_h0', '/ü/a/_h0'],
  )
})

t.test('a listing shows a file and a directory of the same name', async t => {
  const listing = new Listing('/d', true)
  for (const key of ['/d/a', '/d/a/b']) listing.add(create(KeyValueSchema, { key: bytesOf(key) }))
  t.strictSame(
    listing
      .finish()!
      .nodes!.map(({ dir }) => dir)
      .sort(),
    [false, true],
  )
})

t.test('a batch ends before a write that depends on it, or that makes it too large', async t => {
  const write = (key: string, value = '', options = {}) => checkWrite({ key, value, options }) as Write
  const lengthWith = (last: Write) => firstBatch([write('/a/b'), write('/c'), last]).length
  t.equal(lengthWith(write('/a/c')), 3)
  const ending = [write('/a/b'), write('/a'), write('/c/d'), write('/e', '', { livesWith: '/c' })]
  t.strictSame([...ending, write('/e', 'x'.repeat(2 ** 20))].map(lengthWith), [2, 2, 2, 2, 2])
})

t.test('the setting is blamed only if no member that answered has v3', async t => {
  const errorOf = (...errors: CallError[]) =>
    clusterError(new Map(errors.map((error, at) => [`http://me:secret@m${at}`, error])), 'etcd_api')
  const [old, away] = [new CallError(ERRORS.notCapable), new CallError(ERRORS.stopped, 'unreachable')]
  t.ok(errorOf(away, old) instanceof WrongApiError)
  t.equal(
    errorOf(away, old).message,
    'etcd at http://(hidden)@m1 does not serve the v3 API; set etcd_api to 2, or update all its members',
  )
  const doubtful = errorOf(old, new CallError(ERRORS.timeout))
  t.ok(doubtful instanceof ClusterError && !isUnreachable(doubtful))
})
