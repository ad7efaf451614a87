import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { Wakeup } from '#lib/time/wakeup.ts'
import { type Listing, outdatedIn, unreachableIn } from '../../daemons/apps/units/addresses.ts'
import { followForNginx } from '../../daemons/apps/units/host/nginx.ts'
import { untilPassed } from '../../daemons/apps/units/host/ready.ts'
import { revisionOf } from '../lib/apps/revisions.ts'
import { openMachine } from './units-machine.ts'

const [UNIT, NAME] = ['shop.web.r1@1', 'shop.web.r1.1']
const CHECKED = { healthcheck: { test: ['CMD', 'check'] } }

async function created(t: Test, web: object) {
  const m = await openMachine(t)
  m.deploy([revisionOf({ web })])
  await m.create(UNIT)
  m.mesh.length = 0
  /** Runs one step at each sleep. */
  const play = (...steps: (() => unknown)[]): void => {
    m.world.onSleep = () => steps.shift()?.()
  }
  return { ...m, play, start: () => m.fake.start(NAME) }
}

t.test('a health check decides, and ready may begin before the start', async t => {
  const m = await created(t, CHECKED)
  m.world.etcd = 'silent'
  m.play(m.start, () => {
    t.strictSame(m.mesh, [])
    m.fake.setHealth(NAME, 'healthy')
  })
  await m.ready(UNIT)
  t.strictSame([m.mesh, m.world.now], [[`undrain ${NAME}`], 2000])
})

t.test('an unhealthy container is awaited for hours, with the output of its check', async t => {
  const m = await created(t, CHECKED)
  m.start()
  m.fake.setHealth(NAME, 'unhealthy', 'no\n\x1b[2Jdatabase\n')
  m.play(
    () => (m.world.now += 5 * 3_600_000),
    () => t.strictSame(m.mesh, []),
    () => m.fake.setHealth(NAME, 'healthy'),
  )
  await m.ready(UNIT)
  t.strictSame([m.lines, m.mesh], [['the container is not healthy yet: no [2Jdatabase'], [`undrain ${NAME}`]])
  t.match(revisionOf({ web: CHECKED }).services[0].unit, /^TimeoutStartSec=infinity$/m)
})

t.test('without a check a container must still run 5 s after it got its names', async t => {
  const m = await created(t, {})
  m.start()
  await m.ready(UNIT)
  t.strictSame([m.mesh, m.world.now], [[`undrain ${NAME}`], 5000])
  m.play(() => m.fake.end(NAME, 3))
  await t.rejects(m.ready(UNIT), { message: 'the container exited with status 3' })
})

t.test(
  "Docker's events end the wait for a look, and a container is reported as soon as it serves",
  async t => {
    const m = await created(t, {})
    const [news, served] = [new Wakeup(), []]
    const inspect = m.docker.inspectContainer.bind(m.docker)
    m.docker.inspectContainer = async name => {
      const details = await inspect(name)
      if (details.State.Status === 'created') news.request(m.start())
      return details
    }
    const [{ services }, mesh] = [revisionOf({ web: {} }), { set: async () => {} }]
    const onServing = () => served.push(m.world.now)
    await untilPassed(
      { ...m, mesh, name: NAME, service: services[0], news, onServing },
      new AbortController().signal,
    )
    t.strictSame([served, m.world.now], [[0], 5000])
  },
)

t.test('a container that ends with 0 has passed, although Docker calls it unhealthy', async t => {
  const m = await created(t, CHECKED)
  m.play(m.start, () => m.fake.end(NAME, 0))
  await m.ready(UNIT)
  t.strictSame(m.mesh, [])
})

t.test('a start that fails, never comes or is cancelled ends the wait', async t => {
  const m = await created(t, CHECKED)
  m.play(() => (m.world.now += 300_000))
  await t.rejects(m.ready(UNIT), { message: 'Docker has not started the container' })
  const gone = new AbortController()
  m.play(() => gone.abort())
  await t.rejects(m.ready(UNIT, gone.signal), { name: 'AbortError' })
  m.fake.containers.get(NAME)!.State.Error = 'exec: "hunter2": not found'
  await t.rejects(m.ready(UNIT), { message: /^Docker could not start the container$/ })
  m.fake.containers.clear()
  await t.rejects(m.ready(UNIT), { message: 'the container was removed' })
})

