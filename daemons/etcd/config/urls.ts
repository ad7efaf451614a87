import { UserError } from '#lib/errors.ts'

const SCHEMES = new Set(['http', 'https', 'unix', 'unixs'])
const IPV4 = /^\d{1,3}(\.\d{1,3}){3}$/
const URL_PARTS = /^([a-z][a-z0-9+.-]*):\/\/([^/?#]*)([^?#]*)(.*)$/i

/** `Target` is a parsed URL. `host` holds the path of a unix socket, relative to the working directory. */
export interface Target {
  scheme: 'http' | 'https' | 'unix' | 'unixs'
  /** Without brackets. */
  host: string
  /** 0 for unix sockets. */
  port: number
}

/**
 * `readUrls` reads a list of URLs as the original does: sorted, each with host and port and no path.
 *
 * @throws UserError with the original's words
 */
export function readUrls(text: string): string[] {
  const urls = text
    .split(',')
    .map(url => url.trim())
    .filter(url => url !== '')
  return checkUrls(urls)
}

/**
 * `checkUrls` is like `readUrls`, but takes an array.
 *
 * @throws UserError with the original's words
 */
export function checkUrls(urls: readonly string[]): string[] {
  if (urls.length === 0) throw new UserError('no valid URLs given')
  const plain = urls.map(withPlainScheme)
  for (const url of plain) parseTarget(url)
  return plain.toSorted()
}

/** `withPlainScheme` lowercases the scheme, so that code which compares URLs can rely on one form. */
function withPlainScheme(url: string): string {
  return url.replace(/^[a-z][a-z0-9+.-]*:\/\//i, scheme => scheme.toLowerCase())
}

/**
 * Takes a URL apart.
 *
 * @throws UserError with the original's words
 */
export function parseTarget(url: string): Target {
  const parts = URL_PARTS.exec(url)
  if (parts === null && /^[^/]*:/.test(url) && !/^[a-z][a-z0-9+.-]*:/i.test(url))
    throw new UserError(`parse ${JSON.stringify(url)}: first path segment in URL cannot contain colon`)
  const [, scheme = '', authority = '', path = '', rest = ''] = parts ?? []
  if (!SCHEMES.has(scheme)) throw new UserError(`URL scheme must be http, https, unix, or unixs: ${url}`)
  if (scheme.startsWith('unix')) {
    if (authority + path === '') throw new UserError(`unix socket URL has no path: ${url}`)
    return { scheme: scheme as 'unix', host: authority + path, port: 0 }
  }
  const { host, port } = splitAuthority(authority)
  if (host === undefined || port === undefined)
    throw new UserError(`URL address does not have the form "host:port": ${url}`)
  if (path !== '' || rest !== '') throw new UserError(`URL must not contain a path: ${url}`)
  return { scheme: scheme as 'http', host, port }
}

/**
 * `checkBindable` requires an IP address or `localhost`, because a name may point to another machine tomorrow.
 *
 * @throws UserError with the original's words
 */
export function checkBindable(url: string): void {
  const { scheme, host } = parseTarget(url)
  if (scheme.startsWith('unix') || canonicalHost(host) === 'localhost' || host === '' || isAddress(host))
    return
  throw new UserError(`expected IP in URL for binding (${url})`)
}

/** `isAddress` tells whether a host is given by its address. */
export function isAddress(host: string): boolean {
  if (host.includes(':')) return /^[0-9a-f:.]+(%.+)?$/i.test(host)
  return IPV4.test(host) && host.split('.').every(part => Number(part) <= 255)
}

/**
 * `canonicalHost` returns one form for all spellings of a name or an address. It is for comparing only: ids are hashes
 * of URLs as they were given.
 *
 * @param host without brackets
 */
export function canonicalHost(host: string): string {
  const [address = '', ...zone] = host.split('%')
  const parsed = URL.parse(`http://${address.includes(':') ? `[${address}]` : address}`)?.hostname
  if (parsed === undefined) return host
  const mapped = /^\[::ffff:([\da-f]+):([\da-f]+)\]$/.exec(parsed)?.slice(1)
  const bytes = mapped?.map(half => Number.parseInt(half, 16)).flatMap(half => [half >> 8, half & 255])
  return bytes?.join('.') ?? [parsed.replace(/^\[|[\].]$/g, ''), ...zone].join('%')
}

/** `urlOf` puts a URL together, in canonical form. */
export function urlOf({ scheme, host, port }: Target): string {
  if (scheme.startsWith('unix')) return `${scheme}://${host}`
  const plain = canonicalHost(host)
  return `${scheme}://${plain.includes(':') ? `[${plain}]` : plain}:${port}`
}

/** `canonicalUrl` returns one form for all spellings of a URL, for comparing. An invalid URL stays as it is. */
export function canonicalUrl(url: string): string {
  try {
    return urlOf(parseTarget(withPlainScheme(url)))
  } catch {
    return url
  }
}

/** `hasUrl` tells whether a list has a URL, in any spelling. */
export function hasUrl(urls: readonly string[], url: string): boolean {
  return urls.map(canonicalUrl).includes(canonicalUrl(url))
}

/** `isEncrypted` tells whether a URL uses TLS. */
export function isEncrypted(url: string): boolean {
  return url.startsWith('https:') || url.startsWith('unixs:')
}

/**
 * Reads `name=url,name=url,other=url`.
 *
 * @returns names in the order in which they first appear, each with its URLs, sorted
 * @throws UserError with the original's words
 */
export function readInitialCluster(text: string): Map<string, string[]> {
  const found = new Map<string, string[]>()
  for (const part of text.split(',')) {
    if (part.trim() === '') continue
    const equals = part.indexOf('=')
    const name = (equals < 0 ? part : part.slice(0, equals)).trim()
    const url = equals < 0 ? '' : part.slice(equals + 1).trim()
    if (name === '') throw new UserError(`--initial-cluster: a name is missing before ${part}`)
    found.set(name, [...(found.get(name) ?? []), url])
  }
  for (const [name, urls] of found) found.set(name, checkUrls(urls))
  return found
}

function splitAuthority(authority: string): { host?: string; port?: number } {
  const parts = /^(\[[^\]]*\]|[^:]*):(\d+)$/.exec(authority)
  const port = Number(parts?.[2])
  if (parts === null || port > 65535) return {}
  return { host: parts[1]!.replace(/^\[|\]$/g, ''), port }
}
