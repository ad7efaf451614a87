// Ports and routes through Debian's HAProxy, with the real fleetctl, appd, fleet and etcd.

import { generateKeyPairSync, hash } from 'node:crypto'
import { once } from 'node:events'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { tryTool } from '#lib/host/run.ts'
import { makeCertificate } from '#lib/tls/certificate.ts'
import { freePort } from '../bench/etcd/host/stage.ts'
import { findIngress } from '../compat/lib/ingress.ts'
import { until } from '../fleet/lib/live.ts'
import { expectedText } from '../lib/expected.ts'
import { patience } from '../lib/pace.ts'
import { testCertificate } from '../lib/tls/certificates.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'
import { Proxies, ROUND_MS, visit } from './lib/proxies.ts'

const SOON_MS = patience(30_000)

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 2, images: ['web:1', 'api:1'] })
const [proxies, laptop] = [await Proxies.open(cluster), await Laptop.open(cluster)]
const [first, second] = cluster.machines
const [target, published] = [await freePort(), proxies.offset + 81]
const servers = []
t.teardown(async () => {
  for (const server of servers) server.close().closeAllConnections()
  await laptop.docker.close()
  await cluster.close()
  await proxies.close()
})
const test = (name, run) => t.test(name, { timeout: patience(120_000) }, run)
const get = async (url, more) => (await proxies.visit(url, first, more)).body
const answers = (url, body, more) =>
  until(async () => (await get(url, more).catch(() => '')) === body, SOON_MS)
const says = (app, pattern) => until(async () => pattern.test(await laptop.fleetctl(`apps ${app}`)), SOON_MS)
const configOf = ({ root }) => readFile(`${root}/run/ingress/haproxy.cfg`, 'utf8')
const SHOP = { web: { ports: [{ target, published: `${published}` }] }, api: {} }

