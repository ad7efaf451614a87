// The dashboard without a browser: whom it refuses, what it says, and appd's routes about machines.

import { once } from 'node:events'
import { request } from 'node:http'
import { createServer, Server } from 'node:net'
import { json, text } from 'node:stream/consumers'
import t from 'tap'
import { listen } from '#lib/http/host/listen.ts'
import { open } from '../../daemons/apps/api/host/call.ts'
import { askFacts, machineRoutes } from '../../daemons/apps/api/host/machine.ts'
import { ApiServer } from '../../daemons/apps/api/host/server.ts'
import { StatusError } from '../../daemons/fleetctl/dashboard/host/link.ts'
import { runDashboard } from '../../daemons/fleetctl/dashboard/host/run.ts'
import { Dashboard, STREAMS_MAX } from '../../daemons/fleetctl/dashboard/host/server.ts'
import { Watch } from '../../daemons/fleetctl/dashboard/host/watch.ts'
import { overviewOf } from '../../daemons/fleetctl/dashboard/overview.ts'
import { goneAfter } from '../../daemons/fleetctl/dashboard/seen.ts'
import { addUnit, appOf, idOf, seenOf, serviceOf } from './seen.ts'

const TOKEN = 'ab'.repeat(16)
const WITH_TOKEN = { 'x-dashboard-token': TOKEN }
const NOW = 1_000_000

async function serve(t) {
  const watch = new Watch(seenOf(3))
  const { server } = new Dashboard(
    watch,
    new Map([['/', { type: 'text/html', bytes: Buffer.from('page') }]]),
    TOKEN,
  )
  const address = await listen(server, { host: '127.0.0.1', port: 0 })
  t.teardown(() => server.close().closeAllConnections())
  const ask = async (path, headers = {}, method = 'GET') =>
    (await once(request({ ...address, path, headers, method, agent: false }).end(), 'response'))[0].on(
      'error',
      () => {},
    )
  return { watch, ask, status: async (...words) => (await ask(...words)).destroy().statusCode }
}

t.test('data needs the token, and everything needs the loopback and GET', async t => {
  const { ask, status } = await serve(t)
  for (const path of ['/api/overview', '/api/unit?unit=a.service', '/api/journal?unit=a.service&machine=a']) {
    t.equal(await status(path), 401, `${path} without the token`)
    t.equal(await status(path, { 'x-dashboard-token': 'ac'.repeat(16) }), 401, 'with another token')
  }
  for (const path of ['/', '/api/overview']) {
    for (const host of ['127.0.0.1:1', 'localhost', '[::1]:80'])
      t.equal(await status(path, { ...WITH_TOKEN, host }), 200)
    for (const host of ['example.com', 'localhost.example.com', '127.0.0.1.example.com:80', 'a.localhost'])
      t.equal(await status(path, { ...WITH_TOKEN, host }), 403, `${path} with Host ${host}`)
    for (const method of ['POST', 'PUT', 'DELETE', 'PATCH', 'OPTIONS', 'HEAD'])
      t.equal(await status(path, WITH_TOKEN, method), 405, `${method} ${path}`)
  }
  for (const path of ['/v1/apps', '/fleet/v1/units', '/api/../page.js'])
    t.equal(await status(path, WITH_TOKEN), 404, path)
  for (const query of ['unit?unit=..', 'unit?unit=a/b', 'unit', 'journal?unit=a.service&machine=..'])
    t.equal(await status(`/api/${query}`, WITH_TOKEN), 400, query)
  const page = await ask('/')
  t.match(page.headers['content-security-policy'], /^default-src 'self';.*frame-ancestors 'none'/)
  t.equal(await text(page), 'page')
})

t.test('streams are counted, and a reader that does not read has no queue', async t => {
  const { watch, ask, status } = await serve(t)
  const slow = await ask('/api/overview', WITH_TOKEN)
  for (let at = 0; at < 200; at++) addUnit(watch.seen, `unit-${at}.service`, 0)
  const changes = 50
  for (let change = 1; change <= changes; change++) {
    watch.seen.place = `change ${change}`
    watch.onChange()
  }
  let got = ''
  for await (const piece of slow.iterator({ destroyOnReturn: false })) {
    got += piece
    if (got.includes(`change ${changes}`)) break
  }
  t.ok(
    got.split('\n').length < 10,
    `${got.split('\n').length} overviews for ${changes} changes, and the last is among them`,
  )
  for (let open = 1; open < STREAMS_MAX; open++) await ask('/api/overview', WITH_TOKEN)
  t.equal(await status('/api/overview', WITH_TOKEN), 503)
})

