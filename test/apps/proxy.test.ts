// What Debian's HAProxy does with requests under our configuration. ingress.test.ts has the way there from fleetctl.

import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect as connectH2, createServer as createH2 } from 'node:http2'
import { createServer as createTls } from 'node:https'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import t from 'tap'
import { makeCertificate } from '#lib/tls/certificate.ts'
import { freePort } from '../bench/etcd/host/stage.ts'
import { until } from '../fleet/lib/live.ts'
import { patience } from '../lib/pace.ts'
import { testCertificate } from '../lib/tls/certificates.ts'
import { HOST, LoneProxy } from './lib/haproxy.ts'
import { visit } from './lib/proxies.ts'

const SOON_MS = patience(20_000)
const BALANCER = '127.0.0.2'
const OTHER = 'If the port speaks TLS, route to https://SERVICE; if gRPC or only HTTP/2, to h2c://SERVICE'
const TOO_LARGE = 'has over 55 kB of headers, or over 1000 of them'
const NO_ANSWER = `the service closed the connection without an answer. ${OTHER}`
const BAD_ANSWER = `the answer is invalid, or ${TOO_LARGE}. ${OTHER}`
const NO_INSTANCE = 'no instance accepted a connection in about a minute'
const ROOMY = { maxHeaderSize: 1 << 20 }

t.setTimeout(patience(120_000))
const servers = []
const hits = new Map()

async function listening(server) {
  await once(server.listen(0, HOST), 'listening')
  servers.push(server)
  return server.address().port
}

function serve({ url, headers, socket }, response) {
  hits.set(url, (hits.get(url) ?? 0) + 1)
  const [, kind, count] = url.split(/[/?]/)
  if (kind === 'crash') return void socket.destroy()
  if (kind === 'cut') return void response.write('half', () => socket.destroy())
  if (kind === 'status') response.statusCode = Number(count)
  if (kind === 'bytes') response.setHeader('x-large', 'x'.repeat(Number(count)))
  if (kind === 'count') for (let at = 0; at < Number(count); at++) response.setHeader(`x-${at}`, 'x')
  response.end(JSON.stringify(headers))
}

const http = createServer(ROOMY, serve)
http.maxHeadersCount = 0
http.keepAliveTimeout = 2_000
const grpc = createH2().on('stream', (stream, headers) => {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '5', 'grpc-message': headers.te }))
  stream.pipe(stream)
})
const ports = {
  http: await listening(http),
  grpc: await listening(grpc),
  tls: await listening(createTls(testCertificate('own', { isUnsigned: true }), serve)),
  closed: await freePort(),
}
const [published, logged] = [await freePort(), await freePort()]
const route = (app, target, more) => ({
  app,
  service: 'web',
  host: `${app}.test`,
  path: '',
  isPlain: true,
  target,
  ...more,
})
const TRUSTING = { trustedProxies: [BALANCER, '198.51.100.0/24', '2001:db8:1::/48'] }
const wants = {
  routes: [
    route('shop', ports.http),
    route('safe', ports.http, { isPlain: false, ...TRUSTING }),
    route('other', ports.http, { host: 'safe.test', path: '/other', isPlain: false }),
    route('seen', ports.http, { hasAccessLog: true }),
    route('grpc', ports.grpc, { protocol: 'h2c' }),
    route('tls', ports.tls, { protocol: 'https' }),
    route('to-grpc', ports.grpc),
    route('to-tls', ports.tls),
    route('not-tls', ports.http, { protocol: 'https' }),
    route('not-h2', ports.http, { protocol: 'h2c' }),
    route('down', ports.closed),
  ],
  ports: [
    { app: 'down', service: 'db', address: '', published, target: ports.closed },
    { app: 'seen', service: 'db', address: '', published: logged, target: ports.http, hasAccessLog: true },
  ],
}
const { cert, key, ca } = testCertificate('safe', { hosts: ['safe.test', 'grpc.test'] })
const certificates = new Map(['safe.test', 'grpc.test'].map(host => [host, cert + key]))
certificates.set('rsa.test', rsaCertificate('rsa.test'))
// A request waits for 3 s.
const proxy = await LoneProxy.start({ wants, certificates, timeFactor: 1 / 20 })
const { offset, log } = proxy
t.teardown(async () => {
  for (const server of servers) server.close()
  await proxy.close()
})

