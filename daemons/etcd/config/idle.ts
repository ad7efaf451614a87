import type { Flags } from '#lib/cli/flags.ts'
import type { Config, Notice, TlsSettings } from './config.ts'
import { demandsCertificates } from './demand.ts'
import { isEncrypted } from './urls.ts'

const NO_BBOLT = 'the v3 store is not a bbolt database'
const HASHES = 'members compare their hashes at every compaction'
const SLICES = 'compaction always runs in short slices between requests'
const CHECKPOINTS = 'leases are always checkpointed'
const TUNING = 'this implementation has no such setting'

/**
 * `IDLE` lists flags that are accepted only so that the original's command lines work. Each row says why the flag has
 * no effect, and which values match the behaviour anyway.
 */
const IDLE: readonly (readonly [name: string, why: string, ...harmless: string[]])[] = [
  ['max-wals', 'log files are removed once a snapshot covers them'],
  ['pre-vote', 'pre-vote is always on', 'true'],
  ['enable-v2', 'the v2 API is always on', 'true'],
  ['backend-batch-interval', NO_BBOLT],
  ['backend-batch-limit', NO_BBOLT],
  ['backend-bbolt-freelist-type', NO_BBOLT],
  ['compact-hash-check-enabled', HASHES, 'true'],
  ['compact-hash-check-time', HASHES],
  ['compaction-batch-limit', SLICES],
  ['compaction-sleep-interval', SLICES],
  ['experimental-enable-lease-checkpoint', CHECKPOINTS, 'true'],
  ['experimental-enable-lease-checkpoint-persist', CHECKPOINTS, 'true'],
  ['experimental-enable-v2v3', 'the v2 API has a store of its own'],
  ['experimental-peer-skip-client-san-verification', 'names in client certificates are never verified'],
  ['initial-election-tick-advance', TUNING],
  ['socket-reuse-address', TUNING],
  ['socket-reuse-port', TUNING],
  ['warning-apply-duration', TUNING],
]

/** `idleNotices` warns about each given flag that has no effect, so that none is ignored silently. */
export function idleNotices(flags: Flags): Notice[] {
  const notices: Notice[] = []
  for (const [name, why, ...harmless] of IDLE)
    if (flags.given(name) && !harmless.includes(valueText(flags, name)))
      notices.push({ level: 'warn', from: 'pkg/flags', text: `--${name} has no effect: ${why}` })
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
    }
    if (urls.some(isEncrypted) && !tls.clientCertAuth)
      for (const text of authorityNotices(kind, tls)) warn('embed', text)
  }
  if (listenClientHttpUrls.length > 0)
    warn(
      'embed',
      '--listen-client-urls serve only gRPC: clients of v2, such as fleet, need --listen-client-http-urls',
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
  if (tls.trustedCaFile !== '')
    return [
      `${prefix}trusted-ca-file has no effect: members generate their own certificates (${prefix}auto-tls)`,
    ]
  if (kind === 'client' && tls.crlFile !== '')
    return [
      '--client-crl-file has no effect without --trusted-ca-file: clients are not asked for a certificate',
    ]
  return []
}

function valueText(flags: Flags, name: string): string {
  const type = flags.find(name)!.type
  if (type === 'string') return flags.text(name)
  return String(type === 'bool' ? flags.on(name) : flags.number(name))
}