t.test('the first line, and the troubles in their order', async t => {
  const seen = seenOf(3)
  const said = () => overviewOf(seen, NOW).verdict.text
  const troubles = () =>
    overviewOf(seen, NOW).troubles.map(({ level, what, why }) => `${level} | ${what} | ${why}`)
  const app = appOf('shop')
  seen.apps.apps = [app]
  t.equal(said(), '3 machines, 1 app: all is well')
  const services = [{ ...serviceOf('shop', 'web', 0), wanted: 1, why: 'starts on core-0' }]
  Object.assign(app, { phase: 'rolling', target: 2, touched: ['web'], services })
  t.equal(said(), '3 machines, 1 app: shop is rolling out revision 2', 'a roll-out is not a problem')
  const certificates = [
    { host: 'good.example.com', expiresAt: NOW + 1, isOwn: false, why: '' },
    { host: 'old.example.com', expiresAt: NOW, isOwn: true, why: '' },
    { host: 'new.example.com', isOwn: false, why: 'the CA refuses' },
  ]
  const ingress = { troubles: ['port 80 is not published on core-1: another program holds it'], certificates }
  Object.assign(app, { phase: 'running', ingress })
  addUnit(seen, 'a.service', 0, 'failed/failed')
  addUnit(seen, 'b.service', 0, 'activating/auto-restart')
  addUnit(seen, 'done.service', 0, 'inactive/dead')
  seen.facts.set(idOf(0), {
    facts: { version: '0.1.0', fellBack: { version: '0.2.0', reason: 'no network' } },
  })
  seen.facts.set(idOf(1), { facts: { disk: { path: '/var', usedBytes: 9, totalBytes: 10 } } })
  const machines = seen.machines.slice(0, 2)
  Object.assign(seen, { gone: goneAfter(seen, machines, NOW), machines })
  t.strictSame(troubles(), [
    'bad | core-2 is unreachable | fleet has lost its heartbeat',
    'bad | shop: web is down | starts on core-0',
    'bad | shop: the certificate of old.example.com has expired | ',
    'bad | a.service has failed on core-0 | ',
    'warn | core-0 rolled back from version 0.2.0 | no network',
    'warn | core-1 is short of disk space | /var is 90 % full',
    'warn | shop: the certificate of new.example.com is missing | the CA refuses',
    'warn | shop: port 80 is not published on core-1 | another program holds it',
    'warn | b.service keeps restarting on core-0 | ',
  ])
  t.equal(said(), 'core-2 is unreachable, and 8 more troubles')
  seen.listing.lockHolders = [idOf(2)]
  t.ok(
    troubles().includes(
      'warn | core-2 is unreachable | it holds the reboot lock, so it is probably rebooting',
    ),
  )
  t.strictSame(goneAfter(seen, seenOf(3).machines, NOW), [], 'it has returned')
  seen.away = { what: 'etcd is unreachable', why: 'no leader', since: 5 }
  t.strictSame(troubles(), ['bad | etcd is unreachable | no leader'])
})

t.test('an unhealthy service is a trouble, and a row has its memory, restarts and last exit', async t => {
  const seen = seenOf(1)
  const web = { ...serviceOf('shop', 'web', 1), ready: 0, why: 'unhealthy on core-0: no database' }
  const lastExit = { at: 0, status: 137, cause: 'memory' }
  Object.assign(web.instances[0], { unhealthy: 'no database', memoryBytes: 5 << 20, restarts: 2, lastExit })
  const seed = { ...serviceOf('shop', 'seed', 0), ready: 1, wanted: 1, isDone: true }
  seen.apps.apps = [
    appOf('shop', { services: [seed, web], history: [{ revision: 1, at: 0, by: 'ann@laptop' }] }),
  ]
  const { verdict, apps } = overviewOf(seen, NOW)
  const [{ state, services }] = apps
  t.strictSame(
    [verdict.text, state, services[0].ready, services[1].dots[0].state, services[1].facts],
    [
      'shop: web is down',
      'revision 1, running, deployed 1970-01-01 00:00 UTC by ann@laptop',
      'done',
      'unhealthy',
      '5 MiB · 2 restarts · web.1 ran out of memory, and was killed (status 137) on core-0, 1970-01-01 00:00 UTC',
    ],
  )
})

