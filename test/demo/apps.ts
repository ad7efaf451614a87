// `npm run demo:apps` deploys the Compose project in ./reader on three machines, behind HTTPS. Visitors keep asking
// while a good change rolls out and a wrong one goes back. Then the machine with the data is switched off.
// The status is 1 if a request fails.

import { appendFile, cp } from 'node:fs/promises'
import { join } from 'node:path'
import { PublicCluster } from '../vm/apps/public.ts'
import { tallyLine, underVisits } from '../vm/apps/visitors.ts'
import { tell } from './tell.ts'

const HOST = 'reader.example.com'
/** The answer comes through the proxy, nginx and Miniflux, which asks PostgreSQL. */
const URL = `https://${HOST}/healthcheck`

await using cluster = await PublicCluster.open()
const { lab } = cluster

async function fleetctl(line: string, wanted = 0): Promise<void> {
  tell(`$ fleetctl ${line}`)
  const { child, ended } = lab.start(...line.split(' '))
  for (const stream of [child.stdout!, child.stderr!]) stream.pipe(process.stdout, { end: false })
  const { status } = await ended
  if (status !== wanted) throw new Error(`fleetctl exited with status ${status}, not ${wanted}`)
}

async function changeApp(variable: string, wanted: number): Promise<void> {
  await lab.write({ 'compose.override.yaml': `services: {app: {environment: ["${variable}"]}}\n` })
  const tally = await underVisits(cluster, URL, () => fleetctl('deploy --yes', wanted))
  tell([`meanwhile: ${tallyLine(tally)}`, ...tally.failures].join('\n'))
  if (tally.failures.length > 0) process.exitCode = 1
}

tell('starting three machines with the extension ingress, and one whose Docker builds for this computer')
await cluster.start({ buildsFrom: 'nginx' })
const pebble = await cluster.authority()
tell("pebble, on this computer, stands in for Let's Encrypt")
await cp(join(import.meta.dirname, 'reader'), lab.folder, { recursive: true })
lab.env.COMPOSE_PROJECT_NAME = 'reader'

await fleetctl(`deploy --yes --route ${HOST}=front --scale front=2 --scale app=2 --acme ${pebble.url}`)
tell(`all three machines serve the certificate ${await cluster.served(URL)}; orders: ${pebble.issued}`)

tell('a good change of app and front')
await appendFile(join(lab.folder, 'front/default.conf'), 'server_tokens off;\n')
await changeApp(`BASE_URL=https://${HOST}`, 0)

tell('a wrong change of app')
await changeApp('LISTEN_ADDR=0.0.0.0:808080', 1)

const home = (await lab.until('reader', 'its home', () => true)).home!.name
tell(`switching ${home} off, which has the data`)
await cluster.kill(home)
await lab.until('reader', 'the loss', app => app.home?.isUp === false)
await fleetctl('apps reader')

tell(`switching ${home} on`)
await lab.orlop.shown('up', ...lab.upFlags)
await lab.untilReady('reader')
await cluster.served(URL)
await fleetctl('apps reader')
