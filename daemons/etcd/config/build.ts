import type { Flags } from '#lib/cli/flags.ts'
import { UserError } from '#lib/errors.ts'
import { readCiphers } from './ciphers.ts'
import type { Config } from './config.ts'
import { type LogLevel, readPackageLevels } from './levels.ts'
import { checkTls, readTlsSettings, readTlsVersions } from './tls.ts'
import { checkBindable, hasUrl, readInitialCluster, readUrls } from './urls.ts'
import { readV3Settings } from './v3.ts'
import { allowList, choice, list } from './values.ts'

const ELECTION_MS_MAX = 50_000
const ELECTION_PER_HEARTBEAT_MIN = 5
const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'dpanic', 'panic', 'fatal'] as const
const V2_STAGES = ['not-yet', 'write-only', 'write-only-drop-data', 'gone']

/**
 * `buildConfig` builds the settings from the flags and rejects contradictory ones.
 *
 * @throws UserError with the original's words where it has any
 */
export function buildConfig(flags: Flags): Config {
  checkBootstrap(flags)
  const packageLevels = wrap('log-package-levels', () => readPackageLevels(flags.text('log-package-levels')))
  const name = flags.text('name')
  const proxy = choice(flags, 'proxy', ['off', 'on', 'readonly'])
  const urls = (flag: string) => wrap(flag, () => readUrls(flags.text(flag)))
  const peerUrls = urls('initial-advertise-peer-urls')
  const suites = allowList(flags, 'cipher-suites')
  const config: Config = {
    name,
    dataDir: flags.text('data-dir') || `${name}.etcd`,
    walDir: flags.text('wal-dir'),
    snapshotCount: flags.number('snapshot-count'),
    snapshotCatchUp: flags.number('snapshot-catchup-entries'),
    heartbeatMs: flags.number('heartbeat-interval'),
    electionMs: flags.number('election-timeout'),
    listenPeerUrls: urls('listen-peer-urls'),
    listenClientUrls: urls('listen-client-urls'),
    listenClientHttpUrls: flags.text('listen-client-http-urls') === '' ? [] : urls('listen-client-http-urls'),
    initialAdvertisePeerUrls: peerUrls,
    advertiseClientUrls: urls('advertise-client-urls'),
    initialCluster: initialCluster(flags, name, peerUrls),
    initialClusterState: choice(flags, 'initial-cluster-state', ['new', 'existing']),
    initialClusterToken: flags.text('initial-cluster-token'),
    discovery: flags.text('discovery'),
    discoveryProxy: flags.text('discovery-proxy'),
    discoveryFallback: choice(flags, 'discovery-fallback', ['proxy', 'exit']),
    discoverySrv: flags.text('discovery-srv'),
    discoverySrvName: flags.text('discovery-srv-name'),
    proxy,
    proxyFailureWaitMs: flags.number('proxy-failure-wait'),
    proxyRefreshMs: flags.number('proxy-refresh-interval'),
    proxyDialTimeoutMs: flags.number('proxy-dial-timeout'),
    proxyWriteTimeoutMs: flags.number('proxy-write-timeout'),
    proxyReadTimeoutMs: flags.number('proxy-read-timeout'),
    maxSnapshots: flags.number('max-snapshots'),
    cors: list(flags, 'cors'),
    hostWhitelist: allowList(flags, 'host-whitelist'),
    servesV2: servesV2(flags),
    strictReconfig: flags.on('strict-reconfig-check'),
    clientTls: readTlsSettings(flags, 'client'),
    peerTls: readTlsSettings(flags, 'peer'),
    forceNewCluster: flags.on('force-new-cluster'),
    rejoin: flags.on('rejoin'),
    ciphers: wrap('cipher-suites', () => readCiphers(suites)),
    tlsVersions: readTlsVersions(flags),
    v3: readV3Settings(flags),
    listenMetricsUrls: flags.text('listen-metrics-urls') === '' ? [] : urls('listen-metrics-urls'),
    metrics: choice(flags, 'metrics', ['basic', 'extensive']),
    bcryptCost: flags.number('bcrypt-cost'),
    enablePprof: flags.on('enable-pprof'),
    unsafeNoFsync: flags.on('unsafe-no-fsync'),
    logger: choice(flags, 'logger', ['capnslog', 'zap']),
    logLevel: logLevel(flags, packageLevels),
    packageLevels,
    logOutputs: logOutputs(flags),
  }
  check(config, flags)
  return config
}