/** Starts a server that says its word, and echoes a WebSocket's bytes. */
async function instance(word, address, port = target) {
  const server = createServer(({ url, headers }, response) =>
    response.end(url === '/headers' ? JSON.stringify(headers) : word),
  )
  server.on('upgrade', ({ headers }, socket) => {
    const accept = hash(
      'sha1',
      `${headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`,
      'base64',
    )
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`,
    )
    socket.on('error', () => {}).pipe(socket)
  })
  await once(server.listen(port, address), 'listening')
  servers.push(server)
  return server
}

test('a port needs the extension, and then answers on every machine that has it', async t => {
  await instance('web', '127.0.1.1')
  await instance('api', '127.0.1.2')
  proxies.names.set('web.shop', ['127.0.1.1']).set('api.shop', ['127.0.1.2'])
  await laptop.write(SHOP)
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^1 ports and routes: they need the extension ingress.*\nNothing was/,
  )
  await proxies.install([first])
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^0 .*note: ports and routes do not answer on core-02.*\nport \d+ -> web:\d+, PUBLIC on all machines\nshop runs/s,
  )
  const onPort = machine =>
    visit('http://any/', proxies.addressOf(machine), published).then(({ body }) => body, String)
  await until(async () => (await onPort(first)) === 'web', SOON_MS)

  const holder = await instance('another program', proxies.addressOf(second), published)
  await proxies.install([second])
  await says(
    'shop',
    new RegExp(
      `has trouble\n.*port ${published} is not published on core-02: another program holds it\n`,
      's',
    ),
  )
  t.strictSame([await onPort(first), await onPort(second)], ['web', 'another program'])
  holder.close()
  await until(async () => (await onPort(second)) === 'web', SOON_MS)
  await says('shop', /^0 shop: revision 1, running\n/)
})

test('routes go by name and by the longest path', async t => {
  const routes = `--route http://shop.test=web --route http://shop.test/api=api:${target} --route shop.test/safe=web`
  const { cert, key, ca } = testCertificate('shop', { hosts: ['shop.test'] })
  await writeFile(`${laptop.folder}/shop.pem`, key + cert)
  const before = cluster.containers
  const said = await laptop.fleetctl(`deploy -y ${routes} --certificate shop.test=shop.pem`)
  t.match(
    said,
    /^0 .*\+ https:\/\/shop.test\/safe +-> web:\d+ \(your certificate\)\n +- port.*certificate: \d+ days, your own\n/s,
  )
  t.strictSame(cluster.containers, before, 'a route restarts nothing')
  await answers('http://shop.test/', 'web')
  const paths = ['/api', '/api/', '/api/v1', '/apiary']
  t.strictSame(await Promise.all(paths.map(path => get(`http://shop.test${path}`))), [
    'api',
    'api',
    'api',
    'web',
  ])
  t.equal(await get('http://shop.test/', { headers: { host: 'SHOP.test.:8080' } }), 'web')
  t.match(await proxies.visit('http://other.test/', first), { status: 404 })
  t.match(await proxies.visit('http://shop.test/safe/x', first), {
    status: 308,
    headers: { location: 'https://shop.test/safe/x' },
  })
  t.equal(await get('https://shop.test/safe', { ca }), 'web')
  await t.rejects(get('https://other.test/', { ca }), /unrecognized name/)
  const forged = {
    'x-forwarded-for': '192.0.2.1',
    'x-forwarded-proto': 'https',
    'x-forwarded-host': 'a',
    forwarded: 'for=a',
    'x-real-ip': 'a',
  }
  t.strictSame(JSON.parse(await get('http://shop.test/headers', { headers: forged })), {
    host: 'shop.test',
    'x-forwarded-for': '127.0.0.1',
    'x-forwarded-proto': 'http',
    'x-real-ip': '127.0.0.1',
  })
  await laptop.fleetctl('apps --json shop')
  t.notMatch(laptop.printed + cluster.log, key.split('\n')[1], 'the key is shown nowhere')
})

test('trusted proxies and the access log are remembered, until they are taken back', async t => {
  const balancer = { headers: { 'x-forwarded-for': '192.0.2.1', 'x-forwarded-proto': 'https' } }
  const statusIs = status =>
    until(
      async () => (await proxies.visit('http://shop.test/safe?secret', first, balancer)).status === status,
      SOON_MS,
    )
  t.match(
    await laptop.fleetctl('deploy -y --trusted-proxy 127.0.0.1,2001:DB8::/32 --access-log'),
    /^0 .*\+ trusted proxies +127.0.0.1, 2001:db8::\/32\n +\+ access log\n.*\ntrusted proxies: .*\naccess log: on\n/s,
  )
  await statusIs(200)
  await until(
    () =>
      proxies.log.lines.some(line => line.startsWith('shop.web 200 GET shop.test/safe: served (192.0.2.1, ')),
    SOON_MS,
  )
  t.equal(await laptop.fleetctl('deploy -y'), '0 shop: nothing to do\n')
  t.match(
    await laptop.fleetctl('deploy -y --trusted-proxy= --access-log=false'),
    /^0 .*- trusted proxies.*- access log/s,
  )
  await statusIs(308)
})

test('a certificate may come in two files, or joined without a newline', async t => {
  const { cert, key, ca } = testCertificate('two', { hosts: ['shop.test'] })
  const files = { 'chain.pem': cert + ca, 'key.pem': key, 'joined.pem': cert.trimEnd() + key }
  for (const [name, text] of Object.entries(files)) await writeFile(`${laptop.folder}/${name}`, text)
  const plan = word => laptop.fleetctl(`deploy --dry-run --certificate https://SHOP.test=${word}`)
  const [two, joined] = [await plan('chain.pem,key.pem'), await plan('joined.pem')]
  for (const said of [two, joined]) t.match(said, /^0 .*~ https:\/\/shop.test\/safe +a new certificate/s)
  t.strictSame(
    [two, joined].map(said => said.includes('lacks the certificate of its issuer')),
    [false, true],
  )
  t.match(await plan('chain.pem,absent.pem'), /^1 absent.pem: no such file.*Nothing was changed\n$/)
})

test('bad routes and certificates change nothing', async t => {
  const before = await configOf(first)
  const [mine, other] = [
    testCertificate('a', { hosts: ['shop.test'] }),
    testCertificate('b', { hosts: ['b.test'] }),
  ]
  for (const [text, why] of [
    [mine.cert + other.key, 'its key does not fit the certificate'],
    [other.cert + other.key, 'it is not a certificate for shop.test'],
    [mine.cert, 'it has no unencrypted key'],
  ]) {
    await writeFile(`${laptop.folder}/bad.pem`, text)
    t.match(await laptop.fleetctl('deploy -y --certificate shop.test=bad.pem'), `1 bad.pem: ${why}`)
  }
  for (const route of ['a.test/x\n\thttp-request', 'a.test/}#', "a.test/'$HOME", '-i', '192.0.2.1'])
    t.match(await laptop.fleetctl(`deploy -y --route=${route}=web`), /^1 --route .*Nothing was changed/s)
  await laptop.write({ web: { ports: [{ target, published: '80' }] } }, 'chat')
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^1 services.web.ports: port 80 belongs to the routes of the app shop/,
  )
  t.match(
    await laptop.fleetctl('deploy -y --route http://shop.test/api/=web'),
    /^1 --route shop.test\/api: the app shop has this/,
  )
  t.equal(await configOf(first), before)
})

