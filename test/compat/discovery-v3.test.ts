// The discovery service by the v3 API. Its answers are compared with those of v2, which etcd itself writes.

import { join } from 'node:path'
import t from 'tap'
import { request } from '#lib/http/host/client.ts'
import { readSettings } from '../../daemons/discovery/discovery-flags.ts'
import { DiscoveryService } from '../../daemons/discovery/host/service.ts'
import { Member } from '../cluster/lib/member.ts'
import { ownAddress, ownFolder, Place, until } from '../etcd/lib/program.ts'
import { OriginalCluster } from '../lib/etcd/original.ts'
import { patience } from '../lib/pace.ts'
import { findOriginalsV3 } from './lib/programs.ts'
import { onEachStore } from './lib/v3-stores.ts'

t.setTimeout(patience(300_000))

const REGISTRY = '/_etcd/registry'
const UNKNOWN = '0'.repeat(32)
const V3 = { DISC_ETCD_API: '3' }

async function serve(t, endpoints, env, more = {}) {
  const address = `${ownAddress()}:8087`
  const url = `http://${address}`
  const settings = readSettings(['--addr', address, '--host', url, '--etcd', endpoints.join()], env)
  const logged = []
  const service = new DiscoveryService({ ...settings, ...more }, line => logged.push(line))
  await service.listen()
  t.teardown(() => service.close(0))
  return { url, logged, token: async size => (await ask('GET', `${url}/new?size=${size}`)).body }
}

async function ask(method, url, form) {
  const content = form && { body: form, headers: { 'Content-Type': 'application/x-www-form-urlencoded' } }
  const { status, headers, body } = await request({ url, method, timeoutMs: 60_000, ...content })
  return {
    status,
    type: headers['content-type'],
    index: Number(headers['x-etcd-index']),
    body: body.toString(),
  }
}

/** Each is `METHOD PATH FORM`. `@N` stands for the Nth index after the token's creation. */
const SCRIPT = [
  ...['GET ', 'GET /', 'GET ?recursive=true&sorted=true&quorum=true', 'GET /_config/size', 'GET /b'],
  'PUT /b?prevExist=false value=n1%3Dhttp%3A%2F%2F10.0.0.1%3A2380',
  'PUT /b?prevExist=false value=again',
  'PUT /a?prevExist=false value=%3C%22%C3%A4%26%0A%E2%80%A8é',
  ...['GET ', 'GET ?sorted=true', 'GET /a', 'GET ?wait=true&quorum=true'],
  ...['', '?recursive=true', '/_config/size'].map(
    path => `GET ${path}${path[0] === '?' ? '&' : '?'}wait=true&waitIndex=@-1`,
  ),
  ...['GET ?wait=true&recursive=true&waitIndex=@1', 'GET ?wait=true&recursive=true&waitIndex=@2'],
  'GET /a?wait=true&waitIndex=@1',
  ...['PUT /c?value=query', 'PUT /d?noValueOnSuccess=true value=1', 'PUT /e?prevExist=true value=1'],
  ...['PUT /c?prevExist=true value=2', 'PUT /c?prevValue=no value=3', 'PUT /c?prevValue=2 value='],
  ...['PUT /c?prevValue=2 value=4', 'PUT /e?prevValue=1 value=4', 'PUT /b?prevIndex=@1 value=5'],
  ...['DELETE /b?prevValue=no', 'DELETE /b?prevValue=5', 'DELETE /b', 'DELETE /a?recursive=true'],
  ...['GET ?wait=true&recursive=true&waitIndex=@9', 'GET '],
  ...[
    'GET ?waitIndex=x',
    'GET ?recursive=perhaps',
    'PUT /a?prevValue=',
    'PUT /a?wait=true',
    'PUT /a value=%zz',
  ],
  ...['PUT /a?refresh=true', `PUT /a value=${'x'.repeat(5000)}`, 'DELETE ', 'GET /_config'],
]

