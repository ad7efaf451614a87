import { UserError } from '#lib/errors.ts'
import { AGENT_KEYS, bytesIn, isDisabled, mirrorsIn } from '#lib/update-conf/keys.ts'
import { readConf } from '#lib/update-conf/read.ts'
import { ORLOP_APP } from '../omaha/apps.ts'

/** `Settings` merges the two `update.conf` files: the operator's in /etc/coreos, and the image's. */
export interface Settings {
  group: string
  /** Base URLs of releases, in order of preference. If the list is empty, the update server supplies them. */
  mirrors: string[]
  /** Rate limit in bytes per second; 0 means unlimited. */
  rate: number
  /** Download limit for one update, in bytes; 0 means unlimited. */
  downloadMax: number
  /** `target` pins an exact version, or a version prefix if it ends with a dot. */
  target: string | undefined
  /** Only releases of this variant are taken; `default` is the image without one. Absent: any. */
  variant?: string | undefined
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

const DEFAULT_GROUP = 'stable'
const UPDATE_PATH = '/v1/update/'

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
  const { entries } = readConf(files)
  for (const key of AGENT_KEYS) {
    const entry = entries.get(key)
    // An invalid TARGET matches no version, so it holds the machine where it is. The status names it.
    if (entry?.problem !== undefined && key !== 'TARGET')
      throw new UserError(`${entry.path}: ${entry.problem}`)
  }
  const get = (key: (typeof AGENT_KEYS)[number]): string => entries.get(key)?.value ?? ''
  const server = isDisabled(get('SERVER')) ? '' : get('SERVER')
  const user = get('DOWNLOAD_USER')
  return {
    group: get('GROUP') || DEFAULT_GROUP,
    mirrors: mirrorsIn(get('MIRROR')).map(mirror => mirror.replace(/\/+$/, '')),
    rate: bytesIn(get('DOWNLOAD_RATE')) ?? 0,
    downloadMax: bytesIn(get('DOWNLOAD_MAX')) ?? 0,
    target: get('TARGET') || undefined,
    variant: get('VARIANT') || undefined,
    login: user === '' ? undefined : { user, password: get('DOWNLOAD_PASSWORD') },
    server: server === '' ? undefined : updateAddress(server),
    appId: get('APPID') || ORLOP_APP,
    alias: get('MACHINE_ALIAS') || undefined,
    isDisabled: isDisabled(get('SERVER')),
  }
}

/** `updateAddress` accepts a server URL with or without the Omaha path. */
function updateAddress(server: string): string {
  const url = new URL(server)
  return url.pathname === '/' ? `${url.origin}${UPDATE_PATH}` : server
}
