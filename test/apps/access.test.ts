// Plans and fleetctl apps say who reaches each port: the real fleetctl before two real appds, with their policy files.

import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import t from 'tap'
import { appRow } from '../../daemons/fleetctl/dashboard/apps.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'

t.setTimeout(patience(120_000))

const cluster = await AppCluster.open({ machines: 2, images: ['db:1', 'agent:1'] })
const laptop = await Laptop.open(cluster)
const [first, second] = cluster.machines
t.teardown(async () => {
  await laptop.docker.close()
  await cluster.close()
})

const PUBLIC =
  'PUBLIC where db runs. WARNING: strangers can connect to the usual port of Redis; write 127.0.0.1:6379:6379 to keep it local'
const CLOSED = 'closed; to open it, add 6379 to "open" in cluster.yml'
const ROOT = 'agent can act as root on all machines, by privileged'
const DB = { ports: [{ published: '6379', target: 6379, mode: 'host' }] }

async function put({ root }, name: string, value: object): Promise<void> {
  await mkdir(`${root}/etc/orlop`, { recursive: true })
  await writeFile(`${root}/etc/orlop/${name}.json`, JSON.stringify(value))
}

const close = (machine, ...open) => put(machine, 'policy', { format: 1, closed: true, open })

t.test('a deploy, the next one and the listings tell of a public database and of root', async t => {
  await laptop.write({ db: DB, agent: { privileged: true } })
  const said = await laptop.fleetctl('deploy --yes')
  t.match(said, `  + port 6379  -> db:6379  ${PUBLIC}\n`)
  t.match(said, `note: ${ROOT}\n`)
  t.match(said, `port 6379 -> db:6379, ${PUBLIC}\nshop runs revision 1\n`)
  t.equal(
    await laptop.fleetctl('deploy --yes'),
    `0 shop: nothing to do\nnote: port 6379 -> db:6379, ${PUBLIC}\n`,
  )
  t.match(
    await laptop.fleetctl('apps'),
    'running\nnote: shop is PUBLIC at port 6379 (Redis)\nnote: shop can act as root on all machines (agent)\n',
  )
  const app = JSON.parse((await laptop.fleetctl('apps shop --json')).slice(2))
  t.match(app.published, [{ by: 'docker', first: 6379, reach: 'public', database: 'Redis' }])
  t.strictSame(appRow(app, []).access, [
    { what: 'port 6379 -> db:6379', text: PUBLIC, isWarning: true },
    { what: 'agent', text: ROOT.slice('agent '.length), isWarning: true },
  ])
})

t.test('a policy counts at once, and only on the machines that have it', async t => {
  await close(first)
  t.match(
    await laptop.fleetctl('apps shop'),
    /closed, but PUBLIC when it runs on core-02\. WARNING.*\nthe firewall has another policy on core-02;/,
  )
  await close(second)
  t.match(await laptop.fleetctl('apps shop'), `port 6379 -> db:6379, ${CLOSED}\n${ROOT}\n`)
  await put(second, 'mesh', { secret: 'a'.repeat(64), ports: [6379] })
  t.match(
    await laptop.fleetctl('apps shop'),
    'closed, but guarded when it runs on core-02',
    "the mesh's settings count",
  )
  await put(second, 'mesh', { secret: 'a'.repeat(64) })
})

t.test("a mesh.json that cannot be read is named, since a port's reach depends on it", async t => {
  await put(first, 'mesh', { secret: 'a'.repeat(64), ports: 6379 })
  t.match(
    await laptop.fleetctl('apps shop'),
    /^cannot tell which ports are guarded here: \S+mesh\.json.*ports/m,
  )
  await put(first, 'mesh', { secret: 'a'.repeat(64) })
  t.notMatch(await laptop.fleetctl('apps shop'), 'cannot tell')
})

t.test('a rollback says who reaches the port that it brings back', async t => {
  await laptop.write({ db: {}, agent: {} })
  t.match(await laptop.fleetctl('deploy --yes'), '  - port 6379  -> db:6379\n')
  const said = await laptop.fleetctl('rollback shop --yes')
  t.match(said, `  + port 6379  -> db:6379  ${CLOSED}\nnote: ${ROOT}\n`)
  t.match(said, /^0 .*shop runs revision 1\n$/s)
})

t.test('a machine that has fallen back to an earlier release is named', async t => {
  await cluster.killAppd(second)
  const older = createServer((_, response) =>
    response.writeHead(404).end('{"error":{"code":404,"message":"there is no such path"}}'),
  )
  await once(older.listen(second.port, '127.0.0.1'), 'listening')
  t.teardown(() => older.close())
  await laptop.write({ db: DB, agent: { privileged: true } })
  for (const line of ['apps shop', 'deploy --dry-run'])
    t.match(
      await laptop.fleetctl(line),
      /closed, but PUBLIC when it runs on core-02\. WARNING.*\n.*an earlier release ignores the firewall on core-02,/,
      line,
    )
})
