// These tests cover the timing of a fleet on v3, over a model of that back end. test/compat has the real stores.

import t from 'tap'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { KeysResponse } from '#lib/etcd/types.ts'
import { SILENT } from '../../daemons/fleet/log.ts'
import { Mirror } from '../../daemons/fleet/registry/mirror.ts'
import { VirtualClock } from './lib/clock.ts'
import { TestFleet } from './lib/fleet.ts'

const UNIT = '[Service]\nExecStart=/bin/sleep 1\n'
const TTL_MS = 30_000
const MOVE_MS = 10 * TTL_MS
const NAMES = ['a', 'b', 'c'].map(id => `${id}.service`)

/** `moved` returns three machines with a unit each, without daemons, whose registry has just been copied. */
async function moved(): Promise<TestFleet> {
  const f = new TestFleet({ api: 3 })
  for (const id of ['a', 'b', 'c']) f.add(id)
  await f.clock.advance(1_000)
  for (const name of NAMES) await f.put(name, UNIT, 'launched')
  await f.clock.advance(10_000)
  for (const machine of f.machines.values()) await f.kill(machine)
  await f.clock.advance(2 * TTL_MS)
  f.etcd.write(f.keys.engineHome, f.etcd.peek(f.keys.engineHome)!)
  return f
}

const places = (f: TestFleet): string => NAMES.map(name => f.whereRuns(name).join('+')).join()

t.test('after a move, machines have minutes to follow, and then the usual time', async t => {
  const f = await moved()
  t.teardown(() => f.close())
  for (const machine of f.machines.values()) {
    f.start(machine)
    await f.clock.advance(machine.id === 'c' ? 1_000 : 0.45 * MOVE_MS)
  }
  t.equal(places(f), 'a,b,c')
  await f.crash(f.machines.get('a')!)
  await f.clock.advance(TTL_MS + 5_000)
  t.equal(places(f), 'b,b,c', 'the next leader does not wait for the move')
})

t.test('a machine that does not follow a move loses its units in the end', async t => {
  const f = await moved()
  t.teardown(() => f.close())
  await f.crash(f.machines.get('c')!)
  for (const id of ['a', 'b']) f.start(f.machines.get(id)!)
  await f.clock.advance(MOVE_MS - 5_000)
  t.equal(places(f), 'a,b,')
  await f.clock.advance(10_000)
  t.equal(places(f), 'a,b,a')
})

t.test('the last unit stops when it was destroyed while its daemon was away', async t => {
  const f = new TestFleet({ api: 3 })
  t.teardown(() => f.close())
  const machine = f.add('a')
  await f.put('u.service', UNIT, 'launched')
  t.ok(await f.untilRuns({ 'u.service': 1 }))
  await f.kill(machine)
  await f.destroy('u.service')
  f.start(machine)
  t.ok(await f.untilRuns({ 'u.service': 0 }, 5_000))
})

t.test('a mirror tells of a revision when it has all its events', async t => {
  const event = (key: string, index: number): KeysResponse => {
    const indexes = { createdIndex: index, modifiedIndex: index }
    const node = { key, dir: key === '/d', value: '', nodes: null, ...indexes, expiration: undefined, ttl: 0 }
    return { action: 'set', node, prevNode: null, index }
  }
  const revisions = [
    [event('/d/a/x', 2), event('/d/b/x', 2)],
    [event('/d/a/y', 3), event('/d/c/x', 3)],
  ]
  const ending = new AbortController()
  const nextAll = async (): Promise<KeysResponse[]> => {
    if (revisions.length === 0) ending.abort()
    ending.signal.throwIfAborted()
    return revisions.shift()!
  }
  const store = { api: 3, get: async () => event('/d', 1), watch: () => ({ nextAll }) } as unknown as KeyStore
  const mirror = new Mirror({ store, directory: '/d', clock: new VirtualClock(), log: SILENT })
  const told: unknown[] = []
  mirror.onChange((groups, file) => told.push([mirror.index, mirror.tree.size, groups && [...groups], file]))
  await mirror.run(ending.signal)
  t.strictSame(told, [
    [1, 0, undefined, undefined],
    [2, 2, ['a', 'b'], 'x'],
    [3, 3, ['a', 'c'], undefined],
  ])
})