function check(config: Config, flags: Flags): void {
  const { listenPeerUrls, listenClientUrls, listenClientHttpUrls = [], listenMetricsUrls } = config
  for (const url of [...listenPeerUrls, ...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls])
    checkBindable(url)
  const shared = listenClientHttpUrls.find(url => hasUrl(listenClientUrls, url))
  if (shared !== undefined)
    throw new UserError(`--listen-client-urls and --listen-client-http-urls cannot both have ${shared}`)
  const { electionMs, heartbeatMs } = config
  if (heartbeatMs < 1) throw new UserError('--heartbeat-interval must be >0 (set to 0ms)')
  if (electionMs < 1) throw new UserError('--election-timeout must be >0 (set to 0ms)')
  if (electionMs < ELECTION_PER_HEARTBEAT_MIN * heartbeatMs)
    throw new UserError(
      `--election-timeout[${electionMs}ms] should be at least as 5 times as --heartbeat-interval[${heartbeatMs}ms]`,
    )
  if (electionMs > ELECTION_MS_MAX)
    throw new UserError(
      `--election-timeout[${electionMs}ms] is too long, and should be set less than ${ELECTION_MS_MAX}ms`,
    )
  if (config.snapshotCount < 1) throw new UserError('--snapshot-count must be at least 1')
  if (config.bcryptCost < 4 || config.bcryptCost > 31)
    throw new UserError(`--bcrypt-cost must be from 4 to 31, not ${config.bcryptCost}`)
  if (flags.given('listen-client-urls') && !flags.given('advertise-client-urls') && config.proxy === 'off')
    throw new UserError('--advertise-client-urls is required when --listen-client-urls is set explicitly')
  if (config.rejoin && (config.discovery !== '' || config.forceNewCluster))
    throw new UserError(
      '--rejoin needs --initial-cluster alone, with the peer URLs of all members',
      config.forceNewCluster
        ? 'set ETCD_REJOIN=false, or leave --rejoin out, for --force-new-cluster'
        : undefined,
    )
  checkTls(config)
}

function checkBootstrap(flags: Flags): void {
  const given = ['initial-cluster', 'discovery', 'discovery-srv'].filter(name => flags.text(name) !== '')
  if (given.length > 1)
    throw new UserError(
      'multiple discovery or bootstrap flags are set. Choose one of "initial-cluster", "discovery" or "discovery-srv"',
    )
}

function initialCluster(flags: Flags, name: string, peerUrls: readonly string[]): string {
  const given = flags.text('initial-cluster')
  if (flags.text('discovery') !== '' || flags.text('discovery-srv') !== '') return ''
  if (given === '') return peerUrls.map(url => `${name}=${url}`).join(',')
  wrap('initial-cluster', () => readInitialCluster(given))
  return given
}

/** Every stage of `--v2-deprecation` after the first forbids keys of v2, so it turns that API off. */
function servesV2(flags: Flags): boolean {
  const stage = choice(flags, 'v2-deprecation', V2_STAGES)
  if (stage === 'not-yet') return flags.on('enable-v2')
  if (flags.given('enable-v2') && flags.on('enable-v2'))
    throw new UserError(`--enable-v2 and --v2-deprecation=${stage} are mutually exclusive`)
  return false
}

/** A level for all packages counts as --log-level does, unless that is given. */
function logLevel(flags: Flags, packageLevels: ReadonlyMap<string, LogLevel>): LogLevel {
  if (flags.on('debug')) return 'debug'
  // The original also takes its levels in capitals.
  const word =
    LOG_LEVELS.find(level => level.toUpperCase() === flags.text('log-level')) ??
    choice(flags, 'log-level', LOG_LEVELS)
  const level = word === 'dpanic' || word === 'panic' || word === 'fatal' ? 'critical' : word
  return flags.given('log-level') ? level : (packageLevels.get('*') ?? level)
}

/** `default` is standard error, also for the journal, which reads it. */
function logOutputs(flags: Flags): string[] {
  const named = list(flags, flags.given('log-output') ? 'log-output' : 'log-outputs')
  const outputs = named.map(output => (/^(default|systemd\/journal)$/.test(output) ? 'stderr' : output))
  return outputs.length === 0 ? ['stderr'] : [...new Set(outputs)]
}

function wrap<T>(flag: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof UserError) throw new UserError(`--${flag}: ${error.message}`, error.hint)
    throw error
  }
}
