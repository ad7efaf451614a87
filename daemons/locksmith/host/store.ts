import { EtcdClient } from '#lib/etcd/host/client.ts'
import type { EtcdRequest } from '#lib/etcd/request.ts'
import { readPem } from '#lib/host/pem.ts'
import { RebootLock } from '../core/lock.ts'
import type { StoreSettings } from '../core/locksmith-flags.ts'
import { Places } from '../core/places.ts'
import type { Connection } from '../ctl/io.ts'

/** The timeout of one request across all endpoints. */
const REQUEST_TIMEOUT_MS = 15_000
/** An endpoint that drops packets must leave time for the next one. */
const DIAL_TIMEOUT_MS = 3_000

/** A client of an etcd. @throws Error for a certificate that cannot be read */
export async function connectStore(
  settings: StoreSettings,
  trace?: (line: string) => void,
): Promise<EtcdClient> {
  const { endpoints, username, password } = settings
  const read = async (path: string): Promise<string | undefined> =>
    path === '' ? undefined : await readPem(path)
  const tls = {
    ca: await read(settings.caFile),
    cert: await read(settings.certFile),
    key: await read(settings.keyFile),
  }
  const credentials = username === '' ? undefined : { username, password }
  const tell = (endpoint: string, { method, path, body = '' }: EtcdRequest): void =>
    trace?.(`${method} ${endpoint}${path} ${body}`.trimEnd())
  return new EtcdClient({ endpoints, tls, credentials, dialTimeoutMs: DIAL_TIMEOUT_MS, trace: tell })
}

/** The reboot lock of a group. */
export function lockOf(client: EtcdClient, { group }: StoreSettings): RebootLock {
  return new RebootLock(client.keys, new Places(group), () => AbortSignal.timeout(REQUEST_TIMEOUT_MS))
}

/** `connectLock` opens a connection to the reboot lock for one command. */
export async function connectLock(
  settings: StoreSettings,
  trace?: (line: string) => void,
): Promise<Connection> {
  const client = await connectStore(settings, trace)
  return { lock: lockOf(client, settings), close: () => client.close() }
}
