import { UserError } from '#lib/errors.ts'

/** The TLS 1.3 suites. As in the original, they are not configurable. */
const TLS13 = 'TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256'
/**
 * `NAME` matches `TLS_` key exchange, signature, `_WITH_` cipher, mode and hash, for suites with forward secrecy and no
 * known flaws.
 */
const NAME =
  /^TLS_ECDHE_(ECDSA|RSA)_WITH_(AES_128|AES_256|CHACHA20_POLY1305)(_GCM|_CBC)?(_SHA|_SHA256|_SHA384)?$/
const KNOWN = new Set([
  'AES128-GCM-SHA256',
  'AES256-GCM-SHA384',
  'AES128-SHA',
  'AES256-SHA',
  'AES128-SHA256',
  'CHACHA20-POLY1305',
])
/** `WEAK` matches the other suites that the original knows. They lack forward secrecy, or their cipher is broken. */
const WEAK =
  /^TLS_(RSA_WITH_AES_(128_(CBC_SHA|CBC_SHA256|GCM_SHA256)|256_(CBC_SHA|GCM_SHA384))|(RSA|ECDHE_RSA)_WITH_(RC4_128|3DES_EDE_CBC)_SHA|ECDHE_ECDSA_WITH_RC4_128_SHA)$/

/**
 * `readCiphers` converts the IANA names in `--cipher-suites` to OpenSSL's notation. Weak suites are left out. If only
 * those of TLS 1.3 remain, no client of TLS 1.2 can connect.
 *
 * @returns '' when none are given, which means Node's defaults
 * @throws UserError for a name that is unknown, or if all are weak
 */
export function readCiphers(names: readonly string[]): string {
  if (names.length === 0) return ''
  const strong = names.filter(name => !WEAK.test(name))
  if (strong.length === 0) throw unexpected(names[0]!)
  const older = strong.filter(name => !TLS13.split(':').includes(name))
  return [...older.map(opensslName), TLS13].join(':')
}

/** `weakSuites` returns the names that `readCiphers` leaves out. */
export function weakSuites(names: readonly string[]): string[] {
  return names.filter(name => WEAK.test(name))
}

/** `allowsTls12` tells whether a result of `readCiphers` has a suite for TLS 1.2. */
export function allowsTls12(ciphers: string): boolean {
  return ciphers !== TLS13
}

function opensslName(name: string): string {
  const [whole, signature, cipher = '', mode = '', hash = ''] = NAME.exec(name) ?? []
  const block = cipher.replace('AES_', 'AES')
  const short = cipher.startsWith('CHACHA20')
    ? 'CHACHA20-POLY1305'
    : `${block}${mode === '_GCM' ? '-GCM' : ''}${hash.replace('_', '-')}`
  if (whole === undefined || !KNOWN.has(short)) throw unexpected(name)
  return `ECDHE-${signature}-${short}`
}

function unexpected(name: string): UserError {
  return new UserError(
    `unexpected TLS cipher suite ${JSON.stringify(name)}`,
    'such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256; only ECDHE suites are supported',
  )
}
