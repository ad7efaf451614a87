// An app with a built image, as its visitors see it through roll-outs, a death, a new disk, and a power cut.

import { once } from 'node:events'
import { request } from 'node:http'
import type { Test } from 'tap'
import { patience } from '../../lib/pace.ts'
import { MACHINES } from './lab.ts'
import type { PublicCluster } from './public.ts'
import { type Tally, tallyLine, underVisits } from './visitors.ts'

const SITE = 'https://site.test/'
const NOTES = 'http://notes.test/'
const DEPLOY = ['deploy', '--yes', 'site/compose.yaml']
const BRIEF_LIFE_MS = 150_000

const site = (page: string, command = 'httpd -f -h /www') => ({
  'site/compose.yaml': `services:\n  web: {build: ., init: true, command: ${command}, scale: 2}\n`,
  'site/Dockerfile': 'FROM busybox\nCOPY index.html /www/\n',
  'site/index.html': page,
})

/** One service with data. Its page lists each version that has started, and port 81 echoes after an upgrade. */
const notes = (word: string) => ({
  'notes/compose.yaml': `services:
  web:
    image: busybox
    init: true
    command: sh -c 'printf "${word} " >> /data/index.html; nc -ll -p 81 -e /echo & httpd -p 82 -h /data; exec httpd -f -h /data'
    ports: ["8000:82"]
    volumes: ["data:/data", "./echo:/echo:ro"]
volumes: {data: }
`,
  'notes/echo': `#!/bin/sh
while read -r line && [ \${#line} -gt 1 ]; do :; done
printf 'HTTP/1.1 101 Switching Protocols\\r\\nConnection: Upgrade\\r\\nUpgrade: websocket\\r\\n'
printf 'Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\\r\\n\\r\\n'
exec cat
`,
})

async function deploy(t: Test, { lab }: PublicCluster, ...flags: string[]): Promise<string> {
  const said = await lab.said(...DEPLOY, ...flags)
  t.comment(said)
  return said
}

function noneFailed(t: Test, tally: Tally, bodies: string[]): void {
  t.strictSame(tally.failures, [], tallyLine(tally))
  t.strictSame(tally.bodies, bodies)
}

async function begin(t: Test, cluster: PublicCluster): Promise<void> {
  const { lab } = cluster
  await lab.write({ ...notes('first'), ...site('one') })
  const routes = ['--route', 'http://notes.test=web:80', '--route', 'http://notes.test/echo=web:81']
  t.comment(await lab.said('deploy', '--yes', 'notes/compose.yaml', ...routes))
  for (const machine of MACHINES)
    t.equal(
      (await cluster.visit('http://any:8000/', machine)).body,
      'first ',
      `a published port on ${machine}`,
    )
  const upgrade = {
    connection: 'Upgrade',
    upgrade: 'websocket',
    'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
  }
  const place = { host: '127.0.0.1', port: cluster.portOf('core-02', 80), path: '/echo' }
  const soon = () => ({ signal: AbortSignal.timeout(patience(60_000)) })
  const asked = request({ ...place, headers: { host: 'notes.test', ...upgrade } }).end()
  const [, socket] = await once(asked, 'upgrade', soon())
  t.teardown(() => socket.destroy())

  const pebble = await cluster.authority()
  const said = await deploy(t, cluster, '--route', 'site.test=web:80', '--acme', pebble.url)
  t.match(said, /web: image sent, \d of 2 layers/)
  t.comment(`three machines serve ${await cluster.served(SITE)}`)
  t.equal(pebble.issued, 1, 'from one order')
  socket.write('still there')
  t.equal(`${await once(socket, 'data', soon())}`, 'still there', "a WebSocket outlives another app's route")
}

async function rollOut(t: Test, cluster: PublicCluster): Promise<void> {
  await cluster.lab.write(site('two'))
  const work = async () => t.match(await deploy(t, cluster), /image sent, 1 of 2 layers, \d kB/)
  noneFailed(t, await underVisits(cluster, SITE, work), ['one', 'two'])
}

