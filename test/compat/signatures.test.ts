// Calls that were written against a release still compile (docs/upgrading.md).

import { join } from 'node:path'
import t from 'tap'
import { ownFolder } from '../etcd/lib/program.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { ROOT } from '../tidy/sources.ts'
import { breaks, declare } from './lib/signatures.ts'

/** Callers get these from a function, and only pass them on. */
const HANDLES = ['daemons/etcd/member/options.ts FullOptions', 'update-engine/server/host/catalog.ts Catalog']

/** For each release, the callbacks that may also get a newer kind of message, or an optional field as undefined. */
const WIDENED = {
  '6acda97': [
    "build/vm/switch/host/control.ts ControlServer: Type 'undefined' is not assignable to type 'string'.",
    `daemons/etcd/peer/host/snapshot-receiver.ts SnapshotReceiver: Type '"ask"' is not assignable to type 'MessageType'.`,
    `update-engine/server/page/live.ts Live: Type '"channels"' is not assignable to type 'keyof StreamEvents'.`,
  ],
  '7c77519a': [],
  '9600a615': [],
}

t.test('each kind of break is found, and additions pass', async t => {
  const broken = {
    argument: ['function argument(a: 1) {}', 'function argument(a: 1, b: 1) {}'],
    field: ['function field(a: { b: 1 }) {}', 'function field(a: { b: 1; c: 1 }) {}'],
    result: ['function result() { return { a: 1 } }', 'function result() { return { b: 1 } }'],
    TABLE: ['const TABLE = { a: 1, b: 1 }', 'const TABLE = { a: 1 }'],
    arrow: ['const arrow = (a: 1) => a', 'const arrow = (a: 1, b: 1) => a'],
    gone: ['function gone() {}', '{}'],
    Member: ['class Member { a() {} }', 'class Member {}'],
    Static: ['class Static { static a() {} }', 'class Static {}'],
    Method: ['class Method { a(b: { c: 1 }) {} }', 'class Method { a(b: { c: 1; d: 1 }) {} }'],
    Made: ['class Made {}', 'class Made { constructor(a: 1) {} }'],
  }
  const kept = [
    ['const LIMITS = { a: 1 } as const', 'const LIMITS = { a: 2, b: 1 } as const'],
    ['class Grown { #a = 1 }', 'class Grown { #a = 1; b() {} }'],
    ['function takes(a: Grown, b: { c: 1 }) {}', 'function takes(a: Grown, b: { c: 1; d?: 1 }, e = 1) {}'],
  ]
  const tree = (at: number) => ({
    build: { 'a.ts': [...Object.values(broken), ...kept].map(pair => `export ${pair[at]}\n`).join('') },
  })
  const [sources, out] = [t.testdir({ old: tree(0), now: tree(1) }), await ownFolder(t)]
  for (const name of ['old', 'now']) await declare(join(sources, name), join(out, name))
  const found = await breaks(join(out, 'old'), join(out, 'now'))
  t.strictSame([...new Set(found.map(line => line.split(/[ :]/)[1]))], Object.keys(broken))
})

t.test(
  'the signatures of each release still hold',
  { skip: releasedIsMissing, timeout: 600_000 },
  async t => {
    const folder = await ownFolder(t)
    const now = join(folder, 'now')
    await declare(ROOT, now)
    for (const [commit, widened] of Object.entries(WIDENED)) {
      const then = join(folder, commit)
      await declare(await layReleased(`${then}-sources`, commit), then)
      t.strictSame(await breaks(then, now, HANDLES), widened, commit)
    }
  },
)
