// Three machines without a load balancer. Their zone is at a mock of Hetzner, whose changes take their real 20 s.

import { isDeepStrictEqual } from 'node:util'
import type { Test } from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { startProvider } from '../../apps/lib/dns/provider.ts'
import { lookUp, Visitor } from '../../apps/lib/dns/visitor.ts'
import { MACHINES } from '../apps/lab.ts'
import { testImage } from '../lib/image.ts'
import type { Site } from './site.ts'

export const HELLO = 'hello.example.com'
export const ADDRESSES = ['203.0.113.11', '203.0.113.12', '203.0.113.13']
export const LOOK_MS = 1_000

/** `appFile` returns a Compose file whose one service runs a command of busybox. */
export const appFile = (command: string, more: { volumes?: string[] } = {}) =>
  JSON.stringify({
    services: { web: { image: 'busybox', init: true, command: ['sh', '-c', command], ...more } },
    ...(more.volumes && { volumes: { data: {} } }),
  })

/** `openZone` starts the provider, and returns what a test does with it and a `Site`. */
export async function openZone(t: Test, site: Site) {
  const { lab, cluster } = site
  const mock = await startProvider(t, 'hetzner', { lagMs: [1_000, 3_000] })
  const served = async (name: string) =>
    (await lookUp(name, mock.dnsPort).catch(() => [])).map(({ address }) => address).sort()
  const untilServed = (name: string, addresses: readonly string[]) =>
    site.until(
      `${addresses} for ${name}`,
      async () => isDeepStrictEqual(await served(name), addresses),
      LOOK_MS,
    )
  const visitorOf = (t: Test, name: string, page: string, eachMs = 1_000) => {
    const visitor = new Visitor({
      ...{ name, dnsPort: mock.dnsPort, eachMs },
      async ask(address) {
        const { status, body } = await cluster.visit(`http://${name}/`, MACHINES[ADDRESSES.indexOf(address)]!)
        if (status === 200 && body !== page) throw new Error(`another page: ${body}`)
        return status
      },
    })
    t.teardown(() => void visitor.end())
    return visitor
  }
  /** Boots the machines with the ingress and these extensions, sets the token, and deploys an app without data. */
  const deployHello = async (t: Test, extensions: string[], ...more: string[]) => {
    await cluster.boot((await testImage({ quick: true })).images.raw)
    await lab.orlop.shown(
      'extension',
      'install',
      'ingress',
      ...extensions,
      ...MACHINES.flatMap(name => ['--machine', name]),
    )
    await lab.untilListed()
    Object.assign(lab.env, {
      HCLOUD_TOKEN: mock.token,
      HCLOUD_ENDPOINT: mock.api.replace('127.0.0.1', HOST_FROM_GUEST),
    })
    const flags = MACHINES.flatMap((name, at) => ['--address', `${name}=${ADDRESSES[at]}`])
    t.match(await lab.shown('dns', '--provider', 'hetzner', ...flags), /^0 /)
    await lab.write({ 'hello/compose.yaml': appFile('echo hello > /tmp/index.html; exec httpd -f -h /tmp') })
    const routes = ['--route', `http://${HELLO}=web:80`, ...more]
    t.match(await lab.shown('deploy', '--yes', 'hello/compose.yaml', ...routes), /^0 /)
    await untilServed(HELLO, ADDRESSES)
  }
  return { mock, deployHello, untilServed, visitorOf }
}
