// A guarded host is never served open, whatever release a machine or a laptop has. The real fleetctl, appd, fleet, etcd
// and HAProxy run, and the earlier releases with their own code. Docker and systemd are fakes.

import { once } from 'node:events'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import t from 'tap'
import { appRow } from '../../daemons/fleetctl/dashboard/apps.ts'
import { until } from '../fleet/lib/live.ts'
import { patience } from '../lib/pace.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { testCertificate } from '../lib/tls/certificates.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'
import { Proxies, ROUND_MS } from './lib/proxies.ts'

/** The last release, and the last commit without x-routes. */
const EARLIER = ['9600a615', '6482c2a2']
const SOON_MS = patience(60_000)
const PASSWORD = 'correct-horse'
const ANN = { authorization: `Basic ${btoa(`ann:${PASSWORD}`)}` }

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 2, images: ['web:1', 'web:2'] })
const [proxies, laptop] = [await Proxies.open(cluster), await Laptop.open(cluster)]
const [first, second] = cluster.machines
const server = createServer((_, response) => response.end('web'))
await once(server.listen(0, '127.0.1.1'), 'listening')
t.teardown(async () => {
  server.close().closeAllConnections()
  await laptop.docker.close()
  await cluster.close()
  await proxies.close()
})
await proxies.install()
proxies.names.set('web.shop', ['127.0.1.1'])
const to = `web:${server.address().port}`
const { cert, key, ca } = testCertificate('wild', { hosts: ['*.shop.test'] })
await writeFile(`${laptop.folder}/wild.pem`, cert + key)
const ROUTES = [
  { from: 'http://shop.test', to },
  { from: 'http://www.shop.test', redirect: 'shop.test' },
  { from: 'admin.shop.test', to, users: [`ann:${PASSWORD}`] },
  { from: 'http://office.test', to, allow: ['192.0.2.0/24'] },
  { from: '*.shop.test', to },
]
const FLAGS = `--route admin.shop.test=${to} --certificate admin.shop.test=wild.pem`
const test = (name, run) => t.test(name, { timeout: patience(300_000), skip: releasedIsMissing }, run)
const write = (routes, image = 'web:1') => laptop.write({ web: { image } }, 'shop', { 'x-routes': routes })
const statusOf = (url, machine, headers) =>
  proxies.visit(url, machine, { ca, headers }).then(({ status }) => status, String)
const answers = (url, machine, status, headers) =>
  until(async () => (await statusOf(url, machine, headers)) === status, SOON_MS)
const through = ({ root }) => {
  laptop.endpoint = `${root}/run/fleet.sock`
}

/** Asks both machines without a password for as long as `work` runs, and returns the statuses that came. */
async function statusesDuring(work) {
  const seen = new Set()
  let isDone = false
  const asking = until(async () => {
    for (const machine of cluster.machines)
      for (const url of ['https://admin.shop.test/', 'http://office.test/'])
        seen.add(await statusOf(url, machine))
    return isDone
  }, patience(280_000))
  await work().finally(() => (isDone = true))
  await asking
  return [...seen]
}

