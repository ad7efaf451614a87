// `fleetctl maintenance` through Debian's HAProxy, by HTTP/1 and 2, with the real fleetctl, appd, fleet and etcd.

import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { Agent, createServer, get } from 'node:http'
import { type ClientHttp2Session, connect } from 'node:http2'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { appRow } from '../../daemons/fleetctl/dashboard/apps.ts'
import { freePort } from '../bench/etcd/host/stage.ts'
import { until } from '../fleet/lib/live.ts'
import { volume } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { testCertificate } from '../lib/tls/certificates.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'
import { Proxies } from './lib/proxies.ts'

/** All that HAProxy's parser or its formats could take for their own, filled up to the limit. */
const ODD = `\ufeff<p>é %[src] \${HOME} $PATH "'\\n # %\r\n\thttp-request deny\n`
const PAGE = ODD + 'x'.repeat(32 * 1024 - Buffer.byteLength(ODD))

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 2, images: ['web:1', 'web:2', 'db:1'] })
const [proxies, laptop, target] = [await Proxies.open(cluster), await Laptop.open(cluster), await freePort()]
const [first] = cluster.machines
const web = createServer((_, response) => response.end('web')).listen(target, '127.0.1.1')
t.teardown(async () => {
  web.close().closeAllConnections()
  await laptop.docker.close()
  await cluster.close()
  await proxies.close()
})
const test = (name, run) => t.test(name, { timeout: patience(180_000) }, run)
const { cert, key, ca } = testCertificate('shop', { hosts: ['safe.test'] })
const ROUTES = [
  { from: 'http://shop.test', to: `web:${target}` },
  { from: 'safe.test', to: `web:${target}`, users: ['ann:secret'] },
  { from: 'http://www.shop.test', redirect: 'shop.test' },
]
const authorization = `Basic ${btoa('ann:secret')}`

async function deploy(image: string): Promise<void> {
  await laptop.write({ web: { image }, db: { volumes: [volume('db', '/data')] } })
  const file = `${laptop.folder}/compose.yaml`
  await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), 'x-routes': ROUTES }))
  await done('deploy -y --certificate safe.test=safe.pem')
}

async function done(line: string): Promise<string> {
  const said = await laptop.fleetctl(line)
  if (!said.startsWith('0 ')) throw new Error(`${line}: ${said}`)
  return said
}

function statuses(url = 'http://shop.test/'): Promise<number[]> {
  const ask = machine =>
    proxies.visit(url, machine).then(
      ({ status }) => status,
      () => 0,
    )
  return Promise.all(cluster.machines.map(ask))
}

const served = (url?: string) => until(async () => `${await statuses(url)}` === '200,200', patience(30_000))

function openH2(): ClientHttp2Session {
  return connect(`https://${proxies.addressOf(first)}:${proxies.offset + 443}`, {
    ca,
    servername: 'safe.test',
  })
}

async function byH2(session: ClientHttp2Session, more: object = { authorization }) {
  const stream = session.request({ ':authority': 'safe.test', ...more })
  const [headers] = await once(stream, 'response')
  return { status: headers[':status'], headers, body: `${Buffer.concat(await stream.toArray())}` }
}

async function byH1(agent: Agent) {
  const request = get({
    agent,
    host: proxies.addressOf(first),
    port: proxies.offset + 80,
    headers: { host: 'shop.test' },
  })
  const [answer] = await once(request, 'response')
  await text(answer)
  return [answer.statusCode, request.reusedSocket]
}