t.test("appd tells a machine's facts and the lock's holders, while another machine is silent", async t => {
  const root = t.testdir({
    usr: { lib: { 'os-release': 'ID=orlop\nVERSION_ID="0.1.0"\n' } },
    proc: { meminfo: 'MemTotal:  1000 kB\nMemFree: 1 kB\nMemAvailable:  750 kB\n' },
    run: { update_engine: { 'status.json': '{"operation":' } },
    var: {
      lib: { update_engine: { 'outcome.json': '{"outcome":"fell-back","version":"0.2.0","reason":"r"}' } },
    },
  })
  const silent = createServer().unref()
  const far = await listen(silent, { host: '127.0.0.1', port: 0 })
  const lock = (key, value) => ({ key: `/lock/${key}`, dir: false, value })
  const group = {
    dir: true,
    nodes: [lock('g/semaphore', '{"holders":["b"]}'), lock('h/semaphore', 'damaged')],
  }
  const node = { dir: true, nodes: [lock('semaphore', '{"holders":["a"]}'), group] }
  const fleet = { look: async () => ({ machines: new Map([['a', { id: 'a', name: 'core-01' }]]) }) }
  const parts = { root, machineId: 'a', keys: { get: async () => ({ node }) }, fleet }
  const server = new ApiServer(
    machineRoutes({ ...parts, sites: { peer: () => ({ name: 'core-02', ...far }) } }),
    t.fail,
  )
  const peer = { name: 'core-01', socketPath: `\0dashboard-${process.pid}` }
  await server.listen({ path: peer.socketPath })
  t.teardown(() => server.close(0))
  const ask = async path => await json(await open(peer, 'GET', path))
  const other = ask('/v1/machines/b').catch(error => error.message)
  const [socket] = await once(silent, 'connection')
  const { disk, ...facts } = await ask('/v1/machines/a')
  t.strictSame(facts, {
    version: '0.1.0',
    memory: { usedBytes: 256_000, totalBytes: 1_024_000 },
    fellBack: { version: '0.2.0', reason: 'r' },
    knowsJobs: true,
    knowsAutoUpdate: true,
  })
  t.ok(disk.path === '/var' && disk.usedBytes <= disk.totalBytes)
  t.strictSame(await ask('/v1/machines'), {
    names: { a: 'core-01' },
    lockHolders: ['a', 'b'],
    report: 'unreadable',
  })
  await t.rejects(ask('/v1/machines/a/journal/a%20b?lines=1'), { status: 400 })
  socket.destroy()
  t.match(await other, /^appd on core-02 does not answer/)
})

t.test("the alerts' question does not wait for systemd", async t => {
  const window = t.captureFn(async () => ({ windowLeftMs: 5 }))
  const server = new ApiServer(machineRoutes({ root: t.testdir(), machineId: 'a', window }), t.fail)
  const peer = { name: 'core-01', socketPath: `\0brief-${process.pid}` }
  await server.listen({ path: peer.socketPath })
  t.teardown(() => server.close(0))
  t.strictSame([(await askFacts(peer, { isBrief: true })).windowLeftMs, window.calls], [undefined, []])
  t.equal((await askFacts(peer)).windowLeftMs, 5)
})

t.test('the command asks for a port on loopback only', async t => {
  const calls = t.capture(Server.prototype, 'listen', () => {
    throw Object.assign(new Error('held'), { code: 'EADDRINUSE' })
  })
  const settings = { driver: 'API', connect: { tunnel: '', endpoints: [''] } }
  await t.rejects(runDashboard({ flags: { number: () => 8123 }, words: [], settings }), /port 8123 is in use/)
  t.strictSame(
    calls().map(({ args }) => args[0]),
    [{ host: '127.0.0.1', port: 8123 }],
  )
})

t.test('an answer that fails gets a note, unless appd is older', async t => {
  const [watch, ending] = [new Watch(seenOf(1)), new AbortController()]
  const { machines, apps, listing } = watch.seen
  const answers = { '/v1/apps': apps, '/v1/machines': listing }
  const link = {
    signal: ending.signal,
    close() {},
    fleet: {
      machines: async () => machines,
      units: async () => [],
      states: async () => [],
      events: async () => {},
    },
    askAppd: async path =>
      answers[path] ?? Promise.reject(new StatusError(path === '/v1/traffic' ? 500 : 404, '')),
  }
  const noted = Promise.withResolvers()
  watch.isShown = true
  watch.onChange = () => watch.seen.unread && noted.resolve()
  const running = watch.run(link, async () => link, ending.signal)
  await noted.promise
  ending.abort()
  await running
  t.equal(overviewOf(watch.seen, NOW).note, "Cannot read the routes' requests (status 500).")
  t.strictSame(watch.seen.apps, apps)
})
