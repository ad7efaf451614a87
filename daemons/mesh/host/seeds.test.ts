import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { DEFAULTS } from '../core/settings.ts'
import { fleetEnvironment } from '../units/host/environment.ts'
import { Seeds } from './seeds.ts'

const root = await mkdtemp(join(tmpdir(), 'orlop-mesh-'))
t.teardown(() => rm(root, { recursive: true }))

function seedsOf(shown, env = {}) {
  const lines = []
  const asked = []
  const tool = async (_, args) => {
    asked.push(args.at(-1))
    return { status: 0, stdout: Buffer.from(args.at(-1) === 'etcd.service' ? shown : ''), stderr: '' }
  }
  const seeds = new Seeds({ root, tool, env, log: line => lines.push(line) }, DEFAULTS)
  return { lines, asked, read: () => seeds.read(new AbortController().signal) }
}

t.test('a token is read until it has been full, and a failure takes no seed away', async t => {
  const service = { status: 200, members: [1], requests: 0 }
  const server = createServer(({ url }, response) => {
    service.requests += 1
    const nodes = service.members.map(number => ({ value: `m=http://192.0.2.${number}:2380` }))
    response
      .writeHead(service.status)
      .end(JSON.stringify({ node: url === '/t/_config/size' ? { value: '2' } : { nodes } }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  const shown = `Environment=ETCD_DISCOVERY=http://127.0.0.1:${server.address().port}/t`
  const { read, lines, asked } = seedsOf(shown)
  for (const status of [200, 500, 500]) {
    service.status = status
    t.strictSame(await read(), { hosts: ['192.0.2.1'], isComplete: false })
  }
  t.strictSame(lines, ['cannot read the discovery token: its service answers with status 500; trying again'])
  t.strictSame(asked, ['fleet.service', 'etcd.service'], 'quick rounds do not ask systemd again')
  Object.assign(service, { status: 200, members: [1, 2] })
  await read()
  service.requests = 0
  t.strictSame([await read(), service.requests], [{ hosts: ['192.0.2.1', '192.0.2.2'], isComplete: true }, 0])
  service.status = 404
  const late = seedsOf(shown)
  t.strictSame(await late.read(), { hosts: [], isComplete: true })
  t.strictSame(late.lines, [
    'the discovery token is unknown or has expired; a new machine needs coreos.mesh.join',
  ])
})

t.test('SRV records', async t => {
  const dns = createSocket('udp4', (query, { port, address }) => {
    const question = query.subarray(12, query.indexOf(0, 12) + 5)
    const isKnown = !question.includes('-ssl')
    const target = Buffer.from('\x01a\x04test\x00')
    const record = [0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 1, 0, 6 + target.length, 0, 0, 0, 0, 9, 76, ...target]
    const head = [query[0], query[1], 0x81, isKnown ? 0x80 : 0x83, 0, 1, 0, Number(isKnown), 0, 0, 0, 0]
    dns.send(Buffer.from([...head, ...question, ...(isKnown ? record : [])]), port, address)
  })
  await once(dns.bind(0, '127.0.0.1'), 'listening')
  t.teardown(() => void dns.close())
  const { read } = seedsOf('Environment=ETCD_DISCOVERY_SRV=test', {
    ORLOP_DNS_SERVERS: `127.0.0.1:${dns.address().port}`,
  })
  t.strictSame(await read(), { hosts: ['a.test'], isComplete: true })
})

t.test("a unit's file wins over its variables, fleet's file counts, and a warning comes once", async t => {
  await mkdir(join(root, 'etc/fleet'), { recursive: true })
  await writeFile(
    join(root, 'etc/fleet/fleet.conf'),
    'etcd_servers=["http://192.0.2.3:2379", "http://127.0.0.1:2379"]\n',
  )
  await writeFile(join(root, 'etcd.env'), 'ETCD_INITIAL_CLUSTER="b=http://192.0.2.2:2380"\n')
  const { read, lines } =
    seedsOf(`Environment=ETCD_INITIAL_CLUSTER=a=http://192.0.2.1:2380 ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2390
EnvironmentFiles=${root}/etcd.env (ignore_errors=yes)
EnvironmentFiles=${root}/none.env (ignore_errors=yes)`)
  await read()
  t.strictSame(await read(), { hosts: ['192.0.2.2', '192.0.2.3'], isComplete: true })
  t.strictSame(lines, ['etcd listens on port 2390, which is not guarded; add it to coreos.mesh.ports'])
})

t.test("fleet's variables count while its unit is masked", async t => {
  await mkdir(join(root, 'etc/default'), { recursive: true })
  await writeFile(join(root, 'etc/default/fleet'), 'FLEET_ETCD_API=3\n')
  const apiWhen = async state => {
    const tool = async () => ({ status: 0, stdout: Buffer.from(`LoadState=${state}\n`), stderr: '' })
    return (await fleetEnvironment(root, tool)).FLEET_ETCD_API
  }
  t.equal(await apiWhen('masked'), '3')
  t.equal(await apiWhen('loaded'), undefined, 'a unit that does not name the file')
})
