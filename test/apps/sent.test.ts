// Images without a registry: the real fleetctl, appd, fleet and etcd. Docker is a fake.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import t from 'tap'
import { until } from '../fleet/lib/live.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'

const ROUND_MS = 1_500
const SOON_MS = patience(30_000)
const BASE = [randomBytes(1 << 20), randomBytes(1 << 20)]

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 2, images: ['db:1'], roundMs: ROUND_MS })
const laptop = await Laptop.open(cluster)
t.teardown(async () => {
  await laptop.docker.close()
  await cluster.close()
})
const test = (name, run) => t.test(name, { timeout: patience(120_000) }, run)
const build = (last, architecture) =>
  laptop.docker.layers.build('shop-front:latest', [...BASE, last], architecture)
const sentOn = ({ docker }) =>
  [...docker.images.keys()].filter(name => name.startsWith('localhost/shop/')).sort()
const [first, second] = cluster.machines

test('a built image reaches two machines before the roll-out begins', async t => {
  await laptop.write({ front: { build: { context: '.' } }, db: {} })
  build(Buffer.from('one'))
  const said = await laptop.fleetctl('deploy -y --no-block')
  t.match(
    said,
    /^0 .*built for linux\/amd64.*\+ front +built here\n.*front: image sent, 3 of 3 layers, 2\.1 MB\n/s,
  )
  t.match(sentOn(first), [/^localhost\/shop\/front:[0-9a-f]{12}$/])
  t.strictSame(sentOn(second), sentOn(first))
  t.equal((await cluster.settled('shop')).good, 1)
  t.match(await laptop.fleetctl('deploy -y'), /^0 .*shop: nothing to do\n$/s)
})

test('a change of the last layer sends only that, and a machine that joins later gets all', async t => {
  build(Buffer.from('two'))
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^0 .*~ front +image: built here\n.*1 of 3 layers, 1 kB\n.*runs revision 2\n$/s,
  )
  for (const { docker } of cluster.machines) t.ok(docker.layers.loads[1] < docker.layers.loads[0] / 10)
  const third = await cluster.join(ROUND_MS)
  await until(() => sentOn(third).length === 1, SOON_MS)
  t.ok(sentOn(first).includes(sentOn(third)[0]))
  t.match(await laptop.fleetctl('deploy -y --scale front=3'), /front: healthy on core-01,core-02,core-03/)
})

test('an image of another architecture changes nothing', async t => {
  const before = cluster.containers
  build(Buffer.from('three'), 'arm64')
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^1 .*services\.front\.build: shop-front is an image for linux\/arm64; use one for linux\/amd64\nNothing was changed\.\n$/s,
  )
  t.strictSame(cluster.containers, before)
})

test('a transfer that is cut changes nothing, and the next succeeds', async t => {
  const [before, images, { endpoint }] = [cluster.containers, sentOn(first), laptop]
  await mkdir(`${laptop.folder}/cut`)
  const cutter = createServer(near => {
    const far = connect(first.peer.socketPath)
    near.on('data', () => near.bytesRead > 500_000 && near.destroy() && far.destroy())
    near
      .on('error', () => {})
      .pipe(far.on('error', () => {}))
      .pipe(near)
  })
  await once(cutter.listen(`${laptop.folder}/cut/appd.sock`), 'listening')
  t.teardown(() => void cutter.close())
  laptop.endpoint = `${laptop.folder}/cut/fleet.sock`
  build(randomBytes(1 << 20))
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^1 .*front: its image was not sent: appd does not answer .*Nothing was changed\n/s,
  )
  laptop.endpoint = endpoint
  t.strictSame([cluster.containers, sentOn(first)], [before, images])
  t.match(await laptop.fleetctl('deploy -y'), /^0 .*1 of 3 layers.*runs revision 4\n$/s)
})

test('a Docker that refuses is quoted; lower layers that vanish are sent after all', async t => {
  build(randomBytes(4 << 20))
  const { load } = first.docker.layers
  first.docker.layers.load = () =>
    Promise.reject(new Error('write /var/lib/docker/tmp: no space left on device'))
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^1 .*not sent: docker load: write .* no space left on device\. Nothing/s,
  )
  first.docker.layers.load = () => {
    first.docker.layers.load = load
    return Promise.reject(new Error('open 0.tar: no such file or directory'))
  }
  t.match(await laptop.fleetctl('deploy -y'), /^0 .*3 of 3 layers.*runs revision 5\n$/s)
})

test('an image that only the laptop has is sent; one that nobody has is refused before a build', async t => {
  await laptop.write({ tool: {} }, 'tools')
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^1 services\.tool\.image: cannot pull tool:1: pull access denied/,
  )
  laptop.docker.layers.build('tool:1', [BASE[0], Buffer.from('tool')])
  t.match(await laptop.fleetctl('deploy -y'), /^0 .*\+ tool +tool:1, sent from here\n.*1 of 2 layers/s)
  laptop.docker.layers.build('tool:1', [BASE[0], Buffer.from('newer')])
  t.match(await laptop.fleetctl('deploy -y'), /^0 .*tools runs revision 2\n$/s, 'a rebuild is noticed')
  await laptop.write({ front: { build: { context: '.' }, runtime: 'kata' } })
  t.notMatch(await laptop.fleetctl('deploy -y'), 'building')
})

test('images go with their last revision, and those of the user stay', async t => {
  first.docker.layers.build('localhost/shop/mine:0123456789ab', [Buffer.from('mine')])
  await laptop.fleetctl('undeploy -y shop')
  await until(() => cluster.machines.flatMap(sentOn).length === 1, SOON_MS)
  t.strictSame(sentOn(first), ['localhost/shop/mine:0123456789ab'])
  t.equal([...first.docker.images.keys()].filter(name => name.startsWith('localhost/tools/')).length, 2)
})
