// CoreDNS and Traefik read their records and routes from three members, before and after the leader is killed.

import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { Etcd3 } from 'etcd3'
import t from 'tap'
import { request } from '#lib/http/host/client.ts'
import { ownAddress } from '../lib/program.ts'
import { findProgram, Stage, TIMEOUT_MS } from './lib/stage.ts'

const [coredns, traefik] = ['coredns', 'traefik'].map(findProgram)
const lacking = (name: string): string => `needs ${name} on PATH; conda-forge has it`

t.setTimeout(0)

t.test('CoreDNS', { skip: coredns === undefined && lacking('coredns') }, async t => {
  const stage = await Stage.open(t, 3)
  const address = ownAddress()
  const file = join(stage.folder, 'Corefile')
  const etcd = `etcd {\n path /skydns\n endpoint ${stage.clientUrls.join(' ')}\n }`
  await writeFile(file, `cluster.test:1053 {\n bind ${address}\n ${etcd}\n}\n`)
  await stage.start('coredns', [coredns!, '-conf', file])
  const resolver = new Resolver()
  resolver.setServers([`${address}:1053`])
  const resolve = () =>
    stage.until('an answer', async () => (await resolver.resolve4('web.cluster.test')).sort())

  await put(stage, { '/skydns/test/cluster/web/a': '{"host":"10.0.0.1"}' })
  t.strictSame(await resolve(), ['10.0.0.1'])
  await (await stage.roles()).leader.kill()
  await put(stage, { '/skydns/test/cluster/web/b': '{"host":"10.0.0.2"}' })
  t.strictSame(await resolve(), ['10.0.0.1', '10.0.0.2'])
  await t.rejects(resolver.resolve4('absent.cluster.test'), { code: 'ENOTFOUND' })
  t.strictSame(stage.accidents, [])
})

t.test('Traefik', { skip: traefik === undefined && lacking('traefik') }, async t => {
  const stage = await Stage.open(t, 3)
  const backend = createServer((asked, answer) => answer.end(`served ${asked.url}`)).listen(0, '127.0.0.1')
  t.teardown(() => backend.close())
  await once(backend, 'listening')
  const route = (name: string) => ({
    [`traefik/http/routers/${name}/rule`]: `Path(\`/${name}\`)`,
    [`traefik/http/routers/${name}/service`]: 'web',
  })
  const url = `http://127.0.0.1:${(backend.address() as AddressInfo).port}`
  await put(stage, { 'traefik/http/services/web/loadbalancer/servers/0/url': url, ...route('first') })
  const entry = `${ownAddress()}:8000`
  await stage.start('traefik', [
    traefik!,
    `--providers.etcd.endpoints=${stage.clientUrls.map(url => new URL(url).host).join(',')}`,
    `--entrypoints.web.address=${entry}`,
    '--global.checknewversion=false',
    '--global.sendanonymoususage=false',
  ])
  const get = (path: string) =>
    stage.until(`a route for ${path}`, async () => {
      const { status, body } = await request({ url: `http://${entry}${path}`, timeoutMs: TIMEOUT_MS })
      return status === 200 && body.toString()
    })

  t.equal(await get('/first'), 'served /first')
  await (await stage.roles()).leader.kill()
  await put(stage, route('second'))
  t.equal(await get('/second'), 'served /second', 'its watch reports a new route')
  t.strictSame(stage.accidents, [])
})

async function put(stage: Stage, values: Record<string, string>): Promise<void> {
  const client = new Etcd3({ hosts: (await stage.roles()).leader.clientUrl })
  try {
    for (const [key, value] of Object.entries(values)) await client.put(key).value(value)
  } finally {
    client.close()
  }
}
