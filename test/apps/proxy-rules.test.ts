// What Debian's HAProxy does with the rules of x-routes, by HTTP/1 and HTTP/2. The routes come from the real translation.

import { once } from 'node:events'
import { createServer, request, type ServerResponse } from 'node:http'
import { connect as connectH2 } from 'node:http2'
import { request as requestTls } from 'node:https'
import { connect } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import { createGunzip, gunzipSync } from 'node:zlib'
import t from 'tap'
import { readCertificate } from '#lib/apps/ingress/pem.ts'
import { wantsOf } from '#lib/apps/ingress/wants.ts'
import { configOf } from '../../daemons/apps/ingress/config.ts'
import { until } from '../fleet/lib/live.ts'
import { revisionOf } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { testCertificate } from '../lib/tls/certificates.ts'
import { HOST, LoneProxy } from './lib/haproxy.ts'

const [BALANCER, OFFICE] = ['127.0.0.2', '127.0.0.3']
const PASSWORD = `a:b 'c" #%[src] \\ é`
const PAGE = 'the same line again\n'.repeat(500)
const NAMES = ['shop', 'www.shop', 'admin.shop', 'office', 'both', 'old', 'gone.shop'].map(
  one => `${one}.test`,
)

t.setTimeout(patience(120_000))
const reached = []
let stream: ServerResponse
const server = createServer(({ url, headers }, response) => {
  reached.push(headers.host)
  const [, kind, ...type] = url.split('/')
  if (type.length > 0) response.setHeader('content-type', type.join('/'))
  if (kind === 'stream') stream = response
  if (kind === 'stream') response.write('first\n')
  else response.end(kind === 'page' ? PAGE : JSON.stringify(headers))
})
await once(server.listen(0, HOST), 'listening')
const to = `web:${server.address().port}`
const named = testCertificate('named', { hosts: NAMES })
const wild = testCertificate('wild', { hosts: ['*.shop.test', '*.team.test'] })
const own = Object.fromEntries(
  ['*.shop.test', '*.team.test'].map(host => [host, readCertificate(host, wild.cert + wild.key).pem]),
)

function app(name, entries, choices = {}) {
  const options = {
    app: name,
    top: { 'x-routes': entries },
    choices: { acme: 'https://ca.test', ...choices },
  }
  const revisions = new Map([[1, revisionOf({ web: {} }, options)]])
  return { name, head: { phase: 'running', good: 1, target: 1, last: 1 }, revisions }
}

const users = [`ann:${PASSWORD}`, 'bob:second']
const allow = [OFFICE, '198.51.100.0/24', '2001:db8::/32']
const wants = wantsOf([
  app('a', [{ from: 'http://a.test', to, compress: true }]),
  app(
    'shop',
    [
      { from: 'shop.test', to, compress: true },
      { from: 'www.shop.test', redirect: 'shop.test' },
      { from: 'old.test', redirect: 'shop.test', users },
      { from: 'http://www.plain.test', redirect: 'plain.test' },
      { from: 'http://plain.test', to, users },
      { from: 'admin.shop.test/app', to, users },
      { from: 'office.test', to, allow },
      { from: 'both.test', to, allow, users },
      { from: '*.team.test', to, users },
    ],
    {
      trustedProxies: [BALANCER],
      routes: { 'office.test/api': to, 'one.team.test/api': to },
      certificates: { '*.team.test': own['*.team.test'] },
    },
  ),
  app('tenants', [{ from: '*.shop.test', to }], { certificates: { '*.shop.test': own['*.shop.test'] } }),
])
wants.routes.sort((a, b) => Number(b.app === 'a') - Number(a.app === 'a'))
const proxy = await LoneProxy.start({
  wants,
  certificates: new Map([...NAMES.map(host => [host, named.cert + named.key]), ...Object.entries(own)]),
  write: (input, layout) => configOf({ ...input, thumbprint: 'PRINT', leftOut: ['gone.shop.test'] }, layout),
})
t.teardown(async () => {
  server.close().closeAllConnections()
  await proxy.close()
})
const ca = [named.ca, wild.ca]
const basic = login => ({ authorization: `Basic ${Buffer.from(login).toString('base64')}` })
const ANN = basic(`ann:${PASSWORD}`)

/** Returns when the headers have come. Port 80 has only HTTP/1. */
async function open(version, url, headers = {}, localAddress = HOST) {
  const { protocol, hostname, pathname, search } = new URL(url)
  const isTls = protocol === 'https:'
  const place = {
    host: HOST,
    port: proxy.offset + (isTls ? 443 : 80),
    servername: hostname,
    ca,
    localAddress,
  }
  if (version === 2 && isTls) {
    const session = connectH2(`https://${HOST}:${place.port}`, place)
    const body = session.request({ ':authority': hostname, ':path': pathname + search, ...headers })
    const [answer] = await once(
      body.on('close', () => session.close()),
      'response',
    )
    return { status: answer[':status'], headers: answer, body }
  }
  const send = isTls ? requestTls : request
  const options = { ...place, path: pathname + search, headers: { host: hostname, ...headers }, agent: false }
  const [body] = await once(send(options).end(), 'response')
  return { status: body.statusCode, headers: body.headers, body }
}

