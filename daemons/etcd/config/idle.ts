import type { Flags } from '#lib/cli/flags.ts'
import { weakSuites } from './ciphers.ts'
import type { Config, Notice, TlsSettings } from './config.ts'
import { demandsCertificates, restrictionsOf } from './demand.ts'
import { isEncrypted } from './urls.ts'
import { list } from './values.ts'

const NO_BBOLT = 'the v3 store is not a bbolt database'
const HASHES = 'members compare their hashes at every compaction'
const SLICES = 'compaction always runs in short slices between requests'
const CHECKPOINTS = 'leases are always checkpointed'
const ROTATION = 'log files are not rotated; use the journal, or logrotate with copytruncate'
const TRACING = 'no traces are sent'
const PEER_TIMEOUTS = 'connections between members have time limits of their own'
const TUNING = 'this implementation has no such setting'

/**
 * `IDLE` lists flags that are accepted only so that the original's command lines work. Each row says why the flag has
 * no effect, and which values match the behaviour anyway.
 */
const IDLE: readonly (readonly [name: string, why: string, ...harmless: string[]])[] = [
  ['max-wals', 'log files are removed once a snapshot covers them'],
  ['pre-vote', 'pre-vote is always on', 'true'],
  ['backend-batch-interval', NO_BBOLT],
  ['backend-batch-limit', NO_BBOLT],
  ['backend-bbolt-freelist-type', NO_BBOLT],
  ['compact-hash-check-enabled', HASHES, 'true'],
  ['compact-hash-check-time', HASHES],
  ['compaction-batch-limit', SLICES],
  ['compaction-sleep-interval', SLICES],
  ['enable-log-rotation', ROTATION, 'false'],
  ['experimental-bootstrap-defrag-threshold-megabytes', 'a compaction gives disk space back', '0'],
  ['experimental-distributed-tracing-address', TRACING],
  ['experimental-distributed-tracing-instance-id', TRACING],
  ['experimental-distributed-tracing-sampling-rate', TRACING],
  ['experimental-distributed-tracing-service-name', TRACING],
  ['experimental-downgrade-check-time', 'a cluster cannot be downgraded'],
  ['experimental-enable-distributed-tracing', TRACING, 'false'],
  ['experimental-enable-lease-checkpoint', CHECKPOINTS, 'true'],
  ['experimental-enable-lease-checkpoint-persist', CHECKPOINTS, 'true'],
  ['experimental-enable-v2v3', 'the v2 API has a store of its own'],
  ['experimental-memory-mlock', NO_BBOLT, 'false'],
  ['experimental-stop-grpc-service-on-defrag', 'a member serves while it is defragmented', 'false'],
  ['experimental-txn-mode-write-with-shared-buffer', NO_BBOLT],
  ['initial-election-tick-advance', TUNING],
  ['log-rotation-config-json', ROTATION],
  ['raft-read-timeout', PEER_TIMEOUTS],
  ['raft-write-timeout', PEER_TIMEOUTS],
  ['socket-reuse-address', 'SO_REUSEADDR is always set', 'true'],
  ['socket-reuse-port', 'a port is never shared with another process', 'false'],
  ['warning-apply-duration', TUNING],
]

/** `idleNotices` warns about each given flag that has no effect, so that none is ignored silently. */
export function idleNotices(flags: Flags): Notice[] {
  const notices: Notice[] = []
  for (const [name, why, ...harmless] of IDLE)
    if (flags.given(name) && !harmless.includes(valueText(flags, name)))
      notices.push({ level: 'warn', from: 'pkg/flags', text: `--${name} has no effect: ${why}` })
  const weak = weakSuites(list(flags, 'cipher-suites'))
  if (weak.length > 0)
    notices.push({
      level: 'warn',
      from: 'pkg/flags',
      text: `--cipher-suites: not offered, because they are weak: ${weak.join(', ')}`,
    })
  return notices
}

/** `riskNotices` warns, in the original's words, about certificates for URLs without TLS, and about risky flags. */
export function riskNotices(config: Config): Notice[] {
  const { listenClientHttpUrls = [] } = config
  const notices: Notice[] = []
  const warn = (from: string, text: string) => notices.push({ level: 'warn', from, text })
  for (const [kind, urls, tls, flag] of [
    ['peer', config.listenPeerUrls, config.peerTls, '--peer-client-cert-auth'],
    ['client', [...config.listenClientUrls, ...listenClientHttpUrls], config.clientTls, '--client-cert-auth'],
  ] as const) {
    for (const url of urls) {
      if (isEncrypted(url)) continue
      const scheme = `The scheme of ${kind} url ${url} is HTTP while`
      if (tls.certFile !== '')
        warn('embed', `${scheme} ${kind} key/cert files are presented. Ignored key/cert files.`)
      if (tls.clientCertAuth)
        warn(
          'embed',
          `${scheme} client cert auth (${flag}) is enabled. Ignored client cert auth for this url.`,
        )
      const restrictions = restrictionsOf(kind, tls)
      if (restrictions.length > 0)
        warn(
          'embed',
          `${url} has no TLS, so anybody may connect to it in spite of ${restrictions.join(', ')}`,
        )
    }
    if (urls.some(isEncrypted) && !tls.clientCertAuth)
      for (const text of authorityNotices(kind, tls)) warn('embed', text)
  }
  if (listenClientHttpUrls.length > 0)
    warn(
      'embed',
      '--listen-client-urls serve only gRPC: clients of v2, such as fleet, need --listen-client-http-urls',
    )
  if (config.servesV2 === false)
    warn(
      'embed',
      'the v2 API is off: --rejoin needs it, and so do fleet, locksmith and the mesh unless they use v3',
    )
  if (config.unsafeNoFsync)
    warn(
      'etcdserver',
      'nothing is synced to the disk (--unsafe-no-fsync): a power cut loses acknowledged writes',
    )
  if (config.enablePprof)
    warn(
      'etcdmain',
      'anyone who can reach the client port can see profiles and slow the server down (--enable-pprof)',
    )
  return notices
}

/** `authorityNotices` explains the effect of a CA file given on its own, since the operator may expect another. */
function authorityNotices(kind: 'client' | 'peer', tls: TlsSettings): string[] {
  const prefix = kind === 'peer' ? '--peer-' : '--'
  if (demandsCertificates(kind, tls))
    return [
      `${kind} https URLs require a certificate signed by ${tls.trustedCaFile}: ${prefix}trusted-ca-file enforces that even without ${prefix}client-cert-auth`,
    ]
  return []
}

function valueText(flags: Flags, name: string): string {
  const type = flags.find(name)!.type
  if (type === 'string') return flags.text(name)
  return String(type === 'bool' ? flags.on(name) : flags.number(name))
}
