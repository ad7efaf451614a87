// The value of /_orlop/alerts/settings. It holds nothing about machines, so another cluster can take it over.

import { createHash } from 'node:crypto'
import { type AlertsChange, HOOKS_MAX, type HookBody, MUTE_MS_MAX } from '#lib/alerts/shapes.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'

const FORMAT = 1
const URL_LENGTH_MAX = 2_000
const NAME_LENGTH_MAX = 60

export const ALERTS_KEY = '/_orlop/alerts'

export interface Settings {
  name: string
  /** The URLs as the user wrote them. */
  to: string[]
  /** `''` for none. */
  ping: string
  /** Milliseconds since 1970; 0 if it was never muted. */
  mutedUntil: number
}

export const NO_SETTINGS: Settings = { name: 'Orlop', to: [], ping: '', mutedUntil: 0 }

export interface Hook {
  /** It names the hook in the state, and does not give the URL away. */
  id: string
  kind: HookBody['kind']
  url: string
  /** The only part of the URL that may be shown. */
  host: string
}

/** `hookOf` reads a URL. @throws UserError, which quotes nothing of it */
export function hookOf(text: string, flag: '--to' | '--ping' = '--to'): Hook {
  const [, prefix, rest = ''] = /^(?:(slack|json)\+)?(https?:\/\/[^\s/]\S*)$/.exec(text) ?? []
  const url = URL.parse(rest)
  if (url === null || (flag === '--ping' && prefix !== undefined)) {
    const forms =
      flag === '--to' ? 'https://HOST/PATH, slack+https://… or json+https://…' : 'https://HOST/PATH'
    throw new UserError(`a URL of ${flag} is invalid`, `write it as ${forms}`)
  }
  if (text.length > URL_LENGTH_MAX)
    throw new UserError(`a URL of ${flag} is longer than ${URL_LENGTH_MAX} characters`)
  // With a bare / # or ? in a password, the user's name would be taken for the host, and be shown.
  if (!hasValidLogin(url) || /^https?:\/\/[^/?#@.:]*:\d*[/?#][^@/]*@[\w-]+\.[^/@]*\//.test(rest))
    throw new UserError(
      `the login in a URL of ${flag} is invalid`,
      'write % / ? # and @ as %25 %2F %3F %23 and %40',
    )
  const id = createHash('sha256').update(text).digest('hex').slice(0, 12)
  return { id, kind: (prefix as Hook['kind'] | undefined) ?? 'text', url: url.href, host: url.host }
}

/** `isSet` tells whether anybody listens. */
export function isSet({ to, ping }: Settings): boolean {
  return to.length > 0 || ping !== ''
}

/** `changed` returns the settings after a request at the time `now`. @throws UserError */
export function changed(old: Settings, change: AlertsChange, now: number): Settings {
  const { to = old.to, ping = old.ping, name = old.name, muteMs } = change
  if (!Array.isArray(to) || [...to, ping, name].some(text => typeof text !== 'string'))
    throw new UserError(
      'the request is invalid',
      'to must be a list of texts, and ping and name must be texts',
    )
  if (to.length > HOOKS_MAX) throw new UserError(`alerts go to at most ${HOOKS_MAX} URLs`)
  for (const url of to) hookOf(url)
  if (ping !== '') hookOf(ping, '--ping')
  if (name.length > NAME_LENGTH_MAX || printable(name) !== name)
    throw new UserError('the name is invalid', `give one line of at most ${NAME_LENGTH_MAX} characters`)
  if (muteMs !== undefined && !(Number.isFinite(muteMs) && muteMs >= 0 && muteMs <= MUTE_MS_MAX))
    throw new UserError('alerts can be muted for at most 168h', 'to end them, use --to=')
  const mutedUntil = muteMs === undefined ? old.mutedUntil : muteMs === 0 ? 0 : Math.round(now + muteMs)
  return { name: name.trim() || NO_SETTINGS.name, to: [...new Set(to)], ping, mutedUntil }
}

/** `encodeSettings` returns the key's value, which is also the text of each machine's copy. */
export function encodeSettings(settings: Settings): string {
  return JSON.stringify({ format: FORMAT, ...settings })
}

/** `decodeSettings` returns undefined for a value that is damaged, or of a newer release. */
export function decodeSettings(text: string): Settings | undefined {
  try {
    const { format, name, to, ping, mutedUntil } = JSON.parse(text)
    if (format !== FORMAT || !Number.isFinite(mutedUntil)) return undefined
    return changed({ ...NO_SETTINGS, mutedUntil }, { name, to, ping }, 0)
  } catch {
    return undefined
  }
}

function hasValidLogin({ username, password }: URL): boolean {
  try {
    decodeURIComponent(`${username}:${password}`)
    return true
  } catch {
    return false
  }
}
