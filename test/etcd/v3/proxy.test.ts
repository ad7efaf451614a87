// A member, a second one that joins as a learner, and a proxy before both.

import { createHash } from 'node:crypto'
import t from 'tap'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { Place, until } from '../lib/program.ts'
import { b64, CHEAP, enableAuth, logIn, must, outcome, post } from '../v3-users/members.ts'
import { clientOf, outcomeOf, put, startOne } from './lib.ts'

const { place: n1 } = await startOne(t, CHEAP)
const [n2, proxy] = [new Place('n2', n1.folder), new Place('proxy', n1.folder)]
const added = await must(n1, 'cluster/member/add', { peerURLs: [n2.peerUrl], isLearner: true })
const { ID } = added.member as { ID: string }
await must(n1, 'kv/put', { key: b64('k'), value: b64('v'.repeat(100_000)) })
const joining = [`--initial-cluster=${n1.entry},${n2.entry}`, '--initial-cluster-state=existing']
const second = n2.start(t, [...joining, '--initial-corrupt-check'])
await second.says('ready to serve')
await proxy.start(t, ['--proxy=on', `--initial-cluster=${n1.entry}`]).says('endpoints found')

t.test('the proxy sends nobody to a learner', async t => {
  const { body } = await proxy.ask('GET', '/v2/config/local/proxy')
  t.strictSame(JSON.parse(body), { endpoints: [n1.clientUrl] })
  for (const key of ['a', 'b']) t.equal(await outcomeOf(put(clientOf(t, proxy.clientUrl), key)), 'ok')
})

t.test('a snapshot comes as JSON, and ends with its hash', async t => {
  const lines = (await post(proxy, 'maintenance/snapshot')).body.trim().split('\n')
  const blobs = lines.map(line => Buffer.from(JSON.parse(line).result.blob, 'base64'))
  const hash = blobs.pop()
  t.ok(Buffer.concat(blobs).length > 100_000)
  t.strictSame(createHash('sha256').update(Buffer.concat(blobs)).digest(), hash)
})

t.test('passwords and a watch pass through the proxy', async t => {
  await enableAuth(proxy)
  const response = await fetch(`${proxy.clientUrl}/v3/watch`, {
    method: 'POST',
    headers: { authorization: await logIn(proxy, 'ann') },
    body: JSON.stringify({ create_request: { key: b64('a') } }),
  })
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
  t.match((await reader.read()).value, '"created":true}}\n')
  await put(clientOf(t, proxy.clientUrl, { credentials: { username: 'ann', password: 'pw' } }), 'a', 'v')
  t.match((await reader.read()).value, `"value":"${b64('v')}"`)
  t.equal(await outcome(proxy, 'kv/put', { key: b64('a') }), 'user name is empty')
  await reader.cancel()
  await until('the end of the watch', async () =>
    (await n1.ask('GET', '/metrics')).body.includes('etcd_debugging_mvcc_watch_stream_total 0'),
  )
  await must(proxy, 'auth/disable', {}, await logIn(proxy, 'root'))
})

t.test('a watch that requires a leader ends when the quorum is lost', async t => {
  await until('the promotion', () => must(n1, 'cluster/member/promote', { ID }))
  const watch = await clientOf(t, n1.clientUrl).stream(Watch.method.watch, { requiresLeader: true })
  watch.send({ requestUnion: { case: 'createRequest', value: { key: bytesOf('k') } } })
  await watch.next()
  await second.kill()
  t.equal(await outcomeOf(watch.next()), '14 etcdserver: no leader')
})
