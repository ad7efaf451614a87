import { UserError } from '#lib/errors.ts'
import { nearest } from '#lib/text/nearest.ts'
import { isNullWord } from '#lib/text/scalar.ts'
import { FLAGS } from './flags.ts'

const CLIENT_TLS = 'client-transport-security'
const PEER_TLS = 'peer-transport-security'
/** Keys of the nested parts, and the flags that they stand for. */
const NESTED: ReadonlyMap<string, ReadonlyMap<string, string>> = new Map([
  [
    CLIENT_TLS,
    new Map([
      ['cert-file', 'cert-file'],
      ['key-file', 'key-file'],
      ['client-cert-auth', 'client-cert-auth'],
      ['trusted-ca-file', 'trusted-ca-file'],
      ['ca-file', 'trusted-ca-file'],
      ['client-crl-file', 'client-crl-file'],
      ['auto-tls', 'auto-tls'],
      ['client-cert-file', 'client-cert-file'],
      ['client-key-file', 'client-key-file'],
      ['allowed-cn', 'client-cert-allowed-cn'],
      ['allowed-hostname', 'client-cert-allowed-hostname'],
    ]),
  ],
  [
    PEER_TLS,
    new Map([
      ['cert-file', 'peer-cert-file'],
      ['key-file', 'peer-key-file'],
      ['client-cert-auth', 'peer-client-cert-auth'],
      ['trusted-ca-file', 'peer-trusted-ca-file'],
      ['ca-file', 'peer-trusted-ca-file'],
      ['crl-file', 'peer-crl-file'],
      ['auto-tls', 'peer-auto-tls'],
      ['client-cert-file', 'peer-client-cert-file'],
      ['client-key-file', 'peer-client-key-file'],
      ['allowed-cn', 'peer-cert-allowed-cn'],
      ['allowed-hostname', 'peer-cert-allowed-hostname'],
    ]),
  ],
  [
    'socket-options',
    new Map([
      ['reuse-address', 'socket-reuse-address'],
      ['reuse-port', 'socket-reuse-port'],
    ]),
  ],
])
/** Keys that the original spells otherwise than their flags. */
const RENAMED: ReadonlyMap<string, string> = new Map([
  ['experimental-snapshot-catch-up-entries', 'snapshot-catchup-entries'],
])
const FLAG_NAMES = new Set(FLAGS.flatMap(({ names }) => names))

/**
 * Flags as a configuration file gives them, in the order of the file: names and texts. A key that is not a flag is
 * refused, as it is a typing error more often than anything else.
 *
 * @param value the YAML document
 * @param empty receives the keys that have no value
 * @throws UserError that names file and key
 */
export function flagsOfFile(
  value: unknown,
  file: string,
  empty: string[] = [],
): [name: string, text: string][] {
  if (value === null || value === undefined || value === '') return []
  if (typeof value !== 'object' || Array.isArray(value))
    throw new UserError(`${file}: must be a mapping of flags, such as "name: n1"`)
  const flags: [string, string][] = []
  for (const [written, item] of Object.entries(value)) {
    const key = RENAMED.get(written.toLowerCase()) ?? written.toLowerCase()
    const nested = NESTED.get(key)
    if (nested === undefined && !FLAG_NAMES.has(key))
      throw new UserError(
        `${file}: ${written}: there is no such flag${hint(key, [...FLAG_NAMES, ...NESTED.keys()])}`,
      )
    if (isEmpty(item)) empty.push(written)
    else if (nested !== undefined) flags.push(...nestedFlags(item, key, nested, file, empty))
    else flags.push([key, flagText(item, key, `${file}: ${key}`)])
  }
  return flags
}

function nestedFlags(
  value: unknown,
  part: string,
  names: ReadonlyMap<string, string>,
  file: string,
  empty: string[],
): [string, string][] {
  if (typeof value !== 'object' || Array.isArray(value))
    throw new UserError(`${file}: ${part}: must be a mapping, with keys such as ${[...names.keys()][0]}`)
  const flags: [string, string][] = []
  for (const [key, item] of Object.entries(value as object)) {
    const name = names.get(key.toLowerCase())
    if (name === undefined)
      throw new UserError(`${file}: ${part}: ${key}: there is no such setting${hint(key, names.keys())}`)
    if (isEmpty(item)) empty.push(`${part}.${key}`)
    else flags.push([name, flagText(item, name, `${file}: ${part}: ${key}`)])
  }
  return flags
}

function hint(key: string, known: Iterable<string>): string {
  const meant = nearest(key, known)
  return meant === undefined ? '' : ` (did you mean ${meant}?)`
}

/** An empty value is not an error: files are often templates whose variable was empty. */
function isEmpty(value: unknown): boolean {
  return value === null || (typeof value === 'string' && isNullWord(value))
}

function flagText(value: unknown, flag: string, where: string): string {
  if (!Array.isArray(value)) return scalar(value, where)
  const items = value.map(item => scalar(item, where))
  // A flag splits at commas, which would allow each part of such a name. An empty name would allow all.
  const unfit = flag.includes('-cert-allowed-') ? items.find(item => /,|^\s*$/.test(item)) : undefined
  if (unfit !== undefined)
    throw new UserError(`${where}: ${JSON.stringify(unfit)}: a name cannot be empty or have a comma`)
  return items.join(',')
}

function scalar(value: unknown, where: string): string {
  if (typeof value === 'string') return value
  if (typeof value === 'number' || typeof value === 'boolean') return String(value)
  throw new UserError(`${where}: must be a string, a number, true or false`)
}