test('a route of a flag gets its guard from the file, and no rollback takes that away', async t => {
  await write(undefined)
  t.match(await laptop.fleetctl(`deploy -y ${FLAGS}`), /^0 /)
  await answers('https://admin.shop.test/', second, 200)
  await write(ROUTES)
  t.match(await laptop.fleetctl('deploy -y'), /^1 x-routes entry 5 \(\*.shop.test\), from: .* --certificate/)
  const said = await laptop.fleetctl('deploy -y --certificate *.shop.test=wild.pem')
  t.comment(said)
  t.match(said, /^0 .*~ https:\/\/admin.shop.test +-> web:\d+, only with the password of ann \(your cert/s)
  for (const machine of cluster.machines) {
    await answers('https://admin.shop.test/', machine, 401)
    await answers('https://admin.shop.test/', machine, 200, ANN)
    await answers('https://any.shop.test/', machine, 200)
    t.equal(await statusOf('http://www.shop.test/', machine), 308)
  }
  t.match(await laptop.fleetctl('deploy -y'), /^0 shop: nothing to do\n/)
  t.match(await laptop.fleetctl('apps shop'), `http://office.test -> ${to}, only from 192.0.2.0/24\n`)
  const { access, links } = appRow(await cluster.ask('GET', '/v1/apps/shop'), [])
  t.strictSame(
    access.map(({ what, text }) => `${what}: ${text}`),
    [
      'http://www.shop.test: redirect to shop.test',
      `https://admin.shop.test: ${to}, only with the password of ann`,
      `http://office.test: ${to}, only from 192.0.2.0/24`,
    ],
  )
  t.strictSame(links.at(-1), { text: 'https://*.shop.test' })
  t.match(await laptop.fleetctl('rollback -y shop'), /^1 .*revision 1 is not kept.* without its guard/)
})

test('the guard holds through a roll-out and its rollback', async t => {
  const seen = await statusesDuring(async () => {
    await write(ROUTES, 'web:2')
    t.match(await laptop.fleetctl('deploy -y'), /^0 /)
    t.match(await laptop.fleetctl('rollback -y shop'), /^0 /)
  })
  t.strictSame(seen.sort(), [401, 403])
})

for (const commit of EARLIER)
  test(`a machine that has fallen back to ${commit} serves no guarded host, and opens none`, async t => {
    const folder = await layReleased(`${cluster.fleet.folder}/${commit}`, commit)
    const released = await import(`${folder}/test/apps/lib/cluster.ts`)
    const old = (line: string) => laptop.fleetctl(line, '', `${folder}/daemons/fleetctl/main.ts`)
    const seen = await statusesDuring(async () => {
      await cluster.killAppd(second)
      await released.AppCluster.prototype.startAppd.call(cluster, second, ROUND_MS)
      await answers('http://office.test/', second, 404)
      t.equal(await statusOf('http://admin.shop.test/', second, ANN), 404)
      await answers('http://shop.test/', second, 200)

      through(second)
      await write(ROUTES, `web:${EARLIER.indexOf(commit) === 0 ? 2 : 1}`)
      const refused = await old(`deploy -y ${FLAGS} --certificate *.shop.test=`)
      t.comment(refused)
      t.match(refused, /^1 .*this machine is too old for the x-routes of this app.*Nothing was changed/s)
      t.match(await laptop.fleetctl('deploy -y'), /^1 .*x-routes needs a newer release on the machines/)
      t.match(await old(`rollback ${commit === EARLIER[0] ? '' : '-y '}shop 1`), /^1 .*has no revision 1/)

      through(first)
      t.match(await old(`deploy -y ${FLAGS}`), /^0 .*note: the proxy on core-02 needs an update/s)
      await answers('https://admin.shop.test/', first, 200, ANN)
      await until(async () => /core-02 needs an update/.test(await laptop.fleetctl('apps shop')), SOON_MS)
      await write([...ROUTES, { from: 'http://new.test', to, allow: ['::1'] }])
      t.match(await laptop.fleetctl('deploy -y'), /^1 .*x-routes: the proxy on core-02 knows no /s)
      await write(undefined)
      t.match(await old('deploy -y'), /^1 .*admin.shop.test is guarded, and x-routes no longer has it/s)

      await cluster.killAppd(second)
      await cluster.startAppd(second, ROUND_MS)
      await answers('https://admin.shop.test/', second, 200, ANN)
    })
    t.comment(seen.join('\n'))
    t.strictSame(seen.filter(status => typeof status === 'number').sort(), [401, 403, 404])
  })

test('no output, log or file of the proxy has the password, and only the proxy has its hash', async t => {
  for (const line of ['apps', 'apps shop --json', 'apps shop 2']) await laptop.fleetctl(line)
  const folder = `${first.root}/run/ingress`
  const files = await Promise.all((await readdir(folder)).map(name => readFile(`${folder}/${name}`, 'utf8')))
  const hash = files.find(text => /^[0-9a-f]{64}\n$/.test(text)).trim()
  const shown = laptop.printed + cluster.log + proxies.log.lines.join()
  t.match(laptop.printed, '"ruledRoutes"')
  t.notMatch(shown, hash)
  for (const secret of [PASSWORD, ANN.authorization.slice(6)]) t.notMatch(shown + files.join(), secret)
})
