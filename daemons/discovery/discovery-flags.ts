import { FlagError, type FlagSpec, type Flags, parseFlags } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { UserError } from '#lib/errors.ts'
import { type EtcdApi, parseEtcdApi } from '#lib/etcd/api.ts'

export interface Settings {
  listen: { host: string; port: number }
  /** The base URL that `/new` puts before a token, without a trailing slash. */
  host: string
  endpoints: string[]
  /** Absent means 2. */
  api?: EtcdApi
  /** Paths of PEM files; `''` for none. */
  tlsPaths?: { ca: string; cert: string; key: string }
  credentials?: { username: string; password: string } | undefined
  prefix: string
  sizeMax: number
  newPerHourMax: number
  ttlSeconds: number
  /** Addresses and networks (`10.0.0.0/8`) of the proxies whose `X-Forwarded-For` is trusted. */
  trustedProxies: string[]
}

const TTL_DAYS = 30
const DAY_SECONDS = 86_400
const FLAGS: readonly FlagSpec[] = [
  { names: ['addr', 'a'], type: 'string', default: ':8087', usage: 'address to listen on' },
  {
    names: ['host'],
    type: 'string',
    default: 'http://localhost:8087',
    usage: 'base URL of the tokens, as members reach this service',
  },
  {
    names: ['etcd', 'e'],
    type: 'string',
    default: 'http://127.0.0.1:2379',
    usage: 'client URLs of the etcd that keeps the tokens, separated by commas',
  },
  { names: ['etcd-api'], type: 'string', default: '2', usage: 'API of that etcd: 2 or 3' },
  { names: ['etcd-cafile'], type: 'string', usage: 'trusted CA certificates for etcd (PEM)' },
  { names: ['etcd-certfile'], type: 'string', usage: 'client certificate for etcd (PEM)' },
  { names: ['etcd-keyfile'], type: 'string', usage: 'private key of that certificate (PEM)' },
  { names: ['etcd-username'], type: 'string', usage: 'user of etcd' },
  { names: ['etcd-password'], type: 'string', usage: 'its password; every user can read a command line' },
  { names: ['prefix'], type: 'string', default: '/_etcd/registry', usage: 'directory of the tokens' },
  { names: ['size-max'], type: 'uint', default: '9', usage: 'largest cluster size of a token' },
  { names: ['new-max'], type: 'uint', default: '60', usage: 'new tokens per client address and hour' },
  {
    names: ['trusted-proxies'],
    type: 'string',
    usage: 'addresses or networks of proxies whose X-Forwarded-For is trusted',
  },
  { names: ['ttl-days'], type: 'uint', default: String(TTL_DAYS), usage: 'days until a token expires' },
  { names: ['help', 'h'], type: 'bool', usage: '', hidden: true },
]
/** The flags that have a variable. */
const VARIABLES = FLAGS.map(({ names }) => names[0]!).filter(name =>
  /^(addr|host|trusted-proxies|etcd.*)$/.test(name),
)

const INTRODUCTION = `discovery: where members of a new etcd cluster find one another

usage: discovery [flags]

   discovery --host http://10.0.0.1:8087 --etcd http://127.0.0.1:2379
   curl 'http://10.0.0.1:8087/new?size=3'          gives the URL of a token
   etcd --discovery URL …                          on each of the three

Flags may also be given as DISC_ADDR, DISC_HOST, DISC_TRUSTED_PROXIES, DISC_ETCD, DISC_ETCD_API and the other DISC_ETCD_*.

flags:
`

/** The text of `--help`. */
export function helpText(): string {
  return `${INTRODUCTION}${describeFlags(FLAGS).join('\n')}\n`
}

/**
 * Reads the settings; undefined when help is wanted.
 *
 * @throws UserError
 */
export function readSettings(
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
  warn: (line: string) => void = () => undefined,
): Settings | undefined {
  try {
    const { flags, rest } = parseFlags(FLAGS, args)
    if (flags.on('help')) return undefined
    for (const line of flags.overridden()) warn(line)
    if (rest.length > 0) throw new UserError(`unexpected argument '${rest[0]}'`, 'see discovery --help')
    const apiSetting = flags.given('etcd-api') ? '--etcd-api' : 'DISC_ETCD_API'
    for (const name of VARIABLES) {
      const value = env[`DISC_${name.toUpperCase().replaceAll('-', '_')}`] ?? ''
      if (value !== '' && !flags.given(name)) flags.set(name, value)
    }
    const sizeMax = flags.number('size-max')
    if (sizeMax < 1 || sizeMax > 100) throw new UserError('--size-max must be from 1 to 100')
    const prefix = `/${flags.text('prefix').replaceAll(/^\/+|\/+$/g, '')}`
    if (prefix === '/') throw new UserError('--prefix must name a directory')
    return {
      listen: parseListen(flags.text('addr')),
      host: bareUrl('host', flags.text('host')),
      endpoints: flags
        .text('etcd')
        .split(',')
        .map(url => bareUrl('etcd', url.trim())),
      api: parseEtcdApi(flags.text('etcd-api'), apiSetting),
      ...readAccess(flags),
      prefix,
      sizeMax,
      newPerHourMax: flags.number('new-max'),
      ttlSeconds: flags.number('ttl-days') * DAY_SECONDS,
      trustedProxies: flags
        .text('trusted-proxies')
        .split(',')
        .map(network => network.trim())
        .filter(network => network !== ''),
    }
  } catch (error) {
    if (error instanceof FlagError) throw new UserError(error.message, 'see discovery --help')
    throw error
  }
}

function readAccess(flags: Flags): Pick<Settings, 'tlsPaths' | 'credentials'> {
  const [cert, key] = [flags.text('etcd-certfile'), flags.text('etcd-keyfile')]
  if ((cert === '') !== (key === ''))
    throw new UserError('--etcd-certfile and --etcd-keyfile belong together', 'give both or neither')
  const [username, password] = [flags.text('etcd-username'), flags.text('etcd-password')]
  if (username === '' && password !== '') throw new UserError('--etcd-password needs --etcd-username')
  return {
    tlsPaths: { ca: flags.text('etcd-cafile'), cert, key },
    credentials: username === '' ? undefined : { username, password },
  }
}

function parseListen(text: string): { host: string; port: number } {
  const [, host = '', port = ''] = /^(\[[^\]]*\]|[^:]*):(\d{1,5})$/.exec(text) ?? []
  if (port === '' || Number(port) > 65535) throw new UserError(`--addr: ${text} is not of the form host:port`)
  return { host: host.replace(/^\[|\]$/g, '') || '::', port: Number(port) }
}

function bareUrl(flag: string, text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.pathname !== '/' || url.search !== '')
    throw new UserError(
      `--${flag}: ${text} must be a URL without path and query, such as http://10.0.0.1:8087`,
    )
  return url.origin
}
