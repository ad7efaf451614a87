import type { AppsBody } from '#lib/apps/shapes.ts'
import type { KeyStoreOptions } from '#lib/etcd/host/open.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { Route } from '../../api/host/server.ts'
import type { Sites } from '../../api/host/sites.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import type { Surroundings } from '../../host/surroundings.ts'
import type { Watcher } from '../../world.ts'

interface Neighbours {
  machineId: string
  keys: KeyStore
  etcd: KeyStoreOptions
  fleet: LocalFleet
  sites: Sites
  /** Returns the answer to `GET /v1/apps`. */
  apps(): Promise<AppsBody>
}

/** `openAlertParts` starts the alerts and the metrics. Their work ends with the signal. */
export async function openAlertParts(
  _neighbours: Neighbours,
  _around: Surroundings,
  _signal: AbortSignal,
): Promise<Watcher & { routes: Route[] }> {
  return { routes: [], isWanted: () => false, onChange: () => () => {} }
}