t.test("a published port must answer at the container's address", async t => {
  const server = createServer(socket => socket.destroy()).listen(0, '127.0.0.1')
  t.teardown(() => void server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const m = await created(t, { ports: [{ target: port, published: '8080', protocol: 'tcp' }] })
  m.start()
  const container = m.fake.containers.get(NAME)!
  container.networks = []
  m.world.onSleep = () => {
    if (m.world.now !== 12_000) return
    t.strictSame(m.mesh, [], "the machine's own port does not count")
    container.networks = ['shop']
  }
  await m.ready(UNIT)
  t.strictSame([m.mesh, m.world.now], [[`undrain ${NAME}`], 17_000])
  t.match(
    m.lines.join('|'),
    new RegExp(`^waiting until port ${port} .* on no port. If it never will, [^|]*$`),
  )
})

t.test('a closed port is named with those that are open, and one on the loopback is optional', async t => {
  const m = await created(t, { ports: [{ target: 9229, published: '9229', host_ip: '127.0.0.1' }] })
  m.start()
  m.fake.containers.get(NAME)!.networks = []
  const rows = [
    '00000000:0050 0:0 0A',
    '0100007F:240D 0:0 0A',
    '0B00007F:A001 0:0 0A',
    '00000000:0051 0:0 01',
  ]
  mkdirSync(`${m.root}/proc/100/net`, { recursive: true })
  writeFileSync(`${m.root}/proc/100/net/tcp`, rows.map((row, at) => `  ${at}: ${row} 0\n`).join(''))
  await m.ready(UNIT)
  t.strictSame([m.mesh, m.world.now], [[`undrain ${NAME}`], 65_000])
  t.strictSame(m.lines, [
    'waiting until port 9229 accepts connections from outside the container, which listens on 127.0.0.1:9229, 80. It counts as healthy without that after a minute',
  ])
})

t.test('a route that is corrected ends the wait for its old port', async t => {
  const m = await openMachine(t)
  const first = revisionOf({ web: {} }, { choices: { routes: { 'http://shop.test': 'web:81' } } })
  m.deploy([first])
  await m.create(UNIT)
  m.fake.start(NAME)
  m.fake.containers.get(NAME)!.networks = []
  m.world.onSleep = () => m.deploy([first, revisionOf({ web: {} }, { running: first })])
  await m.ready(UNIT)
  t.match(m.lines, { length: 1, 0: /^waiting until port 81 / })
})

const listed = (container: string, name: string, address: string, state = 'healthy', machine = 'here') => ({
  ...{ container, address, state, machine },
  names: [name],
})

t.test('only a change of another service of the same app outdates a container', async t => {
  const base = [listed('front', 'front.shop', '1'), listed('far', 'front.shop', '2', 'healthy', 'there')]
  const after = (...more: Listing['instances']) =>
    outdatedIn({ rev: '', instances: base }, { rev: '', instances: [...more, ...base] }, 'here')
  t.strictSame(after(listed('x', 'app.shop', '3', 'healthy', 'there')), ['front'])
  t.strictSame(after(listed('x', 'app.shop', '3', 'drained', 'there')), [])
  t.strictSame(after(listed('x', 'app.shop', '3', 'drained')), ['front'], 'Docker may give its host name')
  t.strictSame(after(listed('x', 'front.shop', '3')), [])
  t.strictSame(after(listed('x', 'app.blog', '3')), [])
  t.strictSame(after({ ...listed('x', 'app.blog', '3', 'healthy', 'there'), others: { shop: '4' } }), [
    'front',
  ])
  t.strictSame(after(listed('x', 'app.shop', '3', 'starting', 'there')), ['front'], 'its name gives it')
})

t.test('a machine is unreachable only if all its containers are', async t => {
  const states = ['a unreachable', 'b unreachable', 'b healthy', 'c drained'].map(line => line.split(' '))
  const instances = states.map(([machine, state]) => ({ machine, state }))
  t.strictSame([...unreachableIn({ rev: '', instances })], ['a'])
})

t.test('nginx gets its signal once it can take it, and no other program gets one', async t => {
  const m = await openMachine(t)
  m.deploy([revisionOf({ front: {}, db: {} })])
  const show = (pid: number, comm: string, cmdline: string): void => {
    mkdirSync(`${m.root}/proc/${pid}`, { recursive: true })
    writeFileSync(`${m.root}/proc/${pid}/comm`, `${comm}\n`)
    writeFileSync(`${m.root}/proc/${pid}/cmdline`, cmdline)
  }
  const instances: Listing['instances'] = []
  for (const [pid, service, comm] of [
    [7, 'front', 'nginx'],
    [8, 'db', 'postgres'],
  ] as const) {
    await m.create(`shop.${service}.r1@1`)
    m.fake.start(`shop.${service}.r1.1`, pid)
    show(pid, comm, `${comm}\0`)
    instances.push(listed(m.fake.containers.get(`shop.${service}.r1.1`)!.Id, `${service}.shop`, String(pid)))
  }
  m.world.onSleep = () => {
    t.strictSame(m.fake.signals, [], 'it is still starting')
    show(7, 'nginx', 'nginx: master process nginx')
  }
  const done = new AbortController()
  const mesh = {
    async instances(after: string): Promise<Listing> {
      if (after === 'b') done.abort()
      return after === '' ? { rev: 'a', instances } : { rev: 'b', instances: instances.slice(0, 1) }
    },
  }
  const { Id } = m.fake.containers.get('shop.db.r1.1')!
  writeFileSync(`${m.root}/proc/8/cgroup`, `0::/docker-${Id}.scope/init\n`)
  mkdirSync(`${m.root}/sys/fs/cgroup/docker-${Id}.scope`, { recursive: true })
  writeFileSync(`${m.root}/sys/fs/cgroup/docker-${Id}.scope/cgroup.procs`, '8\n9\n10\n11\n')
  show(9, 'nginx', 'nginx: master process /usr/sbin/nginx')
  show(10, 'nginx', 'nginx: worker process')
  const hungUp: number[] = []
  const hangUp = (pid: number) => void hungUp.push(pid)
  await followForNginx({ ...m, mesh, hangUp, machineId: 'here', log: line => t.fail(line) }, done.signal)
  t.strictSame(hungUp, [9], 'one that is not the first process gets it directly')
  t.equal(m.world.now, 1000, 'it waited once')
  t.strictSame(m.fake.signals, ['shop.front.r1.1 SIGHUP', 'shop.front.r1.1 SIGHUP'])
})
