// A new version of a routed service is judged by the answers of real servers.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createH2c, createSecureServer } from 'node:http2'
import { createServer as createHttps } from 'node:https'
import { type AddressInfo, createServer as createTcp, type Server } from 'node:net'
import t, { type Test } from 'tap'
import type { Head } from '#lib/apps/head.ts'
import type { ContainerReport } from '#lib/apps/reports.ts'
import type { Route } from '#lib/apps/revision.ts'
import { faultOf } from '#lib/apps/rollout/failure.ts'
import { Timers } from '#lib/apps/rollout/timers.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import { badAnswerOf, routesToCompare, withAnswered } from '#lib/apps/status/answers.ts'
import { statusOf } from '#lib/apps/status/status.ts'
import type { ContainerDetails } from '../../daemons/apps/docker/shapes.ts'
import { askInstance } from '../../daemons/apps/ingress/host/ask.ts'
import { Answers } from '../../daemons/apps/units/host/answers.ts'
import { checkLines } from '../../daemons/fleetctl/apps/text.ts'
import { revisionOf } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { testCertificate } from '../lib/tls/certificates.ts'

const HOST = '127.0.0.1'
const PAGE = `<!DOCTYPE html><html><head><title>Database Error</title><style>h1 { color: #666 }</style></head>
<body id="error-page"><div><h1>Error establishing a database connection</h1></div></body></html>`
const ROUTE: Route = { host: 'shop.test', path: '', isPlain: true, service: 'web', target: 0 }
const UNIT = 'shop.web.r2@1.service'
const DETAILS = {
  HostConfig: { NetworkMode: 'shop' },
  NetworkSettings: { Networks: { shop: { IPAddress: HOST } } },
} as unknown as ContainerDetails

async function portOf(t: Test, server: Server): Promise<number> {
  t.teardown(() => void server.close())
  await once(server.listen(0, HOST), 'listening')
  return (server.address() as AddressInfo).port
}

/** Returns a roll-out whose new instance answers with `world.status`, and whose old one has answered well. */
async function rollOut(t: Test, change: (head: Head) => Head = head => head) {
  const world = { status: 500, now: 0, requests: 0, database: 'active', isEtcdUp: true }
  const server = createServer((_, response) => {
    world.requests++
    response.writeHead(world.status, { 'Content-Type': 'text/html' }).end(PAGE)
  })
  const choices = { routes: { 'http://shop.test': `web:${await portOf(t, server)}` } }
  const good = revisionOf({ web: {}, db: {} }, { choices })
  const target = revisionOf({ web: { environment: { A: '1' } }, db: {} }, { choices, running: good })
  const lists = { touched: ['db', 'web'], jobsDone: [], made: [], dataPaths: [] }
  const head: Head = { phase: 'rolling', good: 1, target: 2, before: 0, last: 2, ...lists }
  const revisions = new Map([good, target].map(one => [one.number, one]))
  const app: AppState = { name: 'shop', index: 1, head, revisions }
  app.head = change(withAnswered(head, routesToCompare(app)))
  const [report, said]: [ContainerReport, string[]] = [{ container: 'c', restarts: 0 }, []]
  const states = () => Object.entries({ [UNIT]: 'activating', 'shop.db.r1@1.service': world.database })
  const view = (): FleetView => ({
    units: new Map(states().map(([name]) => [name, { name, machineID: 'm' }])),
    states: new Map(
      states().map(([name, systemdActiveState]) => [name, [{ name, machineID: 'm', systemdActiveState }]]),
    ),
    machines: new Map([['m', { id: 'm', name: 'core-01', ip: '', metadata: {} }]]),
    containers: new Map([['m', new Map([[UNIT, report]])]]),
  })
  const answersOf = (since: number) =>
    new Answers({
      store: {
        apps: () => (world.isEtcdUp ? new Map([['shop', app]]) : undefined),
        read: () => Promise.reject(new Error('etcd is away')),
      },
      mesh: { set: async (...words) => void said.push(words.join(' ')) },
      monitor: { setBadAnswer: (_, answer) => void Object.assign(report, { badAnswer: answer }) },
      view,
      clock: { now: () => world.now, sleep: () => new Promise(() => {}) },
      instance: { app: 'shop', service: 'web', since, index: 1 },
      service: revisions.get(since)!.services[1]!,
      progress: line => void said.push(line),
    })
  const answers = answersOf(2)
  /** Looks at this second, and tells what becomes of the instance. */
  const at = async (seconds: number): Promise<string> => {
    world.now = seconds * 1000
    if (await answers.pass(DETAILS)) return 'passes'
    return faultOf(app, target, view(), new Timers(app, 0))?.reason ?? 'waits'
  }
  return { world, app, said, at, answersOf, view }
}

