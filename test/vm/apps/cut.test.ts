// Connections through a surviving machine, when the power of an app's home is cut.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { patience } from '../../lib/pace.ts'
import { MACHINES } from './lab.ts'
import { PublicCluster } from './public.ts'

const END_MS_MAX = 30_000
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket\r\n'
const ECHO = `#!/bin/sh
while read -r line && [ \${#line} -gt 1 ]; do :; done
printf 'HTTP/1.1 101 Switching Protocols\\r\\nConnection: Upgrade\\r\\nUpgrade: websocket\\r\\n'
printf 'Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\\r\\n\\r\\n'
exec cat
`

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  await using cluster = await PublicCluster.open()
  await cluster.start()
  const { lab } = cluster
  const [through, living, dying] = MACHINES
  for (const [app, home, ports] of [
    ['dying', dying, ['8000:82']],
    ['living', living, []],
  ] as const) {
    const command = ['sh', '-c', 'nc -ll -p 82 -e /echo & exec nc -ll -p 81 -e /echo']
    const web = { image: 'busybox', init: true, command, ports, volumes: ['data:/data', './echo:/echo:ro'] }
    // Otherwise the deploy would ask the route, whose answer is no page.
    const healthcheck = { test: ['CMD-SHELL', 'netstat -ltn | grep -q :81'] }
    const compose = JSON.stringify({ services: { web: { ...web, healthcheck } }, volumes: { data: {} } })
    await lab.write({ [`${app}/compose.yaml`]: compose, [`${app}/echo`]: ECHO })
    const flags = ['--home', home, '--route', `http://${app}.test=web:81`]
    t.comment(await lab.said('deploy', '--yes', `${app}/compose.yaml`, ...flags))
  }

  const soon = () => ({ signal: AbortSignal.timeout(patience(60_000)) })
  const open = async (port: 80 | 8000, app: string) => {
    let socket: Socket
    // A deploy does not wait for the proxies.
    await lab.orlop.until(`${app} on port ${port}`, async () => {
      socket?.destroy()
      socket = connect(cluster.portOf(through, port), '127.0.0.1').on('error', () => {})
      socket.write(
        `GET / HTTP/1.1\r\nHost: ${app}.test\r\n${UPGRADE}Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n`,
      )
      return /^HTTP\/1.1 101/.test(`${await once(socket, 'data', soon()).catch(() => '')}`)
    })
    t.teardown(() => socket.destroy())
    return socket
  }
  const quiet = await open(80, 'living')
  const doomed = {
    subscriber: await open(8000, 'dying'),
    WebSocket: await open(80, 'dying'),
    'WebSocket that sends': await open(80, 'dying'),
  }

  await lab.orlop.shown('halt', '--force', dying)
  const cutAt = performance.now()
  const ended = new Map<string, number>()
  for (const [name, socket] of Object.entries(doomed))
    socket.once('close', () => ended.set(name, Math.round(performance.now() - cutAt)))
  doomed['WebSocket that sends'].write('anybody there?')
  await pause(2 * END_MS_MAX)
  for (const name of Object.keys(doomed))
    t.ok(ended.get(name) < END_MS_MAX, `the ${name} has ended after ${ended.get(name)} ms`)
  quiet.write('still there')
  t.equal(`${await once(quiet, 'data', soon())}`, 'still there', 'the quiet one to a living machine lasts')
})
