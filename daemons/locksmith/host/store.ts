import type { EtcdClient } from '#lib/etcd/host/client.ts'
import { type KeyConnection, openKeyStore } from '#lib/etcd/host/open.ts'
import { type LockStore, RebootLock } from '../core/lock.ts'
import type { StoreSettings } from '../core/locksmith-flags.ts'
import { Places } from '../core/places.ts'
import type { Connection } from '../ctl/io.ts'

/** The timeout of one request across all endpoints. */
const REQUEST_TIMEOUT_MS = 15_000
/** An endpoint that drops packets must leave time for the next one. */
const DIAL_TIMEOUT_MS = 3_000
const API_FLAG = '-etcd-api'

/**
 * `openStore` connects to the etcd that has the lock.
 *
 * @param apiSetting how this program is told the API, for messages
 * @throws Error for a certificate that cannot be read
 */
export async function openStore(
  settings: StoreSettings,
  apiSetting: string,
  trace?: (line: string) => void,
): Promise<KeyConnection> {
  const { endpoints, api = 2, username, password } = settings
  return await openKeyStore({
    endpoints,
    api,
    apiSetting,
    tlsPaths: { ca: settings.caFile, cert: settings.certFile, key: settings.keyFile },
    credentials: username === '' ? undefined : { username, password },
    dialTimeoutMs: DIAL_TIMEOUT_MS,
    trace,
  })
}

/** An HTTP client of an etcd, whichever API has the lock. @throws Error for a certificate that cannot be read */
export async function connectStore(
  settings: StoreSettings,
  trace?: (line: string) => void,
): Promise<EtcdClient> {
  return (await openStore({ ...settings, api: 2 }, API_FLAG, trace)).http
}

/** The reboot lock of a group. */
export function lockOf({ keys }: { keys: LockStore }, { group }: StoreSettings): RebootLock {
  return new RebootLock(keys, new Places(group), () => AbortSignal.timeout(REQUEST_TIMEOUT_MS))
}

/** `connectLock` opens a connection to the reboot lock for one command. */
export async function connectLock(
  settings: StoreSettings,
  trace?: (line: string) => void,
): Promise<Connection> {
  const store = await openStore(settings, API_FLAG, trace)
  return { lock: lockOf(store, settings), close: () => store.close() }
}
