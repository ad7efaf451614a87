import { EtcdClient } from '#lib/etcd/host/client.ts'
import { readPem } from '#lib/host/pem.ts'
import type { Tool } from '../../kernel/host/tool.ts'
import { type Environment, urlsIn } from '../environment.ts'
import { fleetEnvironment, unitEnvironment } from './environment.ts'

const ENDPOINTS_DEFAULT = ['http://127.0.0.1:2379', 'http://127.0.0.1:4001']
/** An endpoint that drops packets must leave time for the next one. */
const DIAL_TIMEOUT_MS = 3_000

/**
 * `connectStore` returns a client of etcd with flannel's settings, or with fleet's if flannel names no endpoint.
 *
 * @param root the prefix of all paths
 */
export async function connectStore(root: string, tool: Tool): Promise<EtcdClient> {
  const flannel = await unitEnvironment('flanneld.service', tool)
  if (flannel.FLANNELD_ETCD_ENDPOINTS) return await clientOf(flannel, 'FLANNELD')
  return await clientOf(await fleetEnvironment(root, tool), 'FLEET')
}

/** `clientOf` returns a client of etcd with the settings of one program. @throws Error for an unreadable certificate */
export async function clientOf(env: Environment, program: 'FLANNELD' | 'FLEET'): Promise<EtcdClient> {
  const setting = (name: string): string => env[`${program}_ETCD_${name}`] ?? ''
  const pem = async (name: string) => (setting(name) === '' ? undefined : await readPem(setting(name)))
  const named = urlsIn(setting(program === 'FLEET' ? 'SERVERS' : 'ENDPOINTS')).map(url => url.origin)
  const [username, password] = [setting('USERNAME'), setting('PASSWORD')]
  return new EtcdClient({
    endpoints: named.length === 0 ? ENDPOINTS_DEFAULT : named,
    tls: { ca: await pem('CAFILE'), cert: await pem('CERTFILE'), key: await pem('KEYFILE') },
    credentials: username === '' ? undefined : { username, password },
    dialTimeoutMs: DIAL_TIMEOUT_MS,
  })
}
