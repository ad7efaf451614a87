import { UserError } from '#lib/errors.ts'
import { type EtcdApi, parseEtcdApi } from '#lib/etcd/api.ts'
import { hideLogins } from '#lib/etcd/login.ts'
import { parseSeconds, parseSpan } from '#lib/fleet/span.ts'
import { nearest } from '#lib/text/nearest.ts'
import { integerOfWord, truthOfWord } from '#lib/text/scalar.ts'
import { readLines } from './lines.ts'

/** `Settings` holds fleetd's configuration (docs/fleet.md, "Settings"). */
export interface Settings {
  /** Above 0, more is logged. */
  verbosity: number
  etcdServers: readonly string[]
  /** Absent means 2. */
  etcdApi?: EtcdApi
  etcdUsername: string
  etcdPassword: string
  etcdCaFile: string
  etcdCertFile: string
  etcdKeyFile: string
  etcdKeyPrefix: string
  etcdRequestTimeoutMs: number
  engineIntervalMs: number
  /** `''` means that the address is detected. */
  publicIp: string
  metadata: Readonly<Record<string, string>>
  agentTtlMs: number
  unitsDirectory: string
  systemdUser: boolean
  tokenLimit: number
  disableEngine: boolean
  /** Our addition: the most units to move at a time only to even out the load; 0 for never. */
  rebalanceMax: number
}

/** `ReadSettings` holds the settings, and warnings about wrong or obsolete ones. */
export interface ReadSettings {
  settings: Settings
  warnings: string[]
}

const DEFAULTS: Readonly<Record<string, string>> = {
  verbosity: '0',
  etcd_servers: 'http://127.0.0.1:2379,http://127.0.0.1:4001',
  etcd_api: '2',
  etcd_username: '',
  etcd_password: '',
  etcd_cafile: '',
  etcd_certfile: '',
  etcd_keyfile: '',
  etcd_key_prefix: '/_coreos.com/fleet/',
  etcd_request_timeout: '1.0',
  engine_reconcile_interval: '2.0',
  public_ip: '',
  metadata: '',
  agent_ttl: '30s',
  units_directory: '/run/fleet/units/',
  systemd_user: 'false',
  token_limit: '100',
  disable_engine: 'false',
  rebalance: '0',
}
/** The original's keys that have no effect here, each with the reason. */
const IGNORED: Readonly<Record<string, string>> = {
  enable_grpc: 'machines communicate only through etcd',
  disable_watches: 'changes are always followed by an indexed watch',
  verify_units: 'it is obsolete',
  authorized_keys_file: 'it is obsolete',
}
const ENV_PREFIX = 'FLEET_'
const TTL_MS_MIN = 1_000
const TOKEN_LIMIT_MAX = 65_535
const REBALANCE_MAX = 1_000

/**
 * Reads the configuration: a file of `key=value`, over it the environment.
 *
 * @param file name for messages
 * @throws UserError that names the key
 */
export function readSettings(
  text: string,
  file: string,
  env: Readonly<Record<string, string | undefined>>,
): ReadSettings {
  const warnings: string[] = []
  const values: Record<string, string> = { ...DEFAULTS }
  const sources: Record<string, string> = {}
  const take = (key: string, value: string, source: string): void => {
    if (Object.hasOwn(DEFAULTS, key)) {
      const isLost = key in sources && values[key] !== value
      // A variable is meant to override the file, unless it was left empty.
      if (isLost && (value === '' || source.startsWith(`${file}: `)))
        warnings.push(
          `${sources[key]}: ${key} is ignored: it is set again by ${source.replace(`${file}: `, '')}`,
        )
      else if (value === '' && DEFAULTS[key] !== '') warnings.push(`${source}: ${key} has no value`)
      values[key] = value
      sources[key] = source
    } else if (Object.hasOwn(IGNORED, key)) warnings.push(`${source}: ${key} is ignored: ${IGNORED[key]}`)
    else {
      const meant = nearest(key, Object.keys(DEFAULTS))
      warnings.push(
        `${source}: there is no setting ${key}${meant === undefined ? '' : `; did you mean ${meant}?`}`,
      )
    }
  }
  for (const { number, key, value, section } of readLines(text, file)) {
    const source = `${file}: line ${number}`
    if (section === '') take(key, value, source)
    else
      warnings.push(
        `${source}: ${key} is ignored: settings must come before any section, not in [${section}]`,
      )
  }
  for (const [name, value] of Object.entries(env)) {
    if (!name.startsWith(ENV_PREFIX) || value === undefined) continue
    take(name.slice(ENV_PREFIX.length).toLowerCase(), value, name)
  }
  const settings = new Reader(values, sources).settings()
  const source = sources.metadata ?? 'metadata'
  return {
    settings,
    warnings: [...warnings, ...metadataWarnings(values.metadata!).map(why => `${source}: ${why}`)],
  }
}

class Reader {
  readonly #values: Readonly<Record<string, string>>
  readonly #sources: Readonly<Record<string, string>>