function rsaCertificate(host) {
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const times = { notBeforeMs: 0, notAfterMs: Date.now() + 86_400_000 }
  const request = { commonName: host, hosts: [host], serial: Buffer.of(1), isAuthority: false, ...times }
  const issuer = { commonName: 'ca', key: generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey }
  return (
    makeCertificate({ ...request, publicKey }, issuer) + privateKey.export({ type: 'pkcs8', format: 'pem' })
  )
}

const get = (url, more) =>
  visit(url, HOST, offset + (url.startsWith('https') ? 443 : 80), { ca, ...ROOMY, ...more })
const statusOf = async (url, more) => (await get(url, more)).status
const raw = (request, port = offset + 80) => {
  const socket = connect(port, HOST)
  socket.write(request, 'latin1')
  return text(socket).catch(() => '')
}

/** Returns the lines that some work causes, without their figures. A last request shows that no other is to come. */
async function linesOf(count, work) {
  log.lines.length = 0
  await work()
  await until(() => log.lines.length >= count, SOON_MS).catch(() => {})
  await get('http://seen.test/end')
  await until(() => log.lines.some(line => line.includes('seen.test/end')), SOON_MS)
  return log.lines
    .filter(line => !line.includes('seen.test/end'))
    .map(line => line.replace(/, \d+ ms, \d+ bytes\)$/, ')'))
}

t.test('a request that kills its worker is delivered once, and logged without its query', async t => {
  const lines = await linesOf(1, async () => {
    t.match(await raw('GET /crash?token=secret HTTP/1.0\r\nHost: shop.test\r\n\r\n'), /^HTTP\/1.1 502 /)
  })
  t.equal(hits.get('/crash?token=secret'), 1)
  t.strictSame(lines, [`shop.web 502 GET shop.test/crash: ${NO_ANSWER} (${HOST})`])
})

t.test('a request waits for an instance that runs and does not listen yet', async t => {
  const late = createServer(serve)
  const lines = await linesOf(0, async () => {
    const waiting = statusOf('http://down.test/late', { method: 'POST' })
    // The proxy has taken the request above by the time it answers this one.
    await get('http://shop.test/')
    late.listen(ports.closed, HOST)
    t.equal(await waiting, 200)
  })
  await once(late.close(), 'close')
  t.strictSame([hits.get('/late'), lines], [1, []])
})

t.test('the proxy closes an idle connection before a service would', async t => {
  const [[{ socket }]] = await Promise.all([once(http, 'request'), get('http://shop.test/')])
  const closer = await new Promise(done => {
    socket.once('timeout', () => done('the service')).once('close', () => done('the proxy'))
    if (socket.destroyed) done('the proxy')
  })
  t.equal(closer, 'the proxy')
})

t.test('each error of the proxy has a line with its cause', async t => {
  const urls = ['to-grpc', 'to-tls', 'not-tls', 'not-h2', 'down', 'none'].map(name => `http://${name}.test/x`)
  const lines = await linesOf(8, async () => {
    const [statuses] = await Promise.all([Promise.all(urls.map(url => statusOf(url))), raw('x', published)])
    t.strictSame(statuses, [502, 502, 503, 503, 503, 404])
    await t.rejects(get('http://shop.test/cut'), /aborted/)
  })
  t.strictSame(
    lines.sort(),
    [
      '- 404 GET none.test/x: no app has this address',
      `down.db port ${published}: ${NO_INSTANCE}`,
      `down.web 503 GET down.test/x: ${NO_INSTANCE}`,
      `not-h2.web 503 GET not-h2.test/x: ${NO_INSTANCE}, or the port does not speak HTTP/2`,
      `not-tls.web 503 GET not-tls.test/x: ${NO_INSTANCE}, or the port does not speak TLS`,
      'shop.web 200 GET shop.test/cut: the service broke the connection off',
      `to-grpc.web 502 GET to-grpc.test/x: ${BAD_ANSWER}`,
      `to-tls.web 502 GET to-tls.test/x: ${NO_ANSWER}`,
    ].map(line => `${line} (${HOST})`),
  )
})

t.test(
  'a visitor who leaves a port before an instance has it is not taken for a fault of the instance',
  async t => {
    const lines = await linesOf(1, async () => {
      const socket = connect(published, HOST)
      await once(socket, 'connect')
      // The proxy has taken the connection above by the time it answers this request.
      await get('http://shop.test/')
      socket.end()
    })
    t.strictSame(lines, [`down.db port ${published}: the visitor left (${HOST})`])
  },
)