test('no request fails while instances change, are absent, and another app gets a route', async t => {
  const socket = connect(proxies.offset + 80, proxies.addressOf(first))
  socket.write(
    'GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: b3Jsb3Atb3Jsb3Atb3Jsbw==\r\n\r\n',
  )
  t.match(`${await once(socket, 'data')}`, /^HTTP\/1.1 101/)
  t.teardown(() => void socket.destroy())
  const [seen, pending, { starts }] = [new Map(), [], proxies]
  const count = word => seen.set(word, (seen.get(word) ?? 0) + 1)
  const ask = () =>
    get('http://shop.test/api', { method: pending.length % 2 ? 'POST' : 'GET' }).then(count, count)
  const timer = setInterval(() => pending.push(ask()), 50)
  t.teardown(() => clearInterval(timer))

  t.match(await laptop.fleetctl('deploy -y --route http://chat.test=web'), /^0 /)
  proxies.names.set('web.chat', ['127.0.1.1'])
  await answers('http://chat.test/', 'web')
  socket.write('still there')
  t.equal(`${await once(socket, 'data')}`, 'still there', 'a WebSocket outlives the reload')

  const config = await configOf(first)
  const newer = await instance('newer', '127.0.1.3')
  proxies.names.set('api.shop', ['127.0.1.3'])
  await until(() => seen.has('newer'), SOON_MS)
  proxies.names.set('api.shop', [])
  // These are the unit's pause after a drain, and the time until the next version has passed.
  await pause(3_000)
  newer.close().closeAllConnections()
  await pause(5_000)
  await instance('newest', '127.0.1.4')
  proxies.names.set('api.shop', ['127.0.1.4'])
  await until(() => seen.has('newest'), SOON_MS)
  clearInterval(timer)
  await Promise.all(pending)
  t.comment(`${pending.length} requests: ${[...seen].join(' ')}`)
  t.strictSame([...seen.keys()], ['api', 'newer', 'newest'])
  t.strictSame(
    [await configOf(first), proxies.starts],
    [config, starts],
    'instances come and go without a reload',
  )
})

