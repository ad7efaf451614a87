import { parseDuration } from '#lib/cli/duration.ts'
import { type Flags, parseFlags } from '#lib/cli/flags.ts'
import { UserError } from '#lib/errors.ts'
import { parseAuthToken, type TokenSettings } from '../users/token-settings.ts'
import type { Config, Notice } from './config.ts'
import { FLAGS } from './flags.ts'

const GIB = 1024 ** 3
const QUOTA_BYTES = 2 * GIB
const QUOTA_BYTES_ADVISED = 8 * GIB
const HOUR_MS = 3_600_000
const PROGRESS_MS = 600_000
const PROGRESS_MS_MIN = 100
/** A timer of Node cannot wait for more than 24 days. */
const WAIT_MS_MAX = 20 * 24 * HOUR_MS
const TOKEN_TTL_SECONDS = 300
const STREAMS_MAX = 2 ** 32 - 1
const WHOLE_NUMBER = /^\+?\d+$/
const CORRUPT_CHECK_GATE = 'InitialCorruptCheck'

/** `V3Settings` holds the settings of the v3 API (docs/protocols/etcd-v3.md, "Settings"). */
export interface V3Settings {
  /** 0: none. */
  quotaBytes: number
  autoCompaction:
    | { mode: 'periodic'; retentionMs: number }
    | { mode: 'revision'; revisions: number }
    | undefined
  requestBytesMax: number
  txnOpsMax: number
  streamsMax: number
  /** 0: clients may ping at any rate. */
  pingGapMsMin: number
  /** 0: the server never pings. */
  pingAfterMs: number
  pingTimeoutMs: number
  hasGateway: boolean
  progressIntervalMs: number
  initialCorruptCheck: boolean
  /** 0: hashes are compared only at compactions. */
  corruptCheckMs: number
  learnersMax: number
  token: TokenSettings
  /** Why `--auth-token` is invalid. `token` is then a JWT without keys. */
  tokenProblem?: string
  tokenTtlMs: number
}

/**
 * `readV3Settings` builds the settings from the flags. It refuses only values that the original refuses too.
 *
 * @throws UserError
 */
export function readV3Settings(flags: Flags): V3Settings {
  const waitMs = (name: string): number => Math.min(Math.max(0, flags.number(name)), WAIT_MS_MAX)
  const quota = flags.number('quota-backend-bytes')
  const compaction = autoCompactionOf(flags)
  const pingTimeoutMs = waitMs('grpc-keepalive-timeout')
  return {
    quotaBytes: quota === 0 ? QUOTA_BYTES : Math.max(0, quota),
    autoCompaction: typeof compaction === 'string' ? undefined : compaction,
    requestBytesMax: flags.number('max-request-bytes'),
    txnOpsMax: flags.number('max-txn-ops'),
    streamsMax: Math.min(flags.number('max-concurrent-streams') || STREAMS_MAX, STREAMS_MAX),
    pingGapMsMin: waitMs('grpc-keepalive-min-time'),
    pingAfterMs: pingTimeoutMs === 0 ? 0 : waitMs('grpc-keepalive-interval'),
    pingTimeoutMs,
    hasGateway: flags.on('enable-grpc-gateway'),
    progressIntervalMs: Math.max(waitMs('watch-progress-notify-interval') || PROGRESS_MS, PROGRESS_MS_MIN),
    initialCorruptCheck: gatesOf(flags).get(CORRUPT_CHECK_GATE) ?? flags.on('initial-corrupt-check'),
    corruptCheckMs: waitMs('corrupt-check-time'),
    learnersMax: Math.max(0, flags.number('max-learners')),
    ...tokenOf(flags),
    tokenTtlMs: (flags.number('auth-token-ttl') || TOKEN_TTL_SECONDS) * 1000,
  }
}

/** `v3Of` returns the settings of v3, or the flags' defaults for a `Config` without them. */
export function v3Of(config: Config): V3Settings {
  return config.v3 ?? readV3Settings(parseFlags(FLAGS, []).flags)
}

/** `v3Notices` warns about values that are taken, but do not do what they seem to. */
export function v3Notices(flags: Flags): Notice[] {
  const texts: string[] = []
  if (flags.number('quota-backend-bytes') > QUOTA_BYTES_ADVISED)
    texts.push('--quota-backend-bytes exceeds the recommended 8 GiB: restarts and snapshots will be slow')
  const compaction = autoCompactionOf(flags)
  if (typeof compaction === 'string') texts.push(compaction)
  const { token } = tokenOf(flags)
  if (token.type === 'jwt' && token.unknown.length > 0)
    texts.push(`--auth-token has unknown options: ${token.unknown.join(', ')}`)
  const idle = [...gatesOf(flags).keys()].filter(name => name !== CORRUPT_CHECK_GATE)
  if (idle.length > 0) texts.push(`--feature-gates has no effect for ${idle.join(', ')}`)
  return texts.map(text => ({ level: 'warn', from: 'pkg/flags', text }))
}

/**
 * `autoCompactionOf` returns a warning for invalid values. Older releases ignored these flags, and a member that had
 * them must still start after an update.
 */
function autoCompactionOf(flags: Flags): V3Settings['autoCompaction'] | string {
  const mode = flags.text('auto-compaction-mode') || 'periodic'
  if (mode !== 'periodic' && mode !== 'revision')
    return `--auto-compaction-mode ${mode} has no effect: use "periodic" or "revision"; nothing is compacted`
  const text = flags.text('auto-compaction-retention') || '0'
  const count = WHOLE_NUMBER.test(text) ? Number(text) : undefined
  const retentionMs = count === undefined ? parseDuration(text) : count * HOUR_MS
  if (retentionMs === 0) return undefined
  if (mode === 'periodic' && retentionMs !== undefined && retentionMs > 0) return { mode, retentionMs }
  if (mode === 'revision' && count !== undefined) return { mode, revisions: count }
  const wanted = mode === 'periodic' ? 'a time such as 30m, or a number of hours' : 'a number of revisions'
  return `--auto-compaction-retention ${text} has no effect: give ${wanted}; nothing is compacted`
}

function tokenOf(flags: Flags): Pick<V3Settings, 'token' | 'tokenProblem'> {
  try {
    return { token: parseAuthToken(flags.text('auth-token')) }
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    const keyless = { method: '', publicKeyFile: '', privateKeyFile: '', ttlMs: 0, unknown: [] }
    return { token: { type: 'jwt', ...keyless }, tokenProblem: error.message }
  }
}

function gatesOf(flags: Flags): Map<string, boolean> {
  const gates = new Map<string, boolean>()
  for (const part of flags.text('feature-gates').split(',')) {
    if (part.trim() === '') continue
    const [, name, value] = /^\s*(\w+)\s*=\s*(true|false)\s*$/i.exec(part) ?? []
    if (name === undefined)
      throw new UserError(
        `invalid value ${JSON.stringify(part)} for flag -feature-gates`,
        'write NAME=true or NAME=false',
      )
    gates.set(name, value!.toLowerCase() === 'true')
  }
  return gates
}
