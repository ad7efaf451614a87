// The model is the judge of the store, so its own answers are checked against examples from the API's description.

import t from 'tap'
import type { KvRequest } from '../../../../daemons/etcd/mvcc/types.ts'
import { Model, type Write } from './model.ts'
import { below, bytesOf, EVERYTHING, equals, get, only, put, remove, txn } from './requests.ts'
import { showOutcome } from './text.ts'

function started(...changes: Write[]) {
  const model = new Model()
  const write = (change: Write) => showOutcome(model.apply(change, undefined))
  const read = (request: KvRequest) => showOutcome(model.read(model.state, request, ''))
  for (const change of changes) write(change)
  return { model, write, read }
}

t.test('generations and revisions', t => {
  const { write, read } = started(put('a', '1'), put('a', '2'))
  t.equal(write(remove(only('b'))), 'revision 3: deleted 0 []')
  t.equal(write(remove(only('a'), true)), 'revision 4: deleted 1 [a=2 (create 2 mod 3 version 2 lease 0)]')
  t.equal(write(put('a', '3', { prevKv: true })), 'revision 5: put over none')
  t.equal(read(get(only('a'))), 'revision 5: [a=3 (create 5 mod 5 version 1 lease 0)] of 1')
  t.equal(write({ type: 'compact', revision: 3 }), 'done')
  t.equal(read(get(only('a'), { revision: 3 })), 'revision 5: [a=2 (create 2 mod 3 version 2 lease 0)] of 1')
  t.match(read(get(only('a'), { revision: 2 })), /has been compacted$/)
  t.match(read(get(only('a'), { revision: 6 })), /is a future revision$/)
  t.end()
})

t.test('a range filters, then sorts, then cuts, and counts all', t => {
  const { read } = started(put('k/c', '1'), put('k/a', '2'), put('k/b', '3'), put('l', '4'))
  const options = {
    minModRevision: 3,
    sortOrder: 'descend',
    sortTarget: 'mod',
    limit: 1,
    keysOnly: true,
  } as const
  t.equal(read(get(below('k'), options)), 'revision 5: [k/b= (create 4 mod 4 version 1 lease 0)] of 3, more')
  t.equal(read(get(EVERYTHING, { countOnly: true, limit: 1 })), 'revision 5: [] of 4')
  t.end()
})

t.test('a transaction compares first, sees its own writes, and fails as a whole', t => {
  const { model, write } = started()
  const inner = txn([equals('version', 'a', 0)], [get(only('a'))])
  t.equal(
    write(txn([], [put('a', '1'), inner])),
    'revision 2: success {put over none; success {[a=1 (create 2 mod 2 version 1 lease 0)] of 1}}',
  )
  const differs = { ...only('none'), result: 'notEqual', target: 'value', operand: bytesOf('x') } as const
  t.equal(write(txn([differs], [put('b', '2')])), 'revision 2: failure {}')
  t.match(write(txn([], [put('b', '2'), put('c', '3', { lease: 9n })])), /lease not found$/)
  t.strictSame([...model.state.keys.keys()], ['a'])
  t.end()
})

t.test('a revocation deletes the keys of its lease in order, in one revision', t => {
  const onLease = ['c', 'a', 'b'].map(key => put(key, '', { lease: 7n }))
  const { model, write } = started({ type: 'grant', id: 7n, ttlSeconds: 2 }, ...onLease, put('b', ''))
  t.equal(write({ type: 'revoke', id: 7n }), 'revision 6: done')
  t.equal(
    model
      .eventsAt(6)
      .map(({ kv }) => kv.key)
      .join(),
    'a,c',
  )
  t.end()
})

t.test('NOSPACE refuses puts in either branch, and lets deletes pass', t => {
  const { write } = started(put('a', '1'), { type: 'alarm', isRaised: true, member: 'a1', alarm: 'nospace' })
  t.match(write(txn([], [], [put('b', '2')])), /space exceeded$/)
  t.equal(write(remove(only('a'))), 'revision 3: deleted 1 []')
  t.end()
})
