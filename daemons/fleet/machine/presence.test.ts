import t from 'tap'
import { ErrorCode, EtcdError } from '#lib/etcd/errors.ts'
import type { Machine } from '#lib/fleet/model.ts'
import { Keys } from '#lib/fleet/registry/keys.ts'
import { Registry } from '#lib/fleet/registry/registry.ts'
import type { KeyStore } from '#lib/fleet/registry/store.ts'
import type { Clock } from '../clock.ts'
import { SILENT } from '../log.ts'
import { claim, Presence } from './presence.ts'

const TTL_MS = 30_000

t.test('whose an entry is', t => {
  const machine = (boot: string, ip: string): Machine => ({
    id: 'a',
    ip,
    metadata: {},
    version: 'v1',
    capacity: { memoryBytes: 0, cpuMillis: 0 },
    boot,
    api: '',
  })
  const own = machine('boot/1', '10.0.0.1')
  const cases: [what: string, found: Machine | undefined, claim: string][] = [
    ['nobody', undefined, 'take'],
    ['this machine, whose daemon was killed', own, 'take'],
    ['this machine with another address', machine('boot/1', '10.0.0.2'), 'take'],
    ['this machine, as daemons told of it before', machine('boot', '10.0.0.2'), 'take'],
    ['this machine before its restart', machine('before/1', '10.0.0.1'), 'take'],
    ['another container of the same host', machine('boot/2', '10.0.0.2'), 'wait'],
    ['one with the address of the host as well', machine('boot/2', '10.0.0.1'), 'wait'],
    ['another machine', machine('other/1', '10.0.0.2'), 'wait'],
    ['a daemon of the original elsewhere', machine('', '10.0.0.2'), 'wait'],
    ['a daemon of the original here', machine('', '10.0.0.1'), 'take'],
  ]
  for (const [what, found, expected] of cases) t.equal(claim(found, own), expected, what)
  t.end()
})

t.test('an entry that goes while it is looked at is not taken from who comes first', async t => {
  // The entry exists at the create, is gone at the read, and belongs to another machine at the next write.
  const asked: string[] = []
  const refuse = (code: number) => async (): Promise<never> => {
    throw new EtcdError(code, 'refused', 'a', 1)
  }
  const taken = refuse(ErrorCode.alreadyExists)
  const noted = (what: string, done: () => Promise<never>) => async (): Promise<never> => {
    asked.push(what)
    return await done()
  }
  const store = {
    create: noted('create', taken),
    get: noted('get', refuse(ErrorCode.keyNotFound)),
    set: noted('set', taken),
  } as Partial<KeyStore> as KeyStore
  const ending = new AbortController()
  const clock: Clock = { now: () => 0, sleep: async () => ending.abort() }
  const presence = new Presence({
    registry: new Registry(store, new Keys('/fleet/')),
    clock,
    log: SILENT,
    ttlMs: TTL_MS,
    disableEngine: false,
    describe: async () => ({
      id: 'a',
      ip: '10.0.0.1',
      metadata: {},
      version: 'v1',
      capacity: { memoryBytes: 0, cpuMillis: 0 },
      boot: '1',
      api: '',
    }),
    onMember: () => t.fail('it is not a member'),
    onReturn: () => {},
  })
  await presence.run(ending.signal)
  t.strictSame(asked, ['create', 'get', 'create'], 'nothing is written over')
  t.type(presence.trouble, 'string')
})
