// The keys of update.conf and their values, for the programs that read it and for the one that writes it.

/** The operator's file. */
export const UPDATE_CONF = '/etc/coreos/update.conf'
/** The image's defaults. */
export const UPDATE_DEFAULTS = '/usr/share/coreos/update.conf'

export const AGENT_KEYS = [
  'GROUP',
  'SERVER',
  'APPID',
  'MACHINE_ALIAS',
  'MIRROR',
  'DOWNLOAD_USER',
  'DOWNLOAD_PASSWORD',
  'DOWNLOAD_RATE',
  'DOWNLOAD_MAX',
  'TARGET',
  'VARIANT',
] as const

export const LOCKSMITH_KEYS: readonly string[] = [
  'REBOOT_STRATEGY',
  'REBOOT_WINDOW_START',
  'REBOOT_WINDOW_LENGTH',
  'LOCKSMITHD_REBOOT_WINDOW_START',
  'LOCKSMITHD_REBOOT_WINDOW_LENGTH',
  'LOCKSMITHD_ENDPOINT',
  'LOCKSMITHD_GROUP',
  'LOCKSMITHD_ETCD_API',
  'LOCKSMITHD_ETCD_CAFILE',
  'LOCKSMITHD_ETCD_CERTFILE',
  'LOCKSMITHD_ETCD_KEYFILE',
  'LOCKSMITHD_ETCD_USERNAME',
  'LOCKSMITHD_ETCD_PASSWORD',
]

/** The name of a channel, which is also that of a group. */
export const CHANNEL_NAME = /^[a-z0-9][a-z0-9._-]{0,63}$/i

/** The name of a variant of the image. */
export const VARIANT_NAME = /^[a-z][a-z0-9-]{0,30}$/

const NUMBER = '(0|[1-9]\\d{0,8})'
const WORD = '(?:0|[1-9]\\d{0,8}|\\d*[A-Za-z-][0-9A-Za-z-]*)'

/** `VERSION` matches X.Y.Z with an optional suffix like `-beta.1`. A `+` part would let two names sort as equal. */
export const VERSION = new RegExp(
  `^(?=.{1,64}$)${NUMBER}\\.${NUMBER}\\.${NUMBER}(?:-(${WORD}(?:\\.${WORD})*))?$`,
)

const UNITS: Readonly<Record<string, number>> = {
  '': 1,
  k: 1e3,
  m: 1e6,
  g: 1e9,
  ki: 2 ** 10,
  mi: 2 ** 20,
  gi: 2 ** 30,
}

/** A file with such a key is for root only, and its value is never shown. */
export function isSecret(key: string): boolean {
  return key === 'DOWNLOAD_PASSWORD' || key === 'LOCKSMITHD_ETCD_PASSWORD'
}

/** Says what the value of a key must be, if it is invalid. An empty value is valid, and means the default. */
export function requirementOf(key: string, value: string): string | undefined {
  if (value === '') return undefined
  const unless = (isValid: boolean, text: string) => (isValid ? undefined : text)
  switch (key) {
    case 'GROUP':
      return unless(CHANNEL_NAME.test(value), 'the name of a channel')
    case 'SERVER':
      return unless(
        isDisabled(value) || isWebAddress(value),
        'the address of an update server, or "disabled"',
      )
    case 'MIRROR':
      return unless(mirrorsIn(value).every(isWebAddress), 'an address that begins with https:// or http://')
    case 'DOWNLOAD_RATE':
    case 'DOWNLOAD_MAX':
      return unless(bytesIn(value) !== undefined, 'a number of bytes, as 500000 or 500k')
    case 'TARGET':
      return isTarget(value) ? undefined : describeTarget(value)
    case 'VARIANT':
      return unless(VARIANT_NAME.test(value), 'the name of a variant, or "default"')
    case 'REBOOT_STRATEGY':
      return unless(/^(?:reboot|etcd-lock|off|best-effort)$/i.test(value.trim()), 'reboot, etcd-lock or off')
    case 'LOCKSMITHD_ETCD_API':
      return unless(value === '2' || value === '3', '2 or 3')
    default:
      return undefined
  }
}

/** Tells whether a value of `SERVER` turns checks off. */
export function isDisabled(server: string): boolean {
  return server.toLowerCase() === 'disabled'
}

/** Splits a value of `MIRROR`. */
export function mirrorsIn(value: string): string[] {
  return value.split(/[\s,]+/).filter(Boolean)
}

/** Parses an amount such as `500k`. Returns undefined if it is invalid. */
export function bytesIn(value: string): number | undefined {
  const [, digits, unit] = /^(\d{1,15})\s*([kmg]i?|)b?$/i.exec(value) ?? []
  return digits === undefined ? undefined : Number(digits) * UNITS[unit!.toLowerCase()]!
}

function isWebAddress(text: string): boolean {
  return /^https?:\/\/[^/]/i.test(text) && URL.canParse(text)
}

/** Tells whether any version can match: the text is one, or ends with a dot and begins one. */
function isTarget(text: string): boolean {
  return text.endsWith('.') ? VERSION.test(`${text}0`) || VERSION.test(`${text}0.0`) : VERSION.test(text)
}

function describeTarget(value: string): string {
  const plain = value.replace(/^v/i, '').replace(/\.[x*]?$/i, '')
  const meant = [plain, `${plain}.`].find(isTarget)
  const hint = meant === undefined ? 'as 1.4.2 or 1.4.' : `did you mean "${meant}"?`
  return `a version or a prefix that ends with a dot (${hint})`
}
