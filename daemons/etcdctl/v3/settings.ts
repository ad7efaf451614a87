import { FlagError, type FlagSpec, type Flags } from '#lib/cli/flags.ts'
import { timeFactorOf } from '#lib/time/factor.ts'
import { boolFlag, textFlag } from '../command.ts'
import type { Io } from '../io.ts'
import { COPY_VARIABLES } from './copy/flags.ts'
import { badArguments, EXIT, fail } from './exit.ts'
import { FORMATS, type Style } from './views/view.ts'

const duration = (name: string, time: string, usage: string): FlagSpec => ({
  names: [name],
  type: 'duration',
  default: time,
  placeholder: 'time',
  usage,
})

export const FORMAT_FLAG: FlagSpec = {
  names: ['write-out', 'w'],
  type: 'string',
  default: 'simple',
  placeholder: 'format',
  usage: FORMATS.join(', '),
}

/** Each of these can also be set by a variable, such as `ETCDCTL_COMMAND_TIMEOUT`. */
export const GLOBAL_FLAGS: readonly FlagSpec[] = [
  {
    ...textFlag('endpoints', 'addresses or client URLs of members, separated by commas'),
    default: '127.0.0.1:2379',
  },
  FORMAT_FLAG,
  boolFlag('hex', 'show keys and values in hexadecimal'),
  textFlag('user', 'user[:password]; asks for the password when it is left out'),
  textFlag('password', 'the password; --user is then only a name'),
  textFlag('cacert', 'trusted CAs (PEM)'),
  textFlag('cert', 'client certificate (PEM)'),
  textFlag('key', 'private key of that certificate (PEM)'),
  boolFlag('insecure-skip-tls-verify', "use TLS without checking the server's certificate"),
  {
    ...boolFlag('insecure-transport', 'with =false, use TLS for endpoints without a scheme'),
    default: 'true',
  },
  { names: ['discovery-srv', 'd'], type: 'string', usage: 'domain whose SRV records name the endpoints' },
  textFlag('discovery-srv-name', 'suffix of the service in those records'),
  { ...boolFlag('insecure-discovery', 'with =false, ignore SRV records without TLS'), default: 'true' },
  duration('command-timeout', '5s', 'how long a request may take'),
  duration('dial-timeout', '2s', 'how long an endpoint may take to connect'),
  duration('keepalive-time', '10s', 'time between pings, at least 10s; 0 disables them'),
  duration('keepalive-timeout', '6s', 'how long a ping may take'),
  boolFlag('debug', 'show each call and its endpoint'),
]

/** Without `ETCDCTL_API`, the variables of v2 count too, so that both APIs reach the same cluster. */
const V2_VARIABLES = new Map([
  ['endpoints', ['ETCDCTL_ENDPOINT', 'ETCDCTL_PEERS']],
  ['user', ['ETCDCTL_USERNAME']],
  ['cacert', ['ETCDCTL_CA_FILE']],
  ['cert', ['ETCDCTL_CERT_FILE']],
  ['key', ['ETCDCTL_KEY_FILE']],
])
const OTHER_VARIABLES = ['ETCDCTL_API', 'ETCDCTL_WATCH_KEY', 'ETCDCTL_WATCH_RANGE_END', ...COPY_VARIABLES]

/**
 * `applyVariables` sets the global flags that were not given from the environment, and returns warnings.
 *
 * @throws Failure for a flag beside its variable, with `ETCDCTL_API=3` only: v2 has always let the flag win
 */
export function applyVariables(flags: Flags, env: Io['env']): string[] {
  const isStrict = env.ETCDCTL_API === '3'
  const warnings: string[] = []
  const known = new Set(OTHER_VARIABLES)
  for (const [name] of GLOBAL_FLAGS.map(({ names }) => names)) {
    const own = `ETCDCTL_${name.toUpperCase().replaceAll('-', '_')}`
    known.add(own)
    const variable = [own, ...(isStrict ? [] : (V2_VARIABLES.get(name) ?? []))].find(one => env[one])
    if (variable === undefined) continue
    if (flags.given(name) && isStrict)
      throw fail(EXIT.error, `conflicting environment variable ${variable}; unset it, or leave out --${name}`)
    try {
      if (!flags.given(name)) flags.set(name, env[variable]!)
    } catch (error) {
      if (!(error instanceof FlagError)) throw error
      warnings.push(`${variable} is ignored: ${error.message}`)
    }
  }
  stretchTimeouts(flags, timeFactorOf(env))
  const unknown = Object.keys(env).filter(name => isStrict && name.startsWith('ETCDCTL_') && !known.has(name))
  return [...warnings, ...unknown.map(name => `${name} means nothing to the v3 API`)]
}

function stretchTimeouts(flags: Flags, factor: number): void {
  for (const name of ['command-timeout', 'dial-timeout', 'keepalive-timeout'])
    flags.setDefault(name, `${flags.number(name) * factor}ms`)
}

/** `styleOf` reads the flags of the output. @throws Failure */
export function styleOf(flags: Flags): Style {
  const format = FORMATS.find(name => name === flags.text('write-out'))
  if (format === undefined) throw fail(EXIT.badFeature, 'unsupported output format')
  return { format, isHex: flags.find('hex') !== undefined && flags.on('hex') }
}

/** `Access` holds the flags that say how to reach a cluster and log in. Each is '' when it is not given. */
export interface Access {
  cacert: string
  cert: string
  key: string
  user: string
  password: string
  demandsTls: boolean
}

/** `accessOf` reads those flags. `prefix` is `dest-` for the destination of a mirror. @throws Failure */
export function accessOf(flags: Flags, prefix = ''): Access {
  const text = (name: string): string => flags.text(prefix + name)
  const empty = ['cert', 'key', 'cacert'].find(name => flags.given(prefix + name) && text(name) === '')
  if (empty !== undefined) throw badArguments(`empty string is passed to --${prefix}${empty} option`)
  const [cert, key] = [text('cert'), text('key')]
  if ((cert === '') !== (key === ''))
    throw badArguments(`KeyFile and CertFile must both be present[key: ${key}, cert: ${cert}]`)
  const demandsTls = !flags.on(`${prefix}insecure-transport`)
  return { cacert: text('cacert'), cert, key, user: text('user'), password: text('password'), demandsTls }
}
