import { UserError } from '#lib/errors.ts'
import { ORLOP_APP } from '../omaha/request.ts'
import { CHANNEL_NAME } from '../release/channel.ts'

/** `Settings` merges the two `update.conf` files: the operator's in /etc/coreos, and the image's. */
export interface Settings {
  /** Name of the channel. */
  group: string
  /** Base URLs of releases, in order of preference. If the list is empty, the update server supplies them. */
  mirrors: string[]
  /** Rate limit in bytes per second; 0 means unlimited. */
  rate: number
  /** Download limit for one update, in bytes; 0 means unlimited. */
  downloadMax: number
  /** `target` pins an exact version, or a version prefix if it ends with a dot. */
  target: string | undefined
  login: { user: string; password: string } | undefined
  /** The update server decides when to update and receives the result. Without one, the channel alone decides. */
  server: string | undefined
  /** `appId` identifies this OS on the server. Some servers assign their own IDs. */
  appId: string
  /** `alias` sets the machine's display name on the server. It defaults to the host name. */
  alias: string | undefined
  /** `SERVER=disabled` turns off all checks except those that a user requests. */
  isDisabled: boolean
}

const KEYS = [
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
] as const
const UNITS: Readonly<Record<string, number>> = {
  '': 1,
  k: 1e3,
  m: 1e6,
  g: 1e9,
  ki: 2 ** 10,
  mi: 2 ** 20,
  gi: 2 ** 30,
}
const DEFAULT_GROUP = 'stable'
const DISABLED = 'disabled'
const UPDATE_PATH = '/v1/update/'

/** A file of settings: where it is, and what is in it. */
export interface SettingsFile {
  path: string
  text: string
}

/**
 * Reads the settings; each comes from the first file that has it.
 *
 * @throws UserError that names file and key
 */
export function readSettings(files: readonly SettingsFile[]): Settings {
  const found = new Map<string, { value: string; path: string }>()
  for (const { path, text } of files.toReversed()) {
    for (const [key, value] of pairsOf(text)) found.set(key, { value, path })
  }
  const get = (key: (typeof KEYS)[number]): string => found.get(key)?.value ?? ''
  const wrong = (key: (typeof KEYS)[number], what: string): UserError =>
    new UserError(`${found.get(key)!.path}: ${key} must be ${what}, not '${get(key)}'`)
  const amount = (key: 'DOWNLOAD_RATE' | 'DOWNLOAD_MAX'): number => {
    if (get(key) === '') return 0
    const [, digits, unit] = /^(\d{1,15})\s*([kmg]i?|)b?$/i.exec(get(key)) ?? []
    if (digits === undefined) throw wrong(key, 'a number of bytes, as 500000 or 500k')
    return Number(digits) * UNITS[unit!.toLowerCase()]!
  }
  const group = get('GROUP') || DEFAULT_GROUP
  if (!CHANNEL_NAME.test(group)) throw wrong('GROUP', 'the name of a channel')
  const mirrors = get('MIRROR')
    .split(/[\s,]+/)
    .filter(Boolean)
  for (const mirror of mirrors)
    if (!isWebAddress(mirror)) throw wrong('MIRROR', 'an address that begins with https:// or http://')
  const server = get('SERVER') === DISABLED ? '' : get('SERVER')
  if (server !== '' && !isWebAddress(server))
    throw wrong('SERVER', `the address of an update server, or "${DISABLED}"`)
  const user = get('DOWNLOAD_USER')
  return {
    group,
    mirrors: mirrors.map(mirror => mirror.replace(/\/+$/, '')),
    rate: amount('DOWNLOAD_RATE'),
    downloadMax: amount('DOWNLOAD_MAX'),
    target: get('TARGET') || undefined,
    login: user === '' ? undefined : { user, password: get('DOWNLOAD_PASSWORD') },
    server: server === '' ? undefined : updateAddress(server),
    appId: get('APPID') || ORLOP_APP,
    alias: get('MACHINE_ALIAS') || undefined,
    isDisabled: get('SERVER') === DISABLED,
  }
}

/** `updateAddress` accepts a server URL with or without the Omaha path. */
function updateAddress(server: string): string {
  const url = new URL(server)
  return url.pathname === '/' ? `${url.origin}${UPDATE_PATH}` : server
}

function isWebAddress(text: string): boolean {
  return /^https?:\/\/[^/]/i.test(text) && URL.canParse(text)
}

/** `KEY=VALUE` as a shell reads it: shells source the file too. */
function* pairsOf(text: string): Generator<[string, string]> {
  for (const line of text.split('\n')) {
    const [, key, value] = /^\s*(?:export\s+)?([A-Z_]+)=(.*?)\s*$/.exec(line) ?? []
    if (key !== undefined) yield [key, value!.replace(/^(["'])(.*)\1$/, '$2')]
  }
}
