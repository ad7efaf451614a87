// One suite for both back ends of KeyStore: v2 and v3 on our etcd, and v3 on three members of the original.

import t, { type Test } from 'tap'
import { CancelledError, DeadlineError, EtcdError } from '#lib/etcd/errors.ts'
import { type KeyStore, nextEvents } from '#lib/etcd/store.ts'
import type { EtcdNode, KeysResponse } from '#lib/etcd/types.ts'
import { until } from '../etcd/lib/program.ts'
import { codeOf, connect, linesOf, startOurs } from '../lib/etcd/key-store.ts'
import { OriginalCluster } from '../lib/etcd/original.ts'
import { patience } from '../lib/pace.ts'
import { Random } from '../lib/random.ts'

t.setTimeout(patience(120_000))
const [ours, original] = await Promise.all([startOurs(t), OriginalCluster.start(t, { size: 3 })])
const STORES = {
  'v2 on ours': (await connect(t, 2, ours)).keys,
  'v3 on ours': (await connect(t, 3, ours)).keys,
  'v3 on the original': (await connect(t, 3, original.endpoints)).keys,
}
const ALL = { recursive: true, sorted: true, quorum: true }
const RANDOM_STEPS = 400

function onEach(title: string, check: (t: Test, keys: KeyStore) => Promise<void>): void {
  t.test(title, async t => {
    t.jobs = 3
    await Promise.all(Object.entries(STORES).map(([name, keys]) => t.test(name, t => check(t, keys))))
  })
}

onEach('conditions tell 100, 101 and 105 apart', async (t, keys) => {
  const made = await keys.create('/c/key', 'one')
  const { modifiedIndex } = made.node
  t.strictSame([made.action, made.prevNode, made.node.createdIndex], ['create', null, modifiedIndex])
  await t.rejects(keys.create('/c/key', 'two'), { code: 105, about: '/c/key', index: modifiedIndex })
  await t.rejects(keys.set('/c/key', 'x', { prevValue: 'no', prevIndex: 99_999 }), {
    message: `101: Compare failed ([no != one] [99999 != ${modifiedIndex}]) [${modifiedIndex}]`,
  })
  await t.rejects(keys.get('/c/none', ALL), { code: 100, about: '/c/none', index: modifiedIndex })
  const swapped = await keys.set('c//key', 'twö', { prevIndex: modifiedIndex })
  t.strictSame(swapped.prevNode, made.node)
  t.strictSame((await keys.get('/c/key')).node, { ...made.node, value: 'twö', modifiedIndex: swapped.index })
  const gone = await keys.delete('/c/key', { prevValue: 'twö' })
  t.strictSame(gone.node, { ...made.node, value: '', modifiedIndex: swapped.index + 1 })
  t.strictSame([await codeOf(keys.set('/', 'x')), await codeOf(keys.delete('/', ALL))], [107, 107])
})

onEach('directories list their names, but not the hidden ones or those of neighbours', async (t, keys) => {
  for (const key of ['a/x', 'a.b', 'b/_h', '_h/x', 'c']) await keys.set(`/d/${key}`, key)
  await keys.set('/d.old', 'neighbour')
  await keys.set('/d/e', '', { dir: true, prevExist: false })
  t.strictSame(linesOf((await keys.get('/d', ALL)).node), ['a/', 'a/x=a/x', 'a.b=a.b', 'b/', 'c=c', 'e/'])
  t.strictSame(linesOf((await keys.get('/d/', { sorted: true })).node), ['a/', 'a.b=a.b', 'b/', 'c=c', 'e/'])
  t.strictSame(linesOf((await keys.get('/d/_h')).node), ['x=_h/x'])
  t.equal((await keys.get('/d/e')).node.nodes, null)
  t.ok(linesOf((await keys.get('/')).node).includes('d.old=neighbour'))
  const refused = [
    keys.set('/d/a', 'x'),
    keys.create('/d/e', 'x'),
    keys.set('/d/e', '', { dir: true, prevExist: false }),
    keys.delete('/d/a'),
    keys.delete('/d/a', { dir: true }),
  ]
  t.strictSame(await Promise.all(refused.map(codeOf)), [102, 105, 105, 102, 108])
  t.equal((await keys.delete('/d/e', { dir: true })).node.dir, true)
  await keys.delete('/d', { recursive: true })
  const after = [keys.get('/d/_h/x'), keys.delete('/d', { recursive: true }), keys.get('/d.old')]
  t.strictSame(await Promise.all(after.map(codeOf)), [100, 100, 0])
})

onEach('a refused write of many does not affect the others', async (t, keys) => {
  const writes = Array.from({ length: 150 }, (_, at) => ({
    key: `/m/${at % 140}`,
    value: `${at}`,
    options: { prevExist: false, ttlSeconds: at === 7 ? 600 : 0 },
  }))
  const answers = (await keys.setAll!(writes))!
  t.strictSame(
    answers.map(answer => (answer instanceof EtcdError ? answer.code : answer.node.value)),
    writes.map(({ value }, at) => (at < 140 ? value : 105)),
  )
  t.equal((await keys.get('/m', ALL)).node.nodes!.length, 140)
})