/** Runs the script, and returns the answers with indexes counted from the token's creation. */
async function transcriptOf({ url, token }) {
  const base = await token(3)
  const start = JSON.parse((await ask('GET', `${base}/_config/size`)).body).node.createdIndex
  // On v2 the directory has the index before.
  const since = index => Math.max(0, index - start)
  const lines = []
  const strangers = [
    'GET ',
    'GET /_config/size',
    'GET /a',
    'PUT /a value=1',
    'PUT /a?prevValue=',
    'DELETE /a',
  ]
  const steps = [...SCRIPT.map(step => [base, step]), ...strangers.map(step => [`${url}/${UNKNOWN}`, step])]
  for (const [target, step] of steps) {
    const [method, path, form] = step.replace(/@(-?\d+)/, (_, n) => Math.max(1, start + Number(n))).split(' ')
    const { status, type, index, body } = await ask(method, target + path, form)
    const text = body
      .replaceAll(base.slice(-32), 'TOKEN')
      .replaceAll(/(ndex":)(\d+)/g, (_, name, index) => name + since(index))
      .replaceAll(/"expiration":"20[\d-]+T[\d:.]+Z","ttl":259\d{4}/g, 'THIRTY DAYS')
    lines.push(`${step.slice(0, 60)} -> ${status} ${type} ${since(index)} ${text}`)
  }
  return lines
}

/** Waits on a token, its size and a registration, until the token expires. */
async function expiryOf({ token }) {
  const base = await token(3)
  const { index } = await ask('PUT', `${base}/a?prevExist=false`, 'value=1')
  const paths = ['?', '?recursive=true&', '/a?', '/_config/size?']
  const events = await Promise.all(
    paths.map(path => ask('GET', `${base}${path}wait=true&waitIndex=${index + 1}`)),
  )
  const after = [
    await ask('GET', base),
    await ask('GET', `${base}/a`),
    await ask('PUT', `${base}/b`, 'value=1'),
  ]
  return [...events, ...after].map(({ status, body }) => {
    const text = body
      .replaceAll(base.slice(-32), 'TOKEN')
      .replaceAll(/(ndex":)\d+|(expiration":)"[^"]+"/g, '$1$2')
    return `${status} ${text}`
  })
}

const v2 = new Place('v2', await ownFolder(t))
await v2.start(t, []).says('published')

onEachStore(t, 'the answers are those of v2', async (t, { endpoints, keys }) => {
  const both = async (run, more) => {
    const expected = await run(await serve(t, [v2.clientUrl], {}, more))
    return [await run(await serve(t, endpoints, V3, more)), expected]
  }
  t.strictSame(...(await both(transcriptOf)))
  t.strictSame(...(await both(expiryOf, { ttlSeconds: 4 })))
  const { url, token } = await serve(t, endpoints, V3, { ttlSeconds: 0 })
  t.equal((await ask('GET', `${url}/health`)).body, 'OK')
  t.equal(
    (await keys.get(REGISTRY)).node.nodes.length,
    1,
    'nothing is left of the expired token, or of the check',
  )
  const lasting = await token(1)
  t.equal((await ask('PUT', `${lasting}/a`, 'value=1')).status, 201, 'under a token that never expires')
  t.notMatch((await ask('GET', lasting)).body, 'expiration')
  for (const form of ['ttl=5', 'dir=true'])
    t.match(await ask('PUT', `${lasting}/b`, form), {
      status: 400,
      body: /"errorCode":209.*expires with its token/,
    })
})

/** A member of the original that finds its cluster by a token. */
async function originalMember(t, name, folder, token) {
  const [{ server }, address] = [await findOriginalsV3(), ownAddress()]
  const [clientUrl, peerUrl] = [`http://${address}:2379`, `http://${address}:2380`]
  const flags = [
    ...[`--name=${name}`, `--data-dir=${join(folder, 'data')}`, `--discovery=${token}`],
    ...[`--listen-client-urls=${clientUrl}`, `--advertise-client-urls=${clientUrl}`],
    ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
  ]
  const program = { name: 'original', command: [server], env: {}, isOurs: false }
  const member = new Member({ name, folder, clientUrl, flags, program })
  t.teardown(() => member.remove())
  await member.start()
  return member
}

onEachStore(t, 'clusters are founded', async (t, { endpoints, keys, disturbed }) => {
  const { token } = await serve(t, endpoints, V3)
  const [ours, theirs] = [await token(2), await token(2)]
  const folder = await ownFolder(t)
  const [n1, n2, n3] = ['n1', 'n2', 'n3'].map(name => new Place(name, folder))
  const registered = () =>
    until('a registration', async () => (await ask('GET', theirs)).body.includes('o1='))
  // The original gives up when its registration fails, so it registers while etcd has a leader.
  const first = await originalMember(t, 'o1', await ownFolder(t), theirs)
  await until('a wait', () => first.log.includes('found peers from discovery server; waiting for more'))
  await registered()
  await disturbed(async () => {
    const p1 = n1.start(t, ['--discovery', ours])
    await p1.says('found 1 of 2 members')
    await n2.start(t, ['--discovery', ours]).says('published')
    await p1.says('published')
    await n3.start(t, ['--discovery', ours]).says('discovery cluster full, falling back to proxy')
    await until('other writes', () => keys.set('/other', '1'))
  })
  t.equal(await n1.set('/a', '1'), 201)
  const second = await originalMember(t, 'o2', await ownFolder(t), theirs)
  for (const { clientUrl } of [first, second])
    await until(clientUrl, async () => (await ask('GET', `${clientUrl}/health`)).body.includes('"true"'))
  t.match(first.log, 'found all needed peers')
})

t.test('a wait outlives the compaction of its index', async t => {
  const cluster = await OriginalCluster.start(t)
  const base = await (await serve(t, cluster.endpoints, V3)).token(3)
  const registered = []
  for (const id of 'cba') registered.push(await ask('PUT', `${base}/${id}?prevExist=false`, `value=${id}`))
  for (const id of 'de')
    await ask('PUT', `${base}/${id}`, 'value=1').then(() => ask('DELETE', `${base}/${id}`))
  await cluster.compact()
  const wait = (path, index) => ask('GET', `${base}${path}?wait=true&recursive=true&waitIndex=${index}`)
  for (const { index, body } of registered) t.equal((await wait('', index)).body, body)
  t.equal((await wait('/b', registered[0].index)).body, registered[1].body)
  const waiting = wait('/f', registered[0].index)
  const { body } = await ask('PUT', `${base}/f?prevExist=false`, 'value=f')
  t.equal((await waiting).body, body)
})

t.test('TLS, a user who has only the registry, and an etcd without v2', async t => {
  const user = { username: 'discovery', password: 'pw', prefixes: [`${REGISTRY}/`] }
  const { endpoints, tlsPaths } = await OriginalCluster.start(t, { tls: true, user })
  const env = {
    DISC_ETCD_CAFILE: tlsPaths.ca,
    DISC_ETCD_CERTFILE: tlsPaths.cert,
    DISC_ETCD_KEYFILE: tlsPaths.key,
    DISC_ETCD_USERNAME: user.username,
    DISC_ETCD_PASSWORD: user.password,
  }
  const { url, token } = await serve(t, endpoints, { ...env, ...V3 })
  t.equal((await ask('GET', `${url}/health`)).body, 'OK')
  const base = await token(3)
  const { index, body } = await ask('PUT', `${base}/a?prevExist=false`, 'value=1')
  t.equal((await ask('GET', `${base}?wait=true&recursive=true&waitIndex=${index}`)).body, body)

  const old = await serve(t, endpoints, env)
  for (const path of ['new', UNKNOWN]) t.equal((await ask('GET', `${old.url}/${path}`)).status, 500)
  const line = `etcd at ${endpoints[0]} does not serve the v2 API; set --etcd-api (DISC_ETCD_API) to 3`
  t.strictSame(old.logged, [`GET /new: ${line}`, `GET /(token): ${line}`])
})
