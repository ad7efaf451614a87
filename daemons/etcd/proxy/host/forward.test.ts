// A member holds a watch, and hangs up on every further request, as a full one does.

import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { ClientAgent, request } from '#lib/http/host/client.ts'
import { createServer as createFront } from '#lib/http/host/server.ts'
import type { Config } from '../../config/config.ts'
import { Director } from '../director.ts'
import { Forwarder } from './forward.ts'

t.test('a member that turns probes away keeps its watches', async t => {
  let watch: ServerResponse | undefined
  let probes = 0
  const member = createServer(({ url, socket }, response) => {
    if (url !== '/version') {
      watch = response
      response.flushHeaders()
      return
    }
    socket.destroy()
    if (++probes === 2) watch?.end('event\n')
  })
  await once(member.listen(0, '127.0.0.1'), 'listening')
  const director = new Director(5000, Math.random)
  director.update([`http://127.0.0.1:${(member.address() as AddressInfo).port}`])
  const agent = new ClientAgent()
  const config = { proxyDialTimeoutMs: 0, proxyWriteTimeoutMs: 0, proxyReadTimeoutMs: 0 } as Config
  const forwarder = new Forwarder(director, agent, config, () => {})
  const front = createFront({ onRequest: (asked, response) => forwarder.forward(asked, response) })
  const { port } = (await front.listen({ host: '127.0.0.1', port: 0 })) as { port: number }
  t.teardown(async () => {
    forwarder.close()
    agent.close()
    member.close()
    await front.close(0)
  })
  const { body } = await request({ url: `http://127.0.0.1:${port}/v2/keys/a?wait=true&stream=true` })
  t.equal(body.toString(), 'event\n')
})