onEach('a watch reports each change below its key once, and loses none to an abort', async (t, keys) => {
  const { index } = await keys.set('/w/old', '0')
  const watcher = keys.watch('/w', { afterIndex: index, recursive: true })
  await t.rejects(watcher.next(AbortSignal.timeout(50)), DeadlineError)
  await t.rejects(watcher.next(AbortSignal.abort()), CancelledError)
  // v2 hides names only from a watch that is waiting, not in its history.
  for (const key of ['/w.old', ...(keys.api === 3 ? ['/w/_h', '/w/a/_h/x'] : [])])
    await keys.set(key, 'unseen')
  const made = await keys.create('/w/a/b', '1')
  const changed = await keys.set('/w/old', '2')
  const gone = await keys.delete('/w/a/b')
  const brief = ({ action, node, prevNode }: KeysResponse) => [action, node.key, node.modifiedIndex, prevNode]
  t.strictSame((await nextEvents(watcher)).map(brief), [brief(made)])
  for (const answer of [changed, gone]) t.strictSame(brief(await watcher.next()), brief(answer))
  await keys.set('/w/_own', 'seen')
  t.equal((await keys.watch('/w/_own', { afterIndex: index }).next()).node.value, 'seen')
})

onEach('a key expires unless it is refreshed, and a refresh wakes no watch', async (t, keys) => {
  await keys.create('/t/kept', 'me', { ttlSeconds: 3 })
  await keys.set('/t/freed', 'x', { ttlSeconds: 2 })
  await keys.set('/t/freed', 'x')
  const began = performance.now()
  const { index, node } = await keys.set('/t/left', 'x', { ttlSeconds: 4 })
  t.strictSame([node.ttl, node.expiration !== undefined], [4, true])
  const { ttl, expiration } = (await keys.get('/t/left', { withTtl: true })).node
  t.ok(ttl > 0 && ttl <= 4 && Date.parse(expiration!) > Date.now(), `${ttl} s, until ${expiration}`)
  t.equal(await codeOf(keys.refresh('/t/kept', 3, { prevValue: 'other' })), 101)
  const next = keys.watch('/t', { afterIndex: index, recursive: true }).next()
  await until('the expiry', async () => {
    await keys.refresh('/t/kept', 3, { prevValue: 'me' })
    return (await codeOf(keys.get('/t/left', ALL))) === 100 || undefined
  })
  t.ok(performance.now() - began >= 3_900, 'not before its time')
  t.strictSame(
    [(await next).node.key, (await next).action],
    ['/t/left', keys.api === 3 ? 'delete' : 'expire'],
  )
  t.equal(await codeOf(keys.refresh('/t/left', 4)), 100)
  t.strictSame(linesOf((await keys.get('/t', ALL)).node), ['freed=x', 'kept=me'])
})

/** `randomSteps` returns the answers to the steps of a seed, without indexes, which differ between the APIs. */
async function randomSteps(keys: KeyStore, seed: number): Promise<unknown[]> {
  const random = new Random(seed)
  const directories = ['/r', '/r/a', '/r/a/b', '/r/a.b', '/r/_h']
  // With v3 only a directory that was made outlasts its files.
  const make = async (under: string): Promise<void> => {
    for (const path of directories)
      if (`${path}/`.startsWith(`${under}/`)) await keys.set(path, '', { dir: true, prevExist: false })
  }
  const shown = (node: EtcdNode | null) =>
    node && [node.key, node.dir, node.value, node.expiration !== undefined, linesOf(node)]
  const answers: unknown[] = []
  await make('/r')
  for (let step = 0; step < RANDOM_STEPS; step++) {
    const directory = random.pick(directories)
    const key = random.chance(0.1) ? directory : `${directory}/${random.pick(['x', 'x-', '_y', 'ü %'])}`
    const value = random.pick(['1', '2', 'ä\n'])
    const known = await keys.get(key, ALL).catch(() => undefined)
    const prevIndex = (known?.node.modifiedIndex ?? 1) + random.below(2) * 99_999
    const condition = random.pick([{}, {}, { prevValue: random.pick(['1', '2']) }, { prevIndex }])
    const ttlSeconds = random.pick([0, 0, 600, 900])
    const [existence, recursive] = [random.pick([{}, { prevExist: true }]), random.chance(0.5)]
    const work = random.pick([
      () => keys.get(key, { ...ALL, recursive }),
      () => keys.get(directory, { ...ALL, recursive }),
      () => keys.set(key, value, { ...condition, ...existence, ttlSeconds }),
      () => keys.set(key, value, { ttlSeconds }),
      () => keys.create(key, value, { ttlSeconds }),
      () => keys.refresh(`${directory}/x`, ttlSeconds, { prevValue: recursive ? value : '' }),
      () => keys.delete(key, { ...condition, recursive, dir: ttlSeconds > 0 }),
      () => keys.delete(directory, { dir: true }),
    ])
    try {
      const { action, node, prevNode } = await work()
      answers.push([step, action, shown(node), shown(prevNode)])
      if (action === 'delete' && node.dir) await make(node.key)
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error
      answers.push([step, key, error.code, error.summary, error.about.replace(/\[\d+ != \d+\]/, '')])
    }
  }
  return answers
}

t.test('random steps get the same answers from all', async t => {
  const seed = Number(process.env.ORLOP_SEED ?? 1)
  const [wanted, ...others] = await Promise.all(Object.values(STORES).map(keys => randomSteps(keys, seed)))
  const kinds = new Set(wanted!.flatMap(answer => (answer as unknown[]).slice(1, 3)))
  for (const kind of [100, 101, 102, 105, 108, 'update', 'compareAndSwap', 'compareAndDelete'])
    t.ok(kinds.has(kind), `the steps include ${kind}`)
  for (const answers of others) t.strictSame(answers, wanted)
})
