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

/**
 * `readCiphers` converts the IANA names in `--cipher-suites` to OpenSSL's notation.
 *
 * @returns '' when none are given, which means Node's defaults
 * @throws UserError for a name that is unknown or no longer safe
 */
export function readCiphers(names: readonly string[]): string {
  if (names.length === 0) return ''
  return [...names.map(opensslName), TLS13].join(':')
}

function opensslName(name: string): string {
  const [whole, signature, cipher = '', mode = '', hash = ''] = NAME.exec(name) ?? []
  const block = cipher.replace('AES_', 'AES')
  const short = cipher.startsWith('CHACHA20')
    ? 'CHACHA20-POLY1305'
    : `${block}${mode === '_GCM' ? '-GCM' : ''}${hash.replace('_', '-')}`
  if (whole === undefined || !KNOWN.has(short))
    throw new UserError(
      `unexpected TLS cipher suite ${JSON.stringify(name)}`,
      'such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256; only ECDHE suites are supported',
    )
  return `ECDHE-${signature}-${short}`
}
