import t from 'tap'
import { ClusterError, EndpointError, EtcdError } from '../../etcd/errors.ts'
import type { KeysResponse } from '../../etcd/types.ts'
import { Keys } from './keys.ts'
import { type NewUnit, Registry } from './registry.ts'
import type { KeyStore } from './store.ts'

const units = Array.from(
  { length: 40 },
  (_, n): NewUnit => ({
    name: `u@${n}.service`,
    options: [{ section: 'Service', name: 'ExecStart', value: '/bin/true' }],
    desired: 'launched',
  }),
)

/** Opens a store whose writes fail as `fail` decides, given the number of earlier writes to that key. */
function open(fail: (tries: number) => Error | undefined): {
  registry: Registry
  tries: Map<string, number>
  most: () => number
} {
  const tries = new Map<string, number>()
  let underWay = 0
  let most = 0
  const write = async (key: string): Promise<KeysResponse> => {
    most = Math.max(most, ++underWay)
    await new Promise(resolve => setImmediate(resolve))
    underWay--
    const before = tries.get(key) ?? 0
    tries.set(key, before + 1)
    const error = fail(before)
    if (error !== undefined) throw error
    return { index: tries.size, node: { modifiedIndex: tries.size } } as KeysResponse
  }
  const store = { create: write, set: write } as Partial<KeyStore> as KeyStore
  return { registry: new Registry(store, new Keys('/f/')), tries, most: () => most }
}

t.test('a text that several units have is written once, and not too much at once', async t => {
  const { registry, tries, most } = open(() => undefined)
  await registry.putUnits(units)
  t.equal(tries.size, 1 + 2 * units.length)
  t.ok([...tries.values()].every(count => count === 1))
  t.equal(most(), 16)
})

t.test(
  'a mirror that has seen the index has seen every unit, in whatever order the answers come',
  async t => {
    let index = 0
    const set = async (): Promise<KeysResponse> => {
      const own = ++index
      // Concurrent writes are answered in reverse order.
      for (let turns = 20 - (own % 20); turns > 0; turns--)
        await new Promise(resolve => setImmediate(resolve))
      return { index: own, node: { modifiedIndex: own } } as KeysResponse
    }
    const store = { create: set, set } as Partial<KeyStore> as KeyStore
    t.equal(await new Registry(store, new Keys('/f/')).putUnits(units), index)
  },
)

t.test(
  'a store that takes many writes gets them together, and is asked again for what it refused',
  async t => {
    const { registry, tries } = open(() => undefined)
    const bulks: number[] = []
    const refused = new EtcdError(300, 'Raft Internal Error', 'etcdserver: request timed out', 0)
    const exists = new EtcdError(105, 'Key already exists', '/x', 3)
    let index = 100
    registry.store.setAll = async writes => {
      bulks.push(writes.length)
      return writes.map(({ options }, at) => {
        if (options?.prevExist === false) return exists
        return at === 5 ? refused : ({ index: 0, node: { modifiedIndex: ++index } } as KeysResponse)
      })
    }
    t.equal(await registry.putUnits(units), index)
    t.strictSame(bulks, [40, 40], 'one text alone is not a bulk write')
    t.strictSame([...tries.keys()].slice(1), ['/f/job/u@5.service/object', '/f/job/u@5.service/target-state'])

    registry.store.setAll = async () => undefined
    await registry.putUnits(units)
    t.equal(tries.size, 1 + 2 * units.length, 'the original takes them one by one')
  },
)

t.test('a write whose answer is late is asked for again', async t => {
  const late = new ClusterError([new EndpointError('exceeded header timeout', false)])
  const { registry, tries } = open(before => (before === 0 ? late : undefined))
  await registry.putUnits(units)
  t.ok([...tries.values()].every(count => count === 2))
  await t.rejects(open(() => late).registry.putUnits(units), late, 'not for ever')
})

t.test('a store that is not there is not asked again', async t => {
  const gone = new ClusterError([new EndpointError('connection refused', true)])
  const { registry, tries } = open(() => gone)
  await t.rejects(registry.putUnits(units), gone)
  t.strictSame([...tries.values()], [1])
})