for (const version of [1, 2]) {
  const get = async (...words) => {
    const answer = await open(version, ...words)
    return { ...answer, body: await buffer(answer.body) }
  }
  const statusOf = async (...words) => (await get(...words)).status
  const wayOf = async (...words) => {
    const { status, headers } = await get(...words)
    return `${status} ${headers.location}`
  }

  t.test(`HTTP/${version}: a redirect takes one hop, and keeps path and query`, async t => {
    for (const scheme of ['http', 'https'])
      t.equal(
        await wayOf(`${scheme}://www.shop.test//a%20b/?c=%0d&d`),
        '308 https://shop.test//a%20b/?c=%0d&d',
      )
    t.equal(await wayOf('http://www.plain.test/a'), '308 http://plain.test/a')
    const ended = { 'x-forwarded-proto': 'https' }
    t.equal(await wayOf('http://www.plain.test/a', ended, BALANCER), '308 https://plain.test/a')
    t.equal(await wayOf('http://old.test/a'), '308 https://old.test/a')
    t.equal(await statusOf('https://old.test/a'), 401)
    t.equal(await wayOf('https://old.test/a', ANN), '308 https://shop.test/a')
  })

  t.test(
    `HTTP/${version}: only a user's own password lets it in, and the service does not get it`,
    async t => {
      const url = 'https://admin.shop.test/app'
      reached.length = 0
      const asked = await get(url)
      t.strictSame(
        [asked.status, asked.headers['www-authenticate']],
        [401, 'Basic realm="restricted", charset="UTF-8"'],
      )
      for (const login of [
        'ann:',
        'ann:second',
        `bob:${PASSWORD}`,
        'bob:secon',
        'bob:second ',
        'Bob:second',
        ':',
      ])
        t.equal(await statusOf(url, basic(login)), 401, login)
      for (const authorization of ['', 'Basic', 'Basic ,', ANN.authorization.replace('Basic', 'Bearer')])
        t.equal(await statusOf(url, { authorization }), 401, authorization)
      t.equal(await wayOf('http://admin.shop.test/app', ANN), '308 https://admin.shop.test/app')
      t.strictSame(reached, [])
      for (const headers of [
        ANN,
        basic('bob:second'),
        { authorization: ANN.authorization.replace('B', 'b') },
      ]) {
        const answer = await get(url, headers)
        t.strictSame([answer.status, answer.headers['cache-control']], [200, 'private'])
        t.equal(JSON.parse(answer.body).authorization, undefined)
      }
      t.equal(JSON.parse((await get('https://shop.test/', ANN)).body).authorization, ANN.authorization)
      const ended = { 'x-forwarded-proto': 'https' }
      t.equal(await statusOf('http://plain.test/', ended, BALANCER), 401)
      t.equal(await statusOf('http://plain.test/', { ...ended, ...ANN }, BALANCER), 200)
    },
  )

  t.test(
    `HTTP/${version}: allow goes by the visitor, on every path, also behind a trusted proxy`,
    async t => {
      const by = visitors => ({ 'x-forwarded-for': visitors })
      const cases = [
        [200, {}, OFFICE],
        [403, {}, HOST],
        [403, { ...by(OFFICE), 'x-real-ip': OFFICE }, HOST],
        [403, {}, BALANCER],
        [200, by('198.51.100.7'), BALANCER],
        [200, by('2001:db8::7'), BALANCER],
        [403, by('198.51.100.7, 192.0.2.1'), BALANCER],
        [403, by('198.51.100.7, unknown'), BALANCER],
      ]
      for (const path of ['/', '/api/a'])
        for (const [status, ...rest] of cases)
          t.equal(await statusOf(`https://office.test${path}`, ...rest), status, JSON.stringify(rest))
      t.equal(await statusOf('https://both.test/', ANN), 403)
      t.equal(await statusOf('https://both.test/', {}, OFFICE), 401)
      t.equal(await statusOf('https://both.test/', ANN, OFFICE), 200)
    },
  )

  t.test(`HTTP/${version}: a wildcard is one label, and gets nothing of an exact host`, async t => {
    t.equal(JSON.parse((await get('https://any.shop.test/')).body).host, 'any.shop.test')
    for (const url of [
      'http://a.b.shop.test/',
      'http://ashop.test/',
      'http://a.shop-test/',
      'http://team.test/',
    ])
      t.equal(await statusOf(url), 404, url)
    t.equal(await statusOf('https://admin.shop.test/other'), 404)
    t.equal(await statusOf('https://gone.shop.test/'), 404, 'nor of an app that HAProxy refuses')
    for (const url of ['https://any.team.test/', 'https://one.team.test/api']) {
      t.equal(await statusOf(url), 401, url)
      t.equal(await statusOf(url, ANN), 200, url)
    }
  })

  t.test(`HTTP/${version}: no spelling of a guarded host reaches a service`, async t => {
    reached.length = 0
    const spellings = {
      401: ['ADMIN.Shop.test', 'admin.shop.test.', 'admin.shop.test:443', 'admin.shop.test:.shop.test'],
      404: ['%61dmin.shop.test'],
    }
    for (const [status, hosts] of Object.entries(spellings))
      for (const host of hosts) {
        const headers = { [version === 2 ? ':authority' : 'host']: host }
        t.equal(await statusOf('https://shop.test/app', headers), Number(status), host)
      }
    t.strictSame(reached, [])
  })

  t.test(`HTTP/${version}: text is compressed for those who ask, and a stream is not held back`, async t => {
    const gzip = { 'accept-encoding': 'gzip, br' }
    for (const from of [HOST, BALANCER]) {
      const { headers, body } = await get('https://shop.test/page/text/html;charset=utf-8', gzip, from)
      t.strictSame([headers['content-encoding'], headers.vary], ['gzip', 'Accept-Encoding'])
      t.equal(`${gunzipSync(body)}`, PAGE)
      t.ok(body.length < PAGE.length / 10)
    }
    t.equal(`${(await get('https://shop.test/page/text/html')).body}`, PAGE)
    t.equal(`${(await get('https://shop.test/page/image/png', gzip)).body}`, PAGE)
    t.equal(`${(await get('https://office.test/page/text/html', gzip, OFFICE)).body}`, PAGE)
    for (const type of ['text/event-stream', 'text/html', 'application/json']) {
      const { headers, body } = await open(version, `https://shop.test/stream/${type}`, gzip)
      t.equal(headers['content-encoding'], type === 'text/event-stream' ? undefined : 'gzip')
      const plain = headers['content-encoding'] ? body.pipe(createGunzip()) : body
      let got = ''
      plain.on('data', chunk => (got += chunk))
      await until(() => got === 'first\n', patience(10_000))
      stream.write('second\n')
      await until(() => got === 'first\nsecond\n', patience(10_000))
      stream.end()
      await once(plain, 'end')
    }
  })
}