t.test("a visitor's text stays on its line, and cannot pose as an app or push the cause out", async t => {
  const lines = await linesOf(2, async () => {
    await raw('GET /%0a HTTP/1.1\r\nHost: a\x9b2j\xff\r\nConnection: close\r\n\r\n')
    await raw(`GET /${'x'.repeat(30_000)} HTTP/1.1\r\nHost: ${'h'.repeat(9000)}\r\nConnection: close\r\n\r\n`)
  })
  t.equal(lines[0], `- no request was read: it is invalid, took over a minute, or ${TOO_LARGE} (${HOST})`)
  t.match(lines[1], /^- 404 GET h{253}\/x+: no app has this address/)
})

t.test('only an app with an access log has lines for what is served', async t => {
  const lines = await linesOf(3, async () => {
    for (const path of ['/', '/status/404', '/status/500']) await get(`http://shop.test${path}`)
    await get('http://safe.test/')
    await get('http://seen.test/a')
    await get('http://seen.test/status/500')
    await raw('GET / HTTP/1.0\r\n\r\n', logged)
  })
  t.strictSame(lines.sort(), [
    `seen.db port ${logged}: served (127.0.0.1)`,
    'seen.web 200 GET seen.test/a: served (127.0.0.1)',
    'seen.web 500 GET seen.test/status/500: served (127.0.0.1)',
  ])
})

t.test('large and many headers pass both ways, and the line names the limit', async t => {
  const many = Object.fromEntries(Array.from({ length: 950 }, (_, at) => [`x-${at}`, 'x'.repeat(50)]))
  const cookie = 'x'.repeat(55_000)
  t.equal((await get('http://shop.test/bytes/55000')).headers['x-large'], cookie)
  t.equal((await get('http://shop.test/count/950')).headers['x-949'], 'x')
  for (const headers of [many, { cookie }])
    t.has(JSON.parse((await get('http://shop.test/', { headers })).body), headers)

  const session = connectH2(`https://${HOST}:${offset + 443}`, { ca, servername: 'safe.test' })
  t.teardown(() => session.destroy())
  const stream = session.request({ ':authority': 'safe.test', ':path': '/bytes/55000', cookie })
  const [[answer], body] = await Promise.all([once(stream, 'response'), text(stream)])
  t.ok(answer['x-large'] === cookie && JSON.parse(body).cookie === cookie, 'also by HTTP/2')

  const lines = await linesOf(3, async () => {
    t.equal(await statusOf('http://shop.test/bytes/70000'), 502)
    t.equal(await statusOf('http://shop.test/count/1100'), 502)
    await get('https://safe.test/', { headers: { cookie: cookie + cookie } }).catch(() => {})
  })
  t.strictSame(lines.sort(), [
    `safe.web no request was read: it is invalid, took over a minute, or ${TOO_LARGE} (${HOST})`,
    `shop.web 502 GET shop.test/bytes/70000: ${BAD_ANSWER} (${HOST})`,
    `shop.web 502 GET shop.test/count/1100: ${BAD_ANSWER} (${HOST})`,
  ])
})

t.test('gRPC streams both ways and keeps its trailers, with TLS and without', async t => {
  for (const origin of [`https://${HOST}:${offset + 443}`, `http://${HOST}:${offset + 80}`]) {
    const session = connectH2(origin, { ca, servername: 'grpc.test' })
    const lines = await linesOf(0, async () => {
      const call = { ':method': 'POST', ':authority': 'grpc.test', ':path': '/a.B/C', te: 'trailers' }
      const stream = session.request({ ...call, 'content-type': 'application/grpc' })
      for (const message of ['one', 'two']) {
        stream.write(message)
        t.equal(`${await once(stream, 'data')}`, message)
      }
      const [trailers] = await once(stream.end().resume(), 'trailers')
      t.strictSame([trailers['grpc-status'], trailers['grpc-message']], ['5', 'trailers'])
      await new Promise(done => session.close(done))
    })
    t.strictSame(lines, [])
  }
})

t.test('a service that speaks TLS is reached, whoever has signed its certificate', async t => {
  t.equal(JSON.parse((await get('http://tls.test/')).body).host, 'tls.test')
})

