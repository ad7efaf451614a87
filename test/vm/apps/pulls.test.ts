// A registry that stalls within a layer, and then recovers, with the machine's own Docker.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { registryServer, writeRegistry } from '../../../build/vm/registry/host/folder.ts'
import { busyboxFiles, imageOf } from '../../../build/vm/registry/image.ts'
import { keptSingle } from '../lib/kept.ts'
import { Lab } from './lab.ts'
import { REGISTRY } from './registry.ts'

const MACHINE = 'core-01'
const SENT_BYTES = 1e6

t.setTimeout(0)
await t.test('on one machine', { timeout: 0 }, async t => {
  const { orlop, laboratory } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)
  const files = busyboxFiles(await readFile(laboratory.tools.path('usr/bin/busybox')), ['sleep'])
  const ballast = { name: 'ballast', content: randomBytes(3 * SENT_BYTES) }
  const image = await imageOf([...files, ballast], { Env: ['PATH=/bin'] }, 'busybox-static', 0)
  const folder = join(orlop.home, 'stalling')
  await writeRegistry(folder, { 'web:1': image })
  const sound = registryServer(folder)
  const stalls: number[] = []
  let isStalling = true
  const server = createServer((request, response) => {
    const blob = image.blobs.get(request.url.split('/').at(-1))
    if (!isStalling || !(blob?.length > SENT_BYTES)) return void sound.emit('request', request, response)
    stalls.push(performance.now())
    response.writeHead(200, { 'Content-Length': blob.length }).write(blob.subarray(0, SENT_BYTES))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const forward = `${REGISTRY}:127.0.0.1:${server.address().port}`
  orlop.open('ssh', MACHINE, '--', '-N', '-o', 'ControlPath=none', '-R', forward)
  await orlop.until('the registry', async () =>
    (await lab.script(MACHINE, `curl -si ${REGISTRY}/v2/`)).includes(' 200 '),
  )
  await lab.untilListed([MACHINE])
  const web = { image: `${REGISTRY}/web:1`, command: ['sleep', '9999'], init: true }
  await lab.write({ 'pulls/compose.yaml': JSON.stringify({ services: { web } }) })
  const deploy = () => lab.shown('deploy', '--yes', 'pulls/compose.yaml')

  const said = await deploy()
  t.ok(performance.now() - stalls[0] < 120_000, 'the stall costs less than two minutes')
  t.equal(stalls.length, 2)
  t.match(
    said,
    /^1 .*web:1: pulling, [\d.]+ of [\d.]+ MB.*trying again.*in each of 2 tries.*Nothing was changed/s,
  )

  isStalling = false
  t.match(await deploy(), /^0 .*pulls runs revision 1\n.*web:1: pulled, [\d.]+ MB, 1 of 1 layers/s)
  const found = `docker ps -f name=web -f label=com.docker.compose.project=pulls -f label=com.docker.compose.service=web --format '{{.Names}}'`
  t.equal(await lab.script(MACHINE, found), 'pulls.web.r1.1\n', "Compose's labels find the container")

  // The next plan knows the digest, so it is the unit that pulls.
  isStalling = true
  stalls.length = 0
  await lab.write({
    'pulls/compose.yaml': JSON.stringify({ services: { web: { ...web, command: ['sleep', '8888'] } } }),
  })
  t.match(await lab.shown('stop', 'pulls'), /^0 /)
  await orlop.until('the removal of the image', async () => {
    const listing = `docker images -q ${REGISTRY}/web`
    return (await lab.script(MACHINE, `docker rmi -f $(${listing}) &>/dev/null; ${listing}`)) === ''
  })
  t.match(await lab.shown('deploy', '--yes', '--no-block', 'pulls/compose.yaml'), /^0 /)
  await orlop.until('the second try', async () => stalls.length >= 2)
  await orlop.until('the failure', async () => (await lab.run('apps', 'pulls')).out.includes('last failure'))
  const seconds = (performance.now() - stalls[0]) / 1000
  t.ok(seconds < 120, `a unit's stall costs ${seconds.toFixed(0)} s`)
  t.match(await lab.shown('apps', 'pulls'), /last failure.*cannot pull \S+web:1: in each of 2 tries/s)
})
