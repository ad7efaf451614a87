import { readPem } from '../../host/pem.ts'
import type { TlsPaths } from '../../tls/host/files.ts'
import type { EtcdApi } from '../api.ts'
import type { EtcdRequest } from '../request.ts'
import type { KeyStore } from '../store.ts'
import type { Member } from '../types.ts'
import { type ClientOptions, EtcdClient } from './client.ts'
import { HttpTransport, type TlsFiles, type TransportOptions } from './transport.ts'

export interface KeyStoreOptions
  extends Pick<ClientOptions, 'endpoints' | 'credentials' | 'headerTimeoutMs' | 'dialTimeoutMs' | 'random'>,
    Pick<TransportOptions, 'socketOf'> {
  api: EtcdApi
  /** The name of the setting for `api` as the user writes it, for the error about an etcd that lacks this API. */
  apiSetting: string
  /** The files to read certificates from. */
  tlsPaths?: TlsPaths | undefined
  /** Certificates that are read already, and options of TLS. A file of `tlsPaths` takes precedence. */
  tls?: TlsFiles | undefined
  /** Receives a line for each request before it is sent. */
  trace?: ((line: string) => void) | undefined
}

/** A `KeyConnection` is an open `KeyStore`, with the few other things that programs ask of etcd. */
export interface KeyConnection {
  readonly keys: KeyStore
  /** A plain HTTP client with the same settings, for `/health`. With API 3, its v2 requests may find no server. */
  readonly http: EtcdClient
  members(signal?: AbortSignal): Promise<Member[]>
  /** Takes renewed certificates from `tlsPaths` until `close`. A daemon needs that, because it outlives them. */
  followTlsFiles(log: (line: string) => void): void
  close(): void
}

/**
 * `openKeyStore` returns the keys of an etcd by the chosen API. It sends nothing yet.
 *
 * @throws Error for a certificate that cannot be read, NoEndpointsError for an empty list
 */
export async function openKeyStore(options: KeyStoreOptions): Promise<KeyConnection> {
  const { api, tlsPaths = {}, trace, ...common } = options
  const tls = { ...options.tls }
  for (const kind of ['ca', 'cert', 'key'] as const) {
    const path = tlsPaths[kind]
    if (path) tls[kind] = await readPem(path)
  }
  const tell = (endpoint: string, { method, path, body = '' }: EtcdRequest): void =>
    trace?.(`${method} ${endpoint}${path} ${body}`.trimEnd())
  const transport = new HttpTransport({ ...common, tls })
  const http = new EtcdClient({ ...common, tls, transport, trace: tell })
  // Programs on v2 do not pay for protobuf and HTTP/2.
  const v3 =
    api === 3
      ? new (await import('../v3/store/host/store.ts')).V3KeyStore({ ...common, tls, trace })
      : undefined
  return {
    keys: v3 ?? http.keys,
    http,
    members: signal => v3?.members(signal) ?? http.members.list(signal),
    followTlsFiles: log => http.followTlsFiles(tlsPaths, log, renewed => v3?.setTls(renewed)),
    close: () => {
      v3?.close()
      http.close()
    },
  }
}