test('while a roll-out changes the port, old and new instances are both reached', async t => {
  const port = await freePort()
  await instance('moved', '127.0.1.5', port)
  await laptop.write({ web: { environment: { HANG: '1' }, healthcheck: { test: ['CMD', 'true'] } } }, 'chat')
  t.match(await laptop.fleetctl(`deploy -y --no-block --route http://chat.test=web:${port}`), /^0 /)
  proxies.names.set('web.chat', ['127.0.1.1', '127.0.1.5'])
  const seen = new Set()
  await until(async () => seen.add(await get('http://chat.test/', { method: 'POST' })).size > 1, SOON_MS)
  t.strictSame([...seen].sort(), ['moved', 'web'])
  t.match(await laptop.fleetctl('rollback chat'), /^0 /)
  await until(async () => !(await configOf(first)).includes(`internal:${port} `), SOON_MS)
})

test('the proxy outlives appd, appd replaces a dead proxy, and one app cannot take the others down', async t => {
  const { starts } = proxies
  await cluster.killAppd(first)
  t.equal(await get('http://shop.test/'), 'web')
  await cluster.startAppd(first, ROUND_MS)
  // OpenSSL takes no key as short as this.
  const keys = generateKeyPairSync('rsa', { modulusLength: 512 })
  const times = { notBeforeMs: 0, notAfterMs: Date.now() + 86_400_000 }
  const request = {
    commonName: 'odd',
    hosts: ['odd.test'],
    serial: Buffer.of(1),
    isAuthority: false,
    ...times,
  }
  const issuer = { commonName: 'ca', key: generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey }
  const cert = makeCertificate({ ...request, publicKey: keys.publicKey }, issuer)
  await writeFile(`${laptop.folder}/odd.pem`, cert + keys.privateKey.export({ type: 'pkcs8', format: 'pem' }))
  await laptop.write({ web: {} }, 'odd')
  t.match(await laptop.fleetctl('deploy -y --route odd.test=web:80 --certificate odd.test=odd.pem'), /^0 /)
  await says('odd', /the proxy on core-01, core-02 refuses this app: .*key too small/)
  t.equal(await get('http://shop.test/'), 'web')
  t.equal(proxies.starts, starts)
  await proxies.kill(first)
  await answers('http://shop.test/', 'web')
})

test('the proxy follows the apps after its extension was missing for a moment', async t => {
  const { starts } = proxies
  // systemd-sysext unmerges all extensions while it adds another.
  await rm(`${first.root}/hook`)
  await says('odd', /the proxy on core-02 refuses/)
  await proxies.install([first])
  t.match(await laptop.fleetctl('undeploy -y chat'), /^0 /)
  await until(async () => (await proxies.visit('http://chat.test/', first)).status === 404, SOON_MS)
  t.equal(proxies.starts, starts)
})

test('after the last app no proxy runs, and no key is left', async t => {
  for (const app of ['shop', 'odd']) await laptop.fleetctl(`undeploy -y ${app}`)
  const left = async () =>
    (await Promise.all(cluster.machines.map(({ root }) => readdir(`${root}/run/ingress`)))).flat()
  await until(async () => (await left()).length === 0, SOON_MS)
  t.strictSame(
    cluster.machines.filter(machine => proxies.runs(machine)),
    [],
  )
})

test('HAProxy accepts the texts that config.test.ts expects', async t => {
  const { folder } = cluster.fleet
  for (const ending of ['list', 'acl', 'map', 'html']) await writeFile(`${folder}/empty.${ending}`, '')
  for (const name of ['routes.cfg', 'ports.cfg']) {
    const text = expectedText(`haproxy/${name}`)
      .replaceAll(/\/run\/ingress\/\w+\.(list|acl|map|html)/g, `${folder}/empty.$1`)
      .replaceAll('192.0.2.53:53', first.proxy.nameServer)
    await writeFile(`${folder}/${name}`, text)
    const { status, stderr } = await tryTool(`${await findIngress()}/haproxy`, [
      '-c',
      '-f',
      `${folder}/${name}`,
    ])
    t.equal(status, 0, name, { stderr })
  }
})