  constructor(values: Readonly<Record<string, string>>, sources: Readonly<Record<string, string>>) {
    this.#values = values
    this.#sources = sources
  }

  settings(): Settings {
    const text = (key: string): string => this.#values[key]!
    return {
      verbosity: this.#integer('verbosity', 0, 10),
      etcdServers: this.#servers(),
      etcdApi: this.#api(),
      etcdUsername: text('etcd_username'),
      etcdPassword: text('etcd_password'),
      etcdCaFile: text('etcd_cafile'),
      etcdCertFile: text('etcd_certfile'),
      etcdKeyFile: text('etcd_keyfile'),
      etcdKeyPrefix: text('etcd_key_prefix'),
      etcdRequestTimeoutMs: this.#seconds('etcd_request_timeout', 0.05, 600) * 1000,
      engineIntervalMs: this.#seconds('engine_reconcile_interval', 0.2, 3600) * 1000,
      publicIp: text('public_ip'),
      metadata: readMetadata(text('metadata')),
      agentTtlMs: this.#duration('agent_ttl', TTL_MS_MIN),
      unitsDirectory: this.#directory('units_directory'),
      systemdUser: this.#flag('systemd_user'),
      tokenLimit: this.#integer('token_limit', 1, TOKEN_LIMIT_MAX),
      disableEngine: this.#flag('disable_engine'),
      rebalanceMax: this.#integer('rebalance', 0, REBALANCE_MAX),
    }
  }

  #servers(): string[] {
    const servers = this.#values
      .etcd_servers!.split(',')
      .map(part => part.replace(/^[\s"'[]+|[\s"'\]]+$/g, ''))
      .filter(part => part !== '')
    for (const server of servers) {
      if (!/^https?:\/\/[^/\s]+\/?$/.test(server))
        throw this.#error(
          'etcd_servers',
          `${JSON.stringify(hideLogins(server))} is not a URL such as http://127.0.0.1:2379`,
        )
    }
    if (servers.length === 0) throw this.#error('etcd_servers', 'names no server')
    return servers
  }

  #api(): EtcdApi {
    return parseEtcdApi(this.#values.etcd_api!, `etcd_api (${this.#sources.etcd_api})`)
  }

  #integer(key: string, min: number, max: number): number {
    const value = integerOfWord(this.#values[key]!)
    if (value === undefined || value < min || value > max)
      throw this.#error(key, `must be a number from ${min} to ${max}`)
    return value
  }

  #seconds(key: string, min: number, max: number): number {
    const ms = parseSeconds(this.#values[key]!)
    if (ms === undefined || ms < min * 1000 || ms > max * 1000)
      throw this.#error(key, `must be a number from ${min} to ${max}`)
    return ms / 1000
  }

  #duration(key: string, minMs: number): number {
    const ms = parseSpan(this.#values[key]!)
    if (ms === undefined || ms < minMs)
      throw this.#error(key, `must be a duration of at least ${minMs / 1000}s, such as 30s`)
    return ms
  }

  /** Requires an absolute path, because the path is passed to systemd. */
  #directory(key: string): string {
    const path = this.#values[key]!.replace(/\/+$/, '')
    if (!path.startsWith('/')) throw this.#error(key, `must be an absolute path, such as ${DEFAULTS[key]}`)
    return path
  }

  #flag(key: string): boolean {
    const value = this.#values[key]!.toLowerCase()
    const truth = truthOfWord(value)
    if (truth !== undefined) return truth
    if (['1', 't'].includes(value)) return true
    if (['0', 'f', ''].includes(value)) return false
    throw this.#error(key, 'must be true or false')
  }

  #error(key: string, why: string): UserError {
    return new UserError(`${this.#sources[key] ?? key}: ${key} ${why}`)
  }
}

/** `readMetadata` parses `k=v,k=v`. As in the original, it drops malformed pairs, and a key's last value wins. */
function readMetadata(text: string): Record<string, string> {
  return Object.fromEntries(pairsOf(text).filter(pair => pair !== undefined))
}

/** `metadataWarnings` returns a warning for each entry that `readMetadata` drops. */
function metadataWarnings(text: string): string[] {
  const pairs = pairsOf(text)
  const last = new Map(pairs.map((pair, at) => [pair?.[0], at]))
  return text.split(',').flatMap((word, at) => {
    if (word.trim() === '') return []
    const pair = pairs[at]
    if (pair === undefined)
      return [`metadata ${JSON.stringify(word.trim())} is ignored: write it as key=value`]
    return last.get(pair[0]) === at
      ? []
      : [`metadata ${word.trim()} is ignored: only the last value of ${pair[0]} counts`]
  })
}

function pairsOf(text: string): ([key: string, value: string] | undefined)[] {
  return text.split(',').map(word => {
    const equals = word.indexOf('=')
    const key = word.slice(0, Math.max(0, equals)).trim()
    const value = word.slice(equals + 1).trim()
    return key !== '' && value !== '' ? [key, value] : undefined
  })
}
