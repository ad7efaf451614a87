import { type KeyConnection, openKeyStore } from '#lib/etcd/host/open.ts'
import type { Tool } from '../../kernel/host/tool.ts'
import { apiOf, type StoreSettings, storeSettings } from '../store.ts'
import { fleetEnvironment, unitEnvironment } from './environment.ts'

/** An endpoint that drops packets must leave time for the next one. */
const DIAL_TIMEOUT_MS = 3_000

/**
 * `connectStore` connects to the etcd that has the leases: with flannel's settings, or with fleet's if flannel names no
 * endpoint. An API that flannel names counts in either case.
 *
 * @param root the prefix of all paths
 */
export async function connectStore(root: string, tool: Tool): Promise<KeyConnection> {
  const flannel = await unitEnvironment('flanneld.service', tool)
  if (flannel.FLANNELD_ETCD_ENDPOINTS) return await openStore(storeSettings(flannel, 'FLANNELD'))
  const fleet = storeSettings(await fleetEnvironment(root, tool), 'FLEET')
  return await openStore(flannel.FLANNELD_ETCD_API ? { ...fleet, ...apiOf(flannel, 'FLANNELD') } : fleet)
}

/** `openStore` connects to etcd. @throws Error for an unreadable certificate */
export function openStore(settings: StoreSettings): Promise<KeyConnection> {
  return openKeyStore({ ...settings, dialTimeoutMs: DIAL_TIMEOUT_MS })
}
