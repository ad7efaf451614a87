import { json } from 'node:stream/consumers'
import type { ProxyBody } from '#lib/apps/drain/shapes.ts'
import type { Home } from '#lib/apps/head.ts'
import type { Proxies } from '#lib/apps/plan/ingress.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import type { Ingress } from '../../ingress/host/ingress.ts'
import { open } from './call.ts'
import type { Sites } from './sites.ts'

/** The question may have to start the other machine's appd. */
const PROXIES_MS_MAX = 45_000

interface Parts {
  fleet: LocalFleet
  sites: Sites
  ingress: Ingress
}

/** `proxiesOf` asks the machines themselves, because their reports in etcd exist only once an app has a port. */
export async function proxiesOf({ fleet, sites, ingress }: Parts): Promise<Proxies> {
  const proxies: Required<Proxies> = {
    having: [],
    lacking: [],
    older: [],
    withoutRules: [],
    withoutDns: [],
    failed: [],
  }
  const ask = async ({ id, name }: Home): Promise<void> => {
    const peer = { ...sites.peer(id), signal: AbortSignal.timeout(PROXIES_MS_MAX) }
    const { isInstalled, knowsRules, knowsDns } = (await json(
      await open(peer, 'GET', '/v1/site/ingress'),
    )) as ProxyBody
    if (isInstalled && !knowsRules) proxies.withoutRules.push(name)
    if (isInstalled && !knowsDns) proxies.withoutDns.push(name)
    proxies[isInstalled ? 'having' : 'lacking'].push(name)
    const report = ingress.view().reports.get(id)
    if (isInstalled && report !== undefined && !report.knowsChoices) proxies.older.push(name)
  }
  await Promise.allSettled((await fleet.look()).machines.values().map(ask))
  for (const [host, { url, failures }] of ingress.view().orders)
    if (failures > 0) proxies.failed.push({ host, url })
  return proxies
}
