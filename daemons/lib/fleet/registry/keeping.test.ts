import t from 'tap'
import type { EtcdNode } from '../../etcd/types.ts'
import { encodeMachine, letsKeepStates } from './codec.ts'
import { encodeKeeping, isKept, KEPT_SECONDS, keepingOf, listedStates } from './keeping.ts'
import { Subtree } from './subtree.ts'

const file = (key: string, value: string, ttl = 0): EtcdNode => ({
  key,
  value,
  ttl,
  dir: false,
  nodes: null,
  createdIndex: 1,
  modifiedIndex: 1,
  expiration: undefined,
})
const directory = (key: string, nodes: EtcdNode[]): EtcdNode => ({ ...file(key, ''), dir: true, nodes })

t.test('an entry says whether its daemon leaves its states to the leader', t => {
  const capacity = { memoryBytes: 0, cpuMillis: 0 }
  const own = encodeMachine(
    { id: 'a', ip: '', metadata: {}, version: 'v1', capacity, boot: '1', api: '' },
    false,
  )
  t.ok(letsKeepStates(own))
  const { LetsKeepStates, ...older } = JSON.parse(own) as Record<string, unknown>
  t.equal(LetsKeepStates, true)
  for (const value of [JSON.stringify(older), '{"LetsKeepStates":"yes"}', '{', ''])
    t.notOk(letsKeepStates(value), value)
  t.end()
})

t.test('what is kept is told from what is renewed by the time it has left', t => {
  t.ok(isKept({ ttl: KEPT_SECONDS }))
  t.notOk(isKept({ ttl: 3600 }))
  t.notOk(isKept({ ttl: 0 }), 'what somebody else wrote for ever')
  t.end()
})

t.test('states of a listing, of all units and of one', t => {
  const ofA = directory('/f/states/a.service', [
    file('/f/states/a.service/m1', '1'),
    file('/f/states/a.service/m2', '2'),
  ])
  const all = directory('/f/states', [ofA, directory('/f/states/b.service', [])])
  const expected = [
    ['a.service', 'm1', '1'],
    ['a.service', 'm2', '2'],
  ]
  for (const node of [all, ofA])
    t.strictSame(
      listedStates(node).map(({ name, machineId, node: { value } }) => [name, machineId, value]),
      expected,
    )
  t.end()
})

t.test('the leader says so in a key beside its lease', t => {
  const leases = new Subtree('/f/lease')
  leases.load(directory('/f/lease', [file('/f/lease/engine-leader', 'x')]))
  t.equal(keepingOf(leases), undefined)
  leases.load(directory('/f/lease', [file('/f/lease/states', encodeKeeping(7))]))
  t.equal(keepingOf(leases), '{"Directory":7}')
  t.end()
})