t.test('forwarding headers are believed only from the proxies that the app trusts', async t => {
  const seen = async (url, localAddress, headers) => {
    const { status, body } = await get(url, { localAddress, headers })
    if (status !== 200) return status
    const { host: _, connection: __, ...got } = JSON.parse(body)
    return Object.values(got).join(' ')
  }
  const from = address => ({
    'x-forwarded-for': address,
    'x-forwarded-proto': 'https',
    'x-real-ip': '192.0.2.66',
    'x-forwarded-host': 'forged',
    forwarded: 'for=forged',
  })
  for (const [sent, visitor] of [
    ['192.0.2.1', '192.0.2.1'],
    ['192.0.2.1:4711', '192.0.2.1'],
    ['192.0.2.66, 2001:db8:2::1', '2001:db8:2::1'],
    ['192.0.2.66, 192.0.2.1, 2001:db8:1::1, 198.51.100.7', '192.0.2.1'],
    [['198.51.100.7', '192.0.2.1'], '192.0.2.1'],
    ['192.0.2.66, 198.51.100.7, unknown', BALANCER],
  ])
    t.equal(await seen('http://safe.test/', BALANCER, from(sent)), `${visitor} https ${visitor}`, `${sent}`)
  t.strictSame(
    {
      onlyRealIp: await seen('https://safe.test/', BALANCER, { 'x-real-ip': '192.0.2.1' }),
      plainVisitor: await seen('https://safe.test/', BALANCER, { 'x-forwarded-proto': 'http' }),
      silentBalancer: await seen('http://safe.test/', BALANCER, {}),
      stranger: await seen('https://safe.test/', HOST, from('192.0.2.1')),
      plainStranger: await seen('http://safe.test/', HOST, from('192.0.2.1')),
      otherAppOfTheHost: await seen('https://safe.test/other', BALANCER, from('192.0.2.1')),
    },
    {
      onlyRealIp: '192.0.2.1 https 192.0.2.1',
      plainVisitor: 308,
      silentBalancer: 308,
      stranger: `${HOST} https ${HOST}`,
      plainStranger: 308,
      otherAppOfTheHost: `${BALANCER} https ${BALANCER}`,
    },
  )
})

t.test('no spelling of a forwarding header gets past ours', async t => {
  const forged = 'X_Forwarded_For x-forwarded_proto X_FORWARDED-Host X.Real.IP x_real_ip Forwarded'.split(' ')
  const own = ['x_api_key', 'x-forwardedness', 'x-real-ips', 'forwarded-by']
  const headers = Object.fromEntries([...forged, ...own].map(name => [name, '192.0.2.66']))
  const { host: _, connection: __, ...got } = JSON.parse((await get('http://shop.test/', { headers })).body)
  t.strictSame(Object.keys(got), [...own, 'x-forwarded-for', 'x-forwarded-proto', 'x-real-ip'])
})

t.test('TLS 1.2 takes only ciphers with forward secrecy and authenticated encryption', async t => {
  const isTaken = async (servername, ciphers) => {
    const options = { servername, ciphers, maxVersion: 'TLSv1.2', rejectUnauthorized: false }
    const socket = connectTls(offset + 443, HOST, options)
    const error = await once(socket, 'secureConnect').then(() => undefined, String)
    socket.destroy()
    if (error !== undefined) t.match(error, /handshake failure/)
    return error === undefined
  }
  for (const [host, ciphers, wanted] of [
    ['rsa.test', 'ECDHE-RSA-AES128-GCM-SHA256', true],
    ['rsa.test', 'ECDHE-RSA-CHACHA20-POLY1305', true],
    ['safe.test', 'ECDHE-ECDSA-AES256-GCM-SHA384', true],
    ['rsa.test', 'AES128-SHA', false],
    ['rsa.test', 'AES128-GCM-SHA256', false],
    ['rsa.test', 'ECDHE-RSA-AES128-SHA256', false],
    ['safe.test', 'ECDHE-ECDSA-AES128-SHA', false],
  ])
    t.equal(await isTaken(host, ciphers), wanted, ciphers)
})

t.test('a request that has waited in vain is told when to come again', async t => {
  t.match(await get('http://down.test/'), { status: 503, headers: { 'retry-after': '30' } })
})
