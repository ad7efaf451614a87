import type { KeyStoreOptions } from '#lib/etcd/host/open.ts'
import type { TlsFiles } from '#lib/etcd/transport.ts'
import { readPem } from '#lib/host/pem.ts'

const REQUEST_MS_MAX = 30_000

/** `linkOf` returns the options for a client of either API, which reaches etcd as fleet does. */
export async function linkOf({ endpoints, tlsPaths = {}, credentials }: KeyStoreOptions) {
  const tls: TlsFiles = {}
  for (const kind of ['ca', 'cert', 'key'] as const)
    if (tlsPaths[kind]) tls[kind] = await readPem(tlsPaths[kind])
  const times = { dialTimeoutMs: REQUEST_MS_MAX, openTimeoutMs: REQUEST_MS_MAX, timeoutMs: REQUEST_MS_MAX }
  return {
    endpoints: [...endpoints],
    tls: Object.keys(tls).length > 0 ? tls : undefined,
    credentials,
    ...times,
  }
}
