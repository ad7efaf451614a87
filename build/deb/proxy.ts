import { parseAptConfiguration } from './aptconf.ts'

type Environment = Record<string, string | undefined>

const APT_PROXY = /^acquire::https?::proxy(::|$)/
const APT_DETECTION = /^acquire::https?::proxy-?auto-?detect$/
const SCHEME = /^[a-z][a-z0-9+.-]*:\/\//i

/** The proxy settings of apt's configuration, by their names in lower case. */
export function aptProxiesOf(configuration: string): Record<string, string> {
  const values = [...parseAptConfiguration(configuration)]
  return Object.fromEntries(
    values.filter(([name, value]) => value !== '' && (APT_PROXY.test(name) || APT_DETECTION.test(name))),
  )
}

/**
 * The proxy that the settings name for a server, as it is written. The environment comes first, then apt's setting for
 * that server, then apt's general one, then the variables that apt does not read. Like apt, HTTPS falls back to the
 * proxy for HTTP.
 */
export function proxySetting(
  { protocol, hostname }: Pick<URL, 'protocol' | 'hostname'>,
  environment: Environment,
  apt: Record<string, string>,
): { name: string; value: string } | undefined {
  const schemes = protocol === 'https:' ? ['https', 'http'] : ['http']
  const variables = (...names: string[]) =>
    names.map(name => ({ name, value: environment[name]?.trim() ?? '' }))
  const keys = [`::${hostname}`, ''].flatMap(host =>
    schemes.map(scheme => `acquire::${scheme}::proxy${host}`),
  )
  const settings = [
    ...variables(...(protocol === 'https:' ? ['https_proxy', 'HTTPS_PROXY'] : []), 'http_proxy'),
    ...keys.map(key => ({ name: `apt's ${key}`, value: apt[key] ?? '' })),
    ...variables('HTTP_PROXY', 'all_proxy', 'ALL_PROXY'),
  ].filter(({ value }) => value !== '')
  // A setting that cannot be used gives way to one that can.
  const found = settings.find(({ value }) => isDirect(value) || proxyUrl(value) !== undefined) ?? settings[0]
  return found === undefined || isDirect(found.value) ? undefined : found
}

function isDirect(value: string): boolean {
  return value === 'DIRECT' || value === 'false'
}

/** The URL of an HTTP proxy, or undefined for any other kind. Like curl, it reads `host:port` as HTTP. */
export function proxyUrl(value: string): string | undefined {
  const url = SCHEME.test(value) ? value : `http://${value}`
  return /^https?:$/.test(URL.parse(url)?.protocol ?? '') ? url : undefined
}

/** One line for each proxy setting that applies to these URLs and cannot be used. */
export function ignoredProxies(
  urls: readonly string[],
  environment: Environment,
  apt: Record<string, string>,
): string[] {
  const lines = new Set<string>()
  const cure = 'downloads go direct; to use an HTTP proxy, set http_proxy=http://proxy.example.org:3128'
  const detection = Object.keys(apt).find(name => APT_DETECTION.test(name))
  for (const url of urls) {
    const setting = proxySetting(new URL(url), environment, apt)
    if (setting === undefined) {
      if (detection !== undefined) lines.add(`apt's ${detection} is ignored: ${cure}`)
    } else if (proxyUrl(setting.value) === undefined) {
      // The value may hold a password.
      const kind = SCHEME.exec(setting.value)?.[0]
      const why = kind === undefined || /^http/i.test(kind) ? 'invalid URL' : `${kind} is not supported`
      lines.add(`${setting.name} is ignored (${why}): ${cure}`)
    }
  }
  return [...lines]
}