async function fail(t: Test, cluster: PublicCluster): Promise<void> {
  await cluster.lab.write(site('two', 'httpd -f -h /absent'))
  const work = async () => {
    const { out, err, status } = await cluster.lab.run(...DEPLOY)
    t.comment(out)
    t.equal(status, 1)
    t.match(out + err, /can't change directory.*site is back at revision/s)
  }
  noneFailed(t, await underVisits(cluster, SITE, work), ['two'])
  await cluster.lab.write(site('two'))
}

async function stopFirst(t: Test, cluster: PublicCluster): Promise<void> {
  await cluster.lab.write(notes('second'))
  const work = async () =>
    t.match(await cluster.lab.said('deploy', '--yes', 'notes/compose.yaml'), /stops first/)
  noneFailed(t, await underVisits(cluster, NOTES, work), ['first', 'first second'])
}

async function cutPower(t: Test, cluster: PublicCluster): Promise<void> {
  const { lab } = cluster
  const before = await cluster.served(SITE)
  await lab.lines('sync')
  await lab.orlop.shown('halt', '--force', ...MACHINES)
  await lab.orlop.shown('up', ...lab.upFlags)
  for (const app of ['notes', 'site']) await lab.untilReady(app)
  t.equal(await cluster.served(SITE), before, 'the certificate is the same')
  t.match((await cluster.visit(NOTES, 'core-01')).body, /^first second second /, 'and so is the data')
  await lab.said('undeploy', '--yes', '--delete-data', 'notes')
}

async function die(t: Test, cluster: PublicCluster): Promise<void> {
  const { lab } = cluster
  const before = await cluster.served(SITE)
  // Each machine gets an instance, so that one dies whichever machine orders.
  await deploy(t, cluster, '--scale', 'web=3')
  const brief = await cluster.authority(Math.round(patience(BRIEF_LIFE_MS) / 1000))
  await deploy(t, cluster, '--acme', brief.url)
  const first = await cluster.served(SITE, before)
  const orders = await lab.lines("sudo journalctl -q -u appd -o short-unix | grep 'got a certificate' || :")
  const orderer = orders.at(-1)!.split(' ')[1]!
  await cluster.kill(orderer)
  const work = async () => {
    t.comment(`${orderer} ordered ${first}; the others serve ${await cluster.served(SITE, first)}`)
    await lab.until('site', 'its instance elsewhere', ({ services: [web] }) => {
      return web!.ready === 3 && web!.instances.every(({ machine }) => machine?.name !== orderer)
    })
  }
  noneFailed(t, await underVisits(cluster, SITE, work), ['two'])
}

async function join(t: Test, cluster: PublicCluster): Promise<void> {
  const { lab } = cluster
  const dead = MACHINES.find(machine => !cluster.alive.includes(machine))!
  await lab.orlop.shown('destroy', '--force', dead)
  await lab.orlop.shown('up', dead, ...lab.upFlags)
  await lab.installIngress()
  const images = () => lab.lines("docker images --format '{{.Repository}}'", [dead])
  await lab.orlop.until('the sent image', async () => (await images()).length > 0)
  t.strictSame(await images(), ['localhost/site/web'])
  cluster.alive = MACHINES
  await cluster.served(SITE)
  t.equal((await cluster.visit(SITE, dead)).body, 'two')
}

export const INGRESS_STEPS = [
  ['every machine serves ports, routes and one certificate', begin],
  ['no request fails in a good roll-out, which sends one layer', rollOut],
  ['no request fails in a failed roll-out', fail],
  ['no request fails while a service with data stops first', stopFirst],
  ['the apps come back after a power cut of all machines', cutPower],
  ['the others serve and renew after the machine that ordered has died', die],
  ['a machine that joins later gets the image and the certificate', join],
] as const
