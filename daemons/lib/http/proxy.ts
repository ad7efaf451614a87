import { UserError } from '../errors.ts'

type Environment = Readonly<Record<string, string | undefined>>

/** These variables name a proxy, or the hosts that need none. Each also counts in lower case, which comes first. */
export const PROXY_VARIABLES = ['HTTP_PROXY', 'HTTPS_PROXY', 'NO_PROXY']

const SCHEME = /^([a-z][a-z0-9+.-]*):\/\//i

/** `ignoredProxies` returns a line for each variable that Node would ignore without a word. */
export function ignoredProxies(environment: Environment): string[] {
  return ['http_proxy', 'HTTP_PROXY', 'https_proxy', 'HTTPS_PROXY']
    .filter(name => environment[name] && !/^https?:\/\//.test(environment[name]))
    .map(name => `${name} is ignored: it must begin with http:// or https://`)
}

/**
 * `proxiesOf` reads the proxy variables as curl does, and returns them in the form that Node takes: `host:port` means
 * HTTP, and `ALL_PROXY` counts for a scheme without its own.
 *
 * @throws UserError for a proxy that cannot be used. The message lacks the value, which may hold a password.
 */
export function proxiesOf(environment: Environment): Record<string, string> {
  const proxies: Record<string, string> = {}
  for (const variable of PROXY_VARIABLES) {
    const isList = variable === 'NO_PROXY'
    // curl reads the variable for HTTP in lower case only.
    const own = variable === 'HTTP_PROXY' ? ['http_proxy'] : [variable.toLowerCase(), variable]
    const name = [...own, ...(isList ? [] : ['all_proxy', 'ALL_PROXY'])].find(one => environment[one]?.trim())
    if (name === undefined) continue
    const value = environment[name]!.trim()
    proxies[variable] = isList ? value : proxyUrl(name, value)
  }
  return proxies
}

function proxyUrl(name: string, value: string): string {
  const scheme = SCHEME.exec(value)?.[1]
  const url = URL.parse(scheme === undefined ? `http://${value}` : value)
  if (url?.protocol === 'http:' || url?.protocol === 'https:') return url.href
  const problem = url === null ? 'is an invalid URL' : `names a ${scheme} proxy, which is not supported`
  throw new UserError(`${name} ${problem}`, 'name an HTTP proxy, as http://10.0.0.1:3128')
}
