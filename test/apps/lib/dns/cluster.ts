// Three machines with real daemons and proxies, whose zone is at a mock of a provider.

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import type { Test } from 'tap'
import { PROVIDERS } from '#lib/dns/account.ts'
import { until } from '../../../fleet/lib/live.ts'
import { patience } from '../../../lib/pace.ts'
import { Laptop } from '../client.ts'
import { AppCluster } from '../cluster.ts'
import { Proxies } from '../proxies.ts'
import { startProvider } from './provider.ts'

export const SOON_MS = patience(60_000)

type Options = Parameters<typeof startProvider>[2] & {
  machines?: number
  /** That of another cluster. */
  mock?: Awaited<ReturnType<typeof startProvider>>
}

/** `openDnsCluster` sets no token yet. The service `web` of any app is a server of the test's, at `port`. */
export async function openDnsCluster(
  t: Test,
  kind: 'cloudflare' | 'hetzner',
  { machines = 3, mock: shared, ...options }: Options = {},
) {
  const mock = shared ?? (await startProvider(t, kind, options))
  const cluster = await AppCluster.open({
    ...{ machines, images: ['web:1'] },
    async prepare(machine) {
      const proxies = Object.fromEntries([1, 2, 3].map(number => [`10.0.0.${number}`, `127.0.0.1${number}`]))
      machine.zone = { port: mock.dnsPort, proxies }
    },
  })
  const [proxies, laptop] = [await Proxies.open(cluster), await Laptop.open(cluster)]
  const web = createServer((_, response) => response.end('hello'))
  await once(web.listen(0, '127.0.0.1'), 'listening')
  const etcd = await cluster.fleet.connect()
  t.teardown(async () => {
    etcd.close()
    web.close().closeAllConnections()
    await laptop.docker.close()
    await cluster.close()
    await proxies.close()
  })
  await proxies.install()
  proxies.names.set('web.shop', ['127.0.0.1'])
  const { tokenVariable, apiVariable } = PROVIDERS[kind]
  const useToken = (token: string) => {
    laptop.variables = { [tokenVariable]: token, [apiVariable]: mock.api }
  }
  useToken(mock.token)
  const addresses = cluster.machines.map(machine => proxies.addressOf(machine))
  const flags = cluster.machines.map(({ name }, at) => `--address ${name}=${addresses[at]}`).join(' ')
  return {
    ...{
      mock,
      cluster,
      proxies,
      laptop,
      etcd,
      addresses,
      useToken,
      port: (web.address() as AddressInfo).port,
    },
    /** The words that set the token. */
    setting: `dns --provider ${kind} ${flags}`,
    untilValues: (name: string, values: string[], type = 'A', ms = SOON_MS) =>
      until(async () => isDeepStrictEqual(mock.values(name, type), values), ms).catch(() => {
        throw new Error(`${name} has ${mock.values(name, type)}, and not ${values}\n${cluster.log}`)
      }),
    /** Returns what a command says once it fits, or else at the end of the wait. */
    async says(line: string, pattern: RegExp) {
      let said = ''
      await until(async () => {
        said = await laptop.fleetctl(line)
        return pattern.test(said)
      }, SOON_MS).catch(() => {})
      return said
    },
    async holder() {
      const look = () => etcd.keys.get('/_orlop/lease/dns').catch(() => undefined)
      let id: string | undefined
      await until(async () => {
        id = (await look())?.node.value
        return id !== undefined
      }, SOON_MS)
      return cluster.machines.find(({ fleet }) => fleet.id === id)
    },
  }
}
