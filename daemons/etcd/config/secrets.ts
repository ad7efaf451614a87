import { hideLogins } from '#lib/etcd/login.ts'

const HIDDEN = '(hidden)'
const SECRET_NAME = /PASS|PWD|PIN\b|SECRET|TOKEN|CREDENTIAL/

/**
 * `shownValue` returns the value of a variable as the log may show it. An unknown variable may hold anything, such as
 * the ETCD_ROOT_PASSWORD of some container images, so only the value of a switch is shown.
 */
export function shownValue(variable: string, value: string, isKnown: boolean): string {
  if (SECRET_NAME.test(variable)) return HIDDEN
  if (!isKnown) return /^(\d|true|false)$/i.test(value) ? value : HIDDEN
  // A proxy may be given without a scheme.
  if (variable === 'ETCD_DISCOVERY_PROXY') return value.replace(/^([a-z\d]+:\/\/)?.*@/is, `$1${HIDDEN}@`)
  return hideSecrets(value, variable === 'ETCD_DISCOVERY' ? value : '')
}

/**
 * `hideSecrets` removes the logins of URLs from a line, and the discovery token, with which anybody can join a founding.
 *
 * @param discovery the URL of the token, or ''
 */
export function hideSecrets(line: string, discovery = ''): string {
  const [, start, rest = ''] = /^((?:[^/]*\/\/)?[^/]*\/)(.+)$/s.exec(discovery) ?? []
  // The URL that makes tokens is a common mistake, which the message has to show.
  const isToken = start !== undefined && !start.endsWith('//') && !/^(\/|new\b)/.test(rest)
  const shown = isToken ? line.replaceAll(discovery, () => start + HIDDEN) : line
  // The discovery service names the token in its errors, below a path of its own.
  const [token] = /[\w-]{16,}(?=\/*$)/.exec(isToken ? rest : '') ?? []
  return hideLogins(token === undefined ? shown : shown.replaceAll(token, HIDDEN))
}
