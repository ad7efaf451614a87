import type { LogLevel } from './levels.ts'
import type { V3Settings } from './v3.ts'

/** Certificates of one port, by the files that hold them. '' where none was given. */
export interface TlsSettings {
  certFile: string
  keyFile: string
  clientCertAuth: boolean
  trustedCaFile: string
  crlFile: string
  autoTls: boolean
  /** The validity of a certificate that `autoTls` makes; 1 by default. */
  autoTlsYears?: number
  /** The pair to present when connecting, in place of `certFile` and `keyFile`. */
  clientCertFile?: string
  clientKeyFile?: string
  /** Names with commas between them, of which a certificate must have one; '' for any. */
  allowedCommonName?: string
  allowedHostname?: string
}

export interface PeerTlsSettings extends TlsSettings {
  allowedCommonName: string
  allowedHostname: string
  /** A connecting member's certificate must be made out for the address that it comes from. */
  verifiesAddress?: boolean
}

/** `TlsVersions` bounds the protocol on all ports, in Node's notation. A bound that was not set is left out. */
export interface TlsVersions {
  minVersion?: 'TLSv1.2' | 'TLSv1.3'
  maxVersion?: 'TLSv1.2' | 'TLSv1.3'
}

/**
 * `Config` holds the settings of a server (docs/etcd.md, "Settings"). URLs are as given; durations are in
 * milliseconds.
 */
export interface Config {
  name: string
  dataDir: string
  /** A folder for the log apart from the data directory, or ''. */
  walDir: string
  snapshotCount: number
  snapshotCatchUp?: number
  heartbeatMs: number
  electionMs: number
  listenPeerUrls: readonly string[]
  listenClientUrls: readonly string[]
  /** If there are any, they serve HTTP, and `listenClientUrls` only gRPC. */
  listenClientHttpUrls?: readonly string[]
  initialAdvertisePeerUrls: readonly string[]
  advertiseClientUrls: readonly string[]
  /** `name=url,name=url`; '' with discovery. */
  initialCluster: string
  initialClusterState: 'new' | 'existing'
  initialClusterToken: string
  /** URL of a token, or ''. */
  discovery: string
  discoveryProxy: string
  discoveryFallback: 'proxy' | 'exit'
  /** Domain, or ''. */
  discoverySrv: string
  discoverySrvName: string
  proxy: 'off' | 'on' | 'readonly'
  proxyFailureWaitMs: number
  proxyRefreshMs: number
  proxyDialTimeoutMs: number
  proxyWriteTimeoutMs: number
  /** 0: none. */
  proxyReadTimeoutMs: number
  /** 0: all are kept. */
  maxSnapshots: number
  cors: readonly string[]
  hostWhitelist: readonly string[]
  /** Whether paths below /v2 are answered; by default they are. */
  servesV2?: boolean
  strictReconfig: boolean
  clientTls: TlsSettings
  peerTls: PeerTlsSettings
  forceNewCluster: boolean
  /** A member that has lost its disk takes its place again. */
  rejoin: boolean
  /** The cipher suites for TLS before 1.3, in OpenSSL's notation; '' for Node's defaults. */
  ciphers: string
  tlsVersions?: TlsVersions
  /** `v3Of` supplies the defaults. */
  v3?: V3Settings
  listenMetricsUrls: readonly string[]
  metrics: 'basic' | 'extensive'
  bcryptCost: number
  /** Profiles at /debug/pprof/. */
  enablePprof: boolean
  /** Skips syncs, for tests. It is faster, but nothing survives a power cut. */
  unsafeNoFsync: boolean
  logger: 'capnslog' | 'zap'
  logLevel: LogLevel
  /** Per-package overrides of `logLevel`. */
  packageLevels: ReadonlyMap<string, LogLevel>
  /** `stdout`, `stderr` or paths of files. */
  logOutputs: readonly string[]
}

export type Start =
  | { kind: 'run'; config: Config; notices: readonly Notice[] }
  /** Print `out` and `err`, and exit with `status`. */
  | { kind: 'end'; status: number; out: string; err: string }

/** A line for the log about the settings themselves. */
export interface Notice {
  level: 'info' | 'warn'
  from: string
  text: string
}