t.test('a request that names two hosts reaches no service', async t => {
  reached.length = 0
  const heads = [
    'GET http://plain.test/ HTTP/1.0\r\nHost: a.test',
    'GET / HTTP/1.0\r\nHost: plain.test\r\nHost: a.test',
    'GET / HTTP/1.0\r\nHost: plain.test,a.test',
    'GET http://plain.test/ HTTP/1.0',
  ]
  for (const head of heads) {
    const socket = connect(proxy.offset + 80, HOST)
    socket.write(`${head}\r\n\r\n`)
    t.match(await text(socket), /^HTTP\/1.1 40[014] /, head)
  }
  t.strictSame(reached, [])
})

t.test("ACME's path and the health path stay open, and the proxy answers both itself", async t => {
  reached.length = 0
  const bodyOf = async url => text((await open(1, url)).body)
  for (const host of ['both.test', 'www.shop.test']) {
    t.equal(await bodyOf(`http://${host}/.well-known/acme-challenge/abc`), 'abc.PRINT')
    t.equal(await bodyOf(`http://${host}/.well-known/orlop/health`), 'ok')
  }
  t.equal(
    await bodyOf('https://both.test/.well-known/acme-challenge/a/b'),
    'Your address is not allowed here.',
  )
  t.strictSame(reached, [])
})

t.test('the log says why a visitor was refused, and has no password', async t => {
  const { lines } = proxy.log
  for (const [url, headers] of [
    ['https://admin.shop.test/app/logged', {}],
    ['https://www.shop.test/logged', {}],
    ['https://admin.shop.test/app/logged', basic('ann:wrong')],
    ['https://office.test/logged', {}],
  ])
    await text((await open(1, url, headers)).body)
  await until(() => lines.some(line => line.includes('office.test/logged')), patience(10_000))
  t.strictSame(
    lines.filter(line => line.includes('/logged')).map(line => line.replace(/ \(.*/, '')),
    [
      'shop.web 401 GET admin.shop.test/app/logged: the name or the password is wrong',
      'shop.web 403 GET office.test/logged: the route does not allow this address',
    ],
  )
  t.notMatch(lines.join(), /second|Basic|%\[src]/)
})
