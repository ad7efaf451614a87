import { openKeyStore } from '#lib/etcd/host/open.ts'
import type { ConnectOptions, StoreConnection } from '../io.ts'
import { readCertificates } from './certificates.ts'
import { hostAndPort, openTunnel } from './tunnel.ts'

/** Connects to the etcd of the registry: directly, or through an SSH host. Nothing is sent yet. */
export async function connectStore(options: ConnectOptions): Promise<StoreConnection> {
  const { endpoints, timeoutMs, skipVerify } = options
  const tls = { ...(await readCertificates(options)), skipVerify }
  const targets = [...new Set(endpoints.map(hostAndPort))]
  const tunnel = options.tunnel === '' ? undefined : await openTunnel(options.ssh, targets)
  const socketOf = (url: URL): string | undefined => tunnel?.sockets[targets.indexOf(hostAndPort(url.href))]
  const dial = timeoutMs > 0 ? { dialTimeoutMs: timeoutMs } : {}
  const api = { api: options.etcdApi ?? 2, apiSetting: '--etcd-api' }
  const client = await openKeyStore({ endpoints, ...api, tls, socketOf, ...dial, headerTimeoutMs: timeoutMs })
  return {
    keys: client.keys,
    close: () => {
      client.close()
      tunnel?.close()
    },
  }
}
