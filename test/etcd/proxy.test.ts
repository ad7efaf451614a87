// A proxy runs in front of members that come and go.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { openLines, request } from '#lib/http/host/client.ts'
import { ownFolder, Place, type Program, until } from './lib/program.ts'

/** `TIMEOUT_MS` leaves the proxy time to detect a hung member before it answers. */
const TIMEOUT_MS = 15_000

t.test('what goes through a proxy, and whom it asks', async t => {
  const folder = await ownFolder(t)
  const [n1, n2, front] = ['n1', 'n2', 'front'].map(name => new Place(name, folder)) as [Place, Place, Place]
  const flags = [
    '--proxy-refresh-interval',
    '200',
    '--proxy-write-timeout',
    '300',
    '--proxy-failure-wait',
    '500',
  ]
  const proxy = front.start(t, ['--proxy', 'on', '--initial-cluster', n1.entry, ...flags])
  await proxy.says('cannot fetch cluster info')
  const none = await front.ask('GET', '/v2/keys/')
  t.strictSame([none.status, none.body], [503, '{"message":"httpproxy: zero endpoints currently available"}'])
  const p1 = n1.start(t, [])
  await proxy.says('httpproxy: endpoints found')

  t.equal(await front.set('/a', '1'), 201)
  t.equal(await n1.get('/a'), '1')
  t.equal((await front.ask('GET', '/v2/keys/none')).status, 404, 'errors pass as they are')
  const { headers } = await request({ url: `${front.clientUrl}/v2/keys/a` })
  t.ok(Number(headers['x-etcd-index']) > 0 && headers['x-etcd-cluster-id'], 'so do headers')

  // These watches outlive the proxy's write timeout, which must not apply to them.
  const poll = request({ url: `${front.clientUrl}/v2/keys/a?wait=true`, timeoutMs: 20_000 })
  const stream = await openLines({ url: `${front.clientUrl}/v2/keys/?wait=true&recursive=true&stream=true` })
  t.equal(stream.status, 200, 'headers come before events')
  const lines = stream.lines[Symbol.asyncIterator]()

  const added = await front.ask('POST', '/v2/members', JSON.stringify({ peerURLs: [n2.peerUrl] }))
  t.equal(added.status, 201)
  const initial = ['--initial-cluster', `${n1.entry},${n2.entry}`, '--initial-cluster-state', 'existing']
  const p2 = n2.start(t, initial)
  await p2.says('published')
  t.equal(await n1.set('/a', '2'), 200)
  t.match((await poll).body.toString(), /^{"action":"set","node":{"key":"\/a","value":"2"/)
  t.match((await lines.next()).value, /"value":"2"/)
  t.equal(await n1.set('/b', '3'), 201)
  t.match((await lines.next()).value, /"key":"\/b","value":"3"/)
  await lines.return?.()

  await until('both endpoints', async () => {
    const { body } = await front.ask('GET', '/v2/config/local/proxy')
    return (JSON.parse(body) as { endpoints: string[] }).endpoints.length === 2 || undefined
  })
  const kept = JSON.parse(await readFile(join(front.folder, 'proxy/cluster'), 'utf8')) as {
    PeerURLs: string[]
  }
  t.strictSame(kept.PeerURLs.toSorted(), [n1.peerUrl, n2.peerUrl].toSorted())
  await p1.kill()
  for (let at = 0; at < 8; at++)
    t.equal((await front.ask('GET', '/v2/keys/a')).status, 200, 'the other answers')
  await p2.kill()
  t.equal((await front.ask('GET', '/v2/keys/a')).status, 502)
  t.equal((await front.ask('GET', '/v2/keys/a')).status, 503, 'both have just failed')

  proxy.signal('SIGTERM')
  t.equal(await proxy.ended(), 'SIGTERM')
  const again = front.start(t, ['--proxy', 'readonly', ...flags])
  const back = [n1.start(t, []), n2.start(t, initial)]
  for (const program of back) await program.says('published')
  await again.says('httpproxy: endpoints found')
  t.match((await front.ask('GET', '/v2/keys/a')).body, '"value":"2"', 'its folder says where the members are')
  t.equal((await front.ask('PUT', '/v2/keys/a', 'value=x')).status, 501)
  t.equal((await front.ask('DELETE', '/v2/keys/a')).status, 501)
})

t.test('a member that hangs is found out, and watches go on', async t => {
  const folder = await ownFolder(t)
  const [n1, n2, front] = ['n1', 'n2', 'front'].map(name => new Place(name, folder)) as [Place, Place, Place]
  const initial = ['--initial-cluster', `${n1.entry},${n2.entry}`]
  const [p1, p2] = [n1, n2].map(place => place.start(t, initial)) as [Program, Program]
  const proxy = front.start(t, ['--proxy', 'on', ...initial])
  for (const program of [p1, p2]) await program.says('published')
  await proxy.says('httpproxy: endpoints found')
  t.equal(await front.set('/a', '1'), 201)
  const watches = Array.from({ length: 8 }, () =>
    openLines({ url: `${front.clientUrl}/v2/keys/w?wait=true` }),
  )
  for (const watch of watches) t.equal((await watch).status, 200)

  p1.signal('SIGSTOP')
  const ask = () => request({ url: `${front.clientUrl}/v2/keys/a`, timeoutMs: TIMEOUT_MS })
  const answers = await Promise.all(Array.from({ length: 8 }, ask))
  t.strictSame(new Set(answers.map(({ status }) => status)), new Set([200]), 'the other one answers')
  await proxy.says(`failed to direct request to ${n1.clientUrl}: it does not answer`)
  p1.signal('SIGCONT')

  await until('that they agree again', async () => (await n1.set('/w', 'x')) === 201 || undefined)
  for (const watch of watches) for await (const line of (await watch).lines) t.match(line, '"key":"/w"')
})