t.test('a version that keeps answering 500 gets no visitors, and fails with its own line', async t => {
  const { world, app, said, at } = await rollOut(t)
  t.strictSame([await at(0), await at(0.5), await at(89)], ['waits', 'waits', 'waits'])
  t.equal(world.requests, 2, 'it gets one request a second')
  t.equal(
    await at(90),
    'http://shop.test answers 500 after 90 s, and revision 1 did not: Error establishing a database connection',
  )
  t.strictSame(said, [
    'drain shop.web.r2.1 false',
    'http://shop.test answers 500: Error establishing a database connection',
  ])
  world.isEtcdUp = false
  t.not(await at(91), 'passes', 'nor while etcd is away')
  world.isEtcdUp = true
  app.head = withAnswered({ ...app.head, phase: 'returning', target: 1 }, [])
  t.not(await at(92), 'passes', 'nor during its rollback')
})

t.test('a deploy says why the new version waits, also while the old one serves', async t => {
  const { app, at, view } = await rollOut(t)
  await at(0)
  const [{ units, states, ...rest }, name] = [view(), 'shop.web.r1@1.service']
  const body = statusOf(app, {
    ...rest,
    units: new Map([...units, [name, { name, machineID: 'm' }]]),
    states: new Map([...states, [name, [{ name, machineID: 'm', systemdActiveState: 'active' }]]]),
  })
  t.has(body.services[1], { ready: 1, wanted: 1 })
  t.strictSame(checkLines(body), [
    'web: starts on core-01: http://shop.test answers 500: Error establishing a database connection',
  ])
})

t.test('a version may warm up, and may wait for another service', async t => {
  const slow = await rollOut(t)
  slow.world.status = 503
  t.strictSame([await slow.at(0), await slow.at(299)], ['waits', 'waits'])
  t.match(await slow.at(300), 'answers 503 after 300 s')
  const { world, at } = await rollOut(t)
  world.database = 'activating'
  t.strictSame([await at(0), await at(400)], ['waits', 'waits'])
  world.database = 'active'
  t.equal(await at(480), 'waits')
  world.status = 200
  t.equal(await at(481), 'passes')
})

t.test('any status below 500 passes with one request', async t => {
  for (const status of [200, 302, 401, 404]) {
    const { world, at, said } = await rollOut(t)
    world.status = status
    t.strictSame([await at(0), world.requests, said], ['passes', 1, []], `${status}`)
  }
})

t.test('nothing is asked where no better version could come', async t => {
  const cases: Record<string, (head: Head) => Head> = {
    'the old version answered badly too': head => withAnswered(head, []),
    'a first deploy': head => ({ ...head, good: 0 }),
    'a restart outside a roll-out': head => ({ ...head, phase: 'running', good: 2 }),
    'the record of another roll-out': head => ({ ...head, answered: { ...head.answered!, target: 7 } }),
  }
  for (const [name, change] of Object.entries(cases)) {
    const { world, at } = await rollOut(t, change)
    t.strictSame([await at(0), world.requests], ['passes', 0], name)
  }
  const { world, app, answersOf } = await rollOut(t)
  t.ok(await answersOf(1).pass(DETAILS), 'an old instance that restarts during the roll-out')
  world.isEtcdUp = false
  t.ok(await answersOf(2).pass(DETAILS), 'a start without etcd')
  world.isEtcdUp = true
  app.head = { ...app.head, phase: 'returning', target: 1 }
  t.ok(await answersOf(1).pass(DETAILS), 'a rollback')
  t.equal(world.requests, 0)
})

