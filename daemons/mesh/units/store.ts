// The mesh has no settings for etcd of its own, so that it cannot be left behind when the cluster moves to another.

import { type EtcdApi, parseEtcdApi } from '#lib/etcd/api.ts'
import { type Environment, urlsIn } from './environment.ts'

const ENDPOINTS_DEFAULT = ['http://127.0.0.1:2379', 'http://127.0.0.1:4001']

export interface StoreSettings {
  endpoints: string[]
  api: EtcdApi
  /** The variable that chooses `api`. */
  apiSetting: string
  /** `''` for none. */
  tlsPaths: { ca: string; cert: string; key: string }
  credentials: { username: string; password: string } | undefined
}

/** `storeSettings` reads how one program reaches etcd. @throws UserError for an unknown API */
export function storeSettings(env: Environment, program: 'FLANNELD' | 'FLEET'): StoreSettings {
  const setting = (name: string): string => env[`${program}_ETCD_${name}`] ?? ''
  const named = urlsIn(setting(program === 'FLEET' ? 'SERVERS' : 'ENDPOINTS')).map(url => url.origin)
  const [username, password] = [setting('USERNAME'), setting('PASSWORD')]
  return {
    endpoints: named.length === 0 ? ENDPOINTS_DEFAULT : named,
    ...apiOf(env, program),
    tlsPaths: { ca: setting('CAFILE'), cert: setting('CERTFILE'), key: setting('KEYFILE') },
    credentials: username === '' ? undefined : { username, password },
  }
}

/** `apiOf` reads the API that one program is told to use. @throws UserError */
export function apiOf(
  env: Environment,
  program: 'FLANNELD' | 'FLEET',
): Pick<StoreSettings, 'api' | 'apiSetting'> {
  const apiSetting = `${program}_ETCD_API`
  return { api: parseEtcdApi(env[apiSetting] ?? '', apiSetting), apiSetting }
}