test('it holds when the command ends, also on connections that are open', async t => {
  proxies.names.set('web.shop', ['127.0.1.1']).set('web.blog', ['127.0.1.1'])
  await proxies.install()
  await writeFile(`${laptop.folder}/safe.pem`, key + cert)
  await writeFile(`${laptop.folder}/page.html`, PAGE)
  await laptop.write({ web: {} }, 'blog')
  await done('deploy -y')
  t.match(await laptop.fleetctl('maintenance blog on'), /^1 blog has no route that could show a page/)
  await done(`deploy -y --route http://shop.test/blog=web:${target}`)
  await deploy('web:1')
  await served()

  t.match(
    await done('maintenance shop on --dry-run'),
    /^0 shop:\n {2}~ http:\/\/shop.test is to answer 503.*\n {2}~ https:\/\/safe.test is .*\n$/,
  )
  const [agent, session] = [new Agent({ keepAlive: true }), openH2()]
  t.teardown(() => session.destroy())
  t.strictSame([await byH1(agent), (await byH2(session)).status], [[200, false], 200])
  t.match(
    await done('maintenance shop on'),
    /\nshop is in maintenance, until fleetctl maintenance shop off\n$/,
  )
  t.strictSame(
    [await statuses(), await byH1(agent), (await byH2(session)).status],
    [[503, 503], [503, true], 503],
  )
  await done('maintenance shop off')
  t.strictSame(
    [await statuses(), await byH1(agent), (await byH2(session)).status],
    [[200, 200], [200, true], 200],
  )
  // A page of the user's takes a reload, after which an idle connection of HTTP/1 stays with the old process.
  await done('maintenance shop on --page page.html')
  t.strictSame(
    [await statuses(), await byH1(agent)],
    [
      [503, 503],
      [503, true],
    ],
  )
  agent.destroy()
})

test('the page is sent as it is, and only where the app would answer', async t => {
  const session = openH2()
  t.teardown(() => session.destroy())
  const headers = {
    'retry-after': '300',
    'cache-control': 'no-store',
    'content-type': 'text/html; charset=utf-8',
  }
  const two = await byH2(session)
  t.has(two, { status: 503, headers })
  t.ok(two.body === PAGE, 'by HTTP/2')
  const one = await proxies.visit('http://shop.test/order', first, { method: 'POST' })
  t.has(one, { status: 503, headers })
  t.ok(one.body === PAGE.slice(1), 'by HTTP/1, whose reader drops the byte order mark')
  t.equal((await byH2(session, {})).status, 401, 'the guard comes first')
  const others = {
    'http://shop.test/blog': 200,
    'http://shop.test/.well-known/orlop/health': 200,
    'http://shop.test/.well-known/acme-challenge/token': 200,
    'http://shop.test/.well-known/acme-challenge/a/b': 503,
    'http://www.shop.test/': 308,
  }
  for (const [url, status] of Object.entries(others)) t.strictSame(await statuses(url), [status, status], url)
  t.strictSame(
    proxies.log.lines.filter(line => line.includes(' 503 ')),
    [],
    'it is no failure for the log',
  )
})

test('it is no revision, and outlasts a deploy, a rollback and a restart of appd', async t => {
  t.match(await done('apps'), /\nblog .* running\nshop +1 .* running, in MAINTENANCE\n/)
  t.match(
    appRow(await cluster.settled('shop'), []).state,
    /^in maintenance, revision 1, running/,
    'the dashboard',
  )
  await deploy('web:2')
  t.match(
    laptop.printed.slice(-400),
    /MAINTENANCE since \d\d:\d\d UTC, by .*until fleetctl maintenance shop off\n/,
  )
  t.strictSame(await statuses(), [503, 503])
  await done('rollback shop')
  await cluster.restartAll()
  t.match(await done('apps shop'), /^0 shop: revision 1, running, in MAINTENANCE\n.*\nrevisions: 1, 2\n/s)
  t.strictSame(await statuses(), [503, 503])
  t.match(await done('maintenance shop off'), /\nshop is served\n$/)
  await served()
})

test('a bad page changes nothing, and undeploy ends it', async t => {
  const pages = { 'larger than 32 kB': `${PAGE}x`, empty: '', 'not text': Buffer.of(0xff, 0xfe) }
  for (const [why, page] of Object.entries(pages)) {
    await writeFile(`${laptop.folder}/bad.html`, page)
    t.match(await laptop.fleetctl('maintenance shop on --page bad.html'), `2 --page bad.html is ${why}`)
  }
  t.strictSame(await statuses(), [200, 200])
  await done('maintenance shop on')
  t.match(await proxies.visit('http://shop.test/', first), { status: 503, body: /Down for maintenance/ })
  await done('undeploy -y shop')
  t.notMatch(await done('apps'), /MAINTENANCE/)
  await deploy('web:1')
  await t.resolves(served())
})