t.test('the old version is asked only for a changed service without a health check', async t => {
  const { app } = await rollOut(t)
  const good = app.revisions.get(1)!
  const asked = (web: object): number => {
    const target = revisionOf(
      { web, db: { environment: { B: '1' } } },
      { choices: good.choices, running: good },
    )
    return routesToCompare({ ...app, revisions: new Map([...app.revisions, [2, target]]) }).length
  }
  const checks = [{ test: ['CMD', 'true'] }, { disable: true }].map(healthcheck => asked({ healthcheck }))
  t.strictSame([asked({}), asked({ user: '7' }), ...checks], [0, 1, 0, 1])
})

t.test("the request has the route's host, path, scheme and protocol", async t => {
  const echo = ({ headers, url, httpVersion }: IncomingMessage, response: ServerResponse): void => {
    const host = headers.host ?? headers[':authority']
    response.writeHead(500).end(`${httpVersion} ${headers['x-forwarded-proto']}://${host}${url}`)
  }
  const { cert, key } = testCertificate('own', { hosts: ['other.test'] })
  const ways = [
    [createServer(echo), {}, '1.1'],
    [createH2c(echo as never), { protocol: 'h2c' }, '2.0'],
    [createHttps({ cert, key }, echo), { protocol: 'https' }, '1.1'],
    [createSecureServer({ cert, key }, echo as never), { protocol: 'https' }, '2.0'],
  ] as const
  for (const [server, way, version] of ways) {
    const route = { ...ROUTE, ...way, host: '*.shop.test', path: '/api', isPlain: false }
    t.strictSame(await askInstance(HOST, { ...route, target: await portOf(t, server) }, patience(10_000)), {
      kind: 'error',
      status: 500,
      page: `${version} https://www.shop.test/api`,
    })
  }
})

t.test('no server keeps the question open, or makes it throw', async t => {
  const ask = async (server: Server, timeoutMs = patience(10_000), more: Partial<Route> = {}) =>
    await askInstance(HOST, { ...ROUTE, ...more, target: await portOf(t, server) }, timeoutMs)
  const stream = createServer((_, response) => void response.write('data: 1\n\n'))
  t.strictSame(await ask(stream), { kind: 'good', status: 200 })
  const flood = createServer((_, response) => void response.writeHead(500).write('x'.repeat(1 << 20)))
  t.match(await ask(flood), { kind: 'error', page: /^x{65536}$/ })
  t.strictSame(await ask(createServer(), 50), { kind: 'none', why: 'it is silent for 0.05 s' })
  for (const protocol of [undefined, 'h2c', 'https'] as const) {
    const other = createTcp(
      socket =>
        void socket
          .on('error', () => {})
          .resume()
          .end('-ERR unknown\r\n'),
    )
    t.match(await ask(other, undefined, protocol && { protocol }), { kind: 'none', why: /connection ends/ })
  }
  const reset = createH2c().on('stream', stream => void stream.on('error', () => {}).close(2))
  t.match(await ask(reset, undefined, { protocol: 'h2c' }), { kind: 'none' }, 'as some servers of gRPC do')
})

t.test('a page becomes one short line of plain text, without secrets', async t => {
  const [service] = revisionOf({ web: { environment: { DB_PASSWORD: 'hush&hush' } } }).services
  const words = (page: string) => badAnswerOf(ROUTE, { kind: 'error', status: 500, page }, service)!.words
  t.equal(words('<body><script>let h = "<h1>no</h1>"</script>It&#8217;s <b>down</b></body>'), 'It’s down')
  t.equal(words('<title>Oops</title><body></body>'), 'Oops')
  t.equal(words('{"error": "denied: hush&amp;hush"}'), '{"error": "denied: $DB_PASSWORD"}')
  t.equal(words('a\x1b[2J\r\nb&#x202e;c&#27;&#55296;'), 'a [2J b c \ufffd')
  t.equal(words(`${'x'.repeat(155)} hush&hush`), `${'x'.repeat(155)} $DB_…`)
  for (const part of ['<', '<h1 ', '<h1>', '<style>', '<!--', '&'])
    t.ok(words(part.repeat(65_536)).length < 162)
})
