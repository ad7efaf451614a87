import type { FlagSpec, Flags } from '#lib/cli/flags.ts'
import { UserError } from '#lib/errors.ts'
import { type EtcdApi, parseEtcdApi } from '#lib/etcd/api.ts'

export interface StoreSettings {
  /** Base URLs of members. */
  endpoints: readonly string[]
  /** Absent for 2, as in the records of releases that had no choice. */
  api?: EtcdApi
  /** Paths of PEM files; `''` for none. */
  caFile: string
  certFile: string
  keyFile: string
  username: string
  password: string
  /** Machines of a group have a lock of their own; `''` for those without. */
  group: string
}

export type Environment = Readonly<Record<string, string | undefined>>

const DEFAULT_ENDPOINTS = 'http://127.0.0.1:2379,http://127.0.0.1:4001'

const text = (name: string, usage: string, more: Partial<FlagSpec> = {}): FlagSpec => ({
  names: [name],
  type: 'string',
  usage,
  ...more,
})

/** Flags that come before the command. Each can be set by a variable, -etcd-cafile by LOCKSMITHCTL_ETCD_CAFILE. */
export const FLAGS: readonly FlagSpec[] = [
  { names: ['debug'], type: 'bool', usage: 'show each request to etcd' },
  text('endpoint', 'client URL of a member of etcd; may be given several times', {
    placeholder: 'URL',
    default: DEFAULT_ENDPOINTS,
  }),
  text('etcd-api', 'API of etcd that has the lock: 2 or 3', { placeholder: 'version', default: '2' }),
  text('etcd-cafile', 'trusted CA certificates (PEM)', { placeholder: 'file' }),
  text('etcd-certfile', 'client certificate for etcd (PEM)', { placeholder: 'file' }),
  text('etcd-keyfile', 'private key of that certificate (PEM)', { placeholder: 'file' }),
  text('etcd-username', 'user of etcd', { placeholder: 'name' }),
  text('etcd-password', 'its password'),
  text('group', 'machines that have a lock of their own', { placeholder: 'name' }),
  { names: ['version'], type: 'bool', usage: 'print the version and exit' },
]

/**
 * Reads how the lock is reached; a flag overrides its variable.
 *
 * @param words the flags as they appeared on the command line
 * @param prefix of the variables: `LOCKSMITHCTL` or `LOCKSMITHD`
 * @throws UserError for an endpoint that is not a URL, an unknown API, or a certificate without its key
 */
export function readStore(
  flags: Flags,
  words: readonly string[],
  env: Environment,
  prefix: string,
): StoreSettings {
  const read = (name: string): string => {
    const variable = env[`${prefix}_${name.toUpperCase().replaceAll('-', '_')}`] ?? ''
    return flags.given(name) || variable === '' ? flags.text(name) : variable
  }
  const given = endpointsOf(words)
  const endpoints = (given.length > 0 ? given.join(',') : read('endpoint')).split(',')
  const [certFile, keyFile] = [read('etcd-certfile'), read('etcd-keyfile')]
  if ((certFile === '') !== (keyFile === ''))
    throw new UserError('-etcd-certfile and -etcd-keyfile belong together', 'give both or neither')
  const api = parseEtcdApi(read('etcd-api'), flags.given('etcd-api') ? '-etcd-api' : `${prefix}_ETCD_API`)
  return {
    endpoints: endpoints.map(parseEndpoint),
    ...(api === 2 ? {} : { api }),
    caFile: read('etcd-cafile'),
    certFile,
    keyFile,
    username: read('etcd-username'),
    password: read('etcd-password'),
    group: read('group'),
  }
}

/** `isSameStore` tells whether two settings lead to the same lock. Each API of one etcd has its own. */
export function isSameStore(a: StoreSettings, b: StoreSettings): boolean {
  const placeOf = ({ api = 2, group, endpoints }: StoreSettings): string =>
    JSON.stringify([api, group, endpoints.toSorted()])
  return placeOf(a) === placeOf(b)
}

/** All values of `-endpoint`; the flag itself keeps its last one only. */
function endpointsOf(words: readonly string[]): string[] {
  const found: string[] = []
  for (let at = 0; at < words.length; at++) {
    const [, name, value] = /^--?([^-=][^=]*)(?:=(.*))?$/s.exec(words[at]!) ?? []
    const spec = FLAGS.find(({ names }) => names[0] === name)
    if (spec === undefined || spec.type === 'bool') continue
    const given = value ?? words[++at] ?? ''
    if (name === 'endpoint') found.push(given)
  }
  return found
}

/** The base URL that a word means; plain `host:port` means http. */
function parseEndpoint(word: string): string {
  const trimmed = word.trim()
  const full = /^[a-z][a-z0-9+.-]*:\/\//i.test(trimmed) ? trimmed : `http://${trimmed}`
  const url = URL.parse(full)
  if (url === null || url.hostname === '' || !/^https?:$/.test(url.protocol))
    throw new UserError(`-endpoint ${JSON.stringify(word)} is not an http or https URL`)
  return full.replace(/\/+$/, '')
}
