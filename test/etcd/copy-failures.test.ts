// A copy that fails says why in one line, and takes back its own writes and no others.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { patience } from '../lib/pace.ts'
import { etcdctl, relayTo, Store } from './copy-lib.ts'

t.setTimeout(patience(120_000))
const [ours, original] = await Promise.all([
  Store.ours(t),
  // It learns its size only when it commits a batch. A fast copy could end before that.
  Store.original(t, ['--quota-backend-bytes=2000000', '--backend-batch-limit=1']),
])
const copy = async (from: string, to: string, flags: string) => {
  const { err, status } = await etcdctl(`copy --from ${from} --to ${to} ${flags}`)
  return `${status} ${err.replaceAll(/^\d.* keys \w+\n/gm, '')}`
}
const removed = (why: string) =>
  new RegExp(`^1 Error: [^\\n]*${why}[^\\n]*All that this copy wrote is removed\\n$`)
await ours.fill('/k/', 8)
await ours.grant(5n, 1000)
await ours.put('/k/00001', 'v', 5n)

t.test('a side that cannot be reached, or lacks the API', async t => {
  const gone = await relayTo(t, ours, '', async cut => cut())
  t.match(
    await copy(gone, original.url, '--command-timeout 300ms'),
    /^1 Error: the source \S+ does not answer .*\n$/,
  )
  t.match(
    await copy(ours.url, original.url, '--to-api 2'),
    /^1 Error: .* does not speak v2; .* --to-api 3.*\n$/,
  )
})

t.test('the source changes', async t => {
  const url = await relayTo(t, original, '/k/00200', async () => {
    await ours.put('/k/00700', 'new')
    await original.put('/k/00000', 'theirs')
    await ours.put('/k/00000', 'theirs')
  })
  t.match(await copy(ours.url, url, ''), removed('the source changed during the copy, at "/k/00700"'))
  t.strictSame([await original.lines(''), await original.secondsOf(5n)], [['/k/00000=theirs'], -1])
  await etcdctl(`del /k/00000 --endpoints ${original.url}`)
})

t.test('somebody else writes to a destination of v2', async t => {
  for (const key of ['/p/q/a/1', '/p/q/b/1', '/p/q/b/2', '/p/q/c']) await original.put(key)
  const url = await relayTo(t, ours, '/p/q/b/2', () => ours.v2.set('/p/q/b/2', 'theirs'))
  t.match(await copy(original.url, url, '--to-api 2 --prefix /p/q'), removed('has "/p/q/b/2" already'))
  t.equal((await etcdctl(`--endpoints ${ours.url} ls -r`)).out, '/p\n/p/q\n/p/q/b\n/p/q/b/2\n')
  await ours.v2.delete('/p', { recursive: true })
  const again = await relayTo(t, ours, '/p/q/b/2', () => original.put('/p/q/d'))
  t.match(await copy(original.url, again, '--to-api 2 --prefix /p/q'), removed('the source changed'))
  t.equal((await ours.v2.get('/')).node.nodes, null, 'the parents that it made go too')
})

t.test('the revision is compacted', async t => {
  const url = await relayTo(t, original, '/k/00100', async () =>
    ours.v3.call(KV.method.compact, { revision: await ours.put('other') }),
  )
  t.match(await copy(ours.url, url, '--prefix /k/'), removed('has compacted the revision'))
  t.strictSame(await original.lines('/k/'), [])
})

t.test('Ctrl-C', async t => {
  const url = await relayTo(t, original, '/k/00200', async () => child.kill('SIGINT'))
  const program = join(import.meta.dirname, '../../daemons/etcdctl/main.ts')
  const child = spawn(process.execPath, [program, 'copy', '--from', ours.url, '--to', url, '--prefix', '/k/'])
  const [err, [status]] = await Promise.all([text(child.stderr), once(child, 'exit')])
  t.match(err, /^Error: interrupted. All that this copy wrote is removed\n$/m)
  t.strictSame([status, await original.lines('/k/')], [130, []])
})

t.test('a destination that goes away gets the command that cleans it', async t => {
  const url = await relayTo(t, original, '/k/00200', async cut => cut())
  const line = await copy(ours.url, url, `--prefix /k/ --command-timeout ${patience(1_000)}ms`)
  t.match(line, /^1 Error: the destination \S+ does not answer .* could not remove .*\n$/)
  const command = line.split('ETCDCTL_API=3 etcdctl ')[1]!.trim().replace(url, original.url)
  t.equal((await etcdctl(command)).out, '128\n')
})

t.test('the quota is reached', async t => {
  await ours.fill('/large/', 8, 'x'.repeat(10_000))
  const small = await Store.ours(t, ['--quota-backend-bytes=2000000'])
  for (const store of [original, small]) {
    t.match(await copy(ours.url, store.url, '--prefix /large/'), removed('has reached its quota'))
    t.equal((await store.kvs('/large/')).length, 0)
  }
})
