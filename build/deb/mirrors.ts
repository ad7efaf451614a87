import { UserError } from '#lib/errors.ts'
import { parseAptConfiguration } from './aptconf.ts'
import { parseStanzas } from './control.ts'

/** `Mirrors` says where the two Debian archives are, without a trailing slash. */
export interface Mirrors {
  main: string
  security: string
  /** The HTTP proxy that apt is configured to use. */
  proxy?: string
  /** apt's proxy settings, when `proxy` does not say it all. */
  aptProxies?: Record<string, string>
}

export type Archive = 'main' | 'security'

/** Debian's own servers, for hosts whose apt names none. Like apt they use HTTP: signatures and hashes guard the content. */
export const DEFAULT_MIRRORS: Readonly<Record<Archive, string>> = {
  main: 'http://ftp.debian.org/debian',
  security: 'http://security.debian.org/debian-security',
}

/** A source of apt that may be an archive of Debian. */
export interface Candidate {
  uri: string
  signedBy: string
  /** apt is told to check it with Debian's keyring. */
  isDeclared: boolean
}

/** One line or stanza of apt's sources, as far as it concerns us. */
export interface Source {
  uris: string[]
  suites: string[]
  components: string[]
  /** The value of Signed-By, or ''. */
  signedBy: string
}

export const MIRROR_VARIABLES = {
  main: 'ORLOP_DEBIAN_MIRROR',
  security: 'ORLOP_DEBIAN_SECURITY_MIRROR',
} as const

// Releases and their moving aliases; third parties name their suites otherwise or lack a Debian key.
const RELEASES =
  'stretch|buster|bullseye|bookworm|trixie|forky|duke|sid|oldoldstable|oldstable|stable|testing|unstable'
const DEBIAN_SUITES = new RegExp(`^(${RELEASES})(-updates|-backports|-proposed-updates)?$`)
const DEBIAN_SECURITY_SUITES = new RegExp(`^(${RELEASES})(-security|/updates)$`)
/** The values that apt reads as false. */
const NO = new Set(['no', 'false', 'without', 'off', 'disable', '0'])

/** Parses a `*.sources` file (deb822). */
export function parseSources(text: string): Source[] {
  const words = (value: string | undefined) => (value ?? '').split(/\s+/).filter(word => word !== '')
  return parseStanzas(text)
    .filter(
      stanza =>
        words(stanza.get('types')).includes('deb') &&
        !NO.has(stanza.get('enabled')?.trim().toLowerCase() ?? ''),
    )
    .map(stanza => ({
      uris: words(stanza.get('uris')),
      suites: words(stanza.get('suites')),
      components: words(stanza.get('components')),
      signedBy: stanza.get('signed-by') ?? '',
    }))
}

/** Parses a `*.list` file (one source a line, `deb [options] uri suite component…`). */
export function parseSourcesList(text: string): Source[] {
  const sources: Source[] = []
  for (const line of text.split('\n')) {
    const match = /^\s*deb\s+(?:\[([^\]]*)\]\s*)?(\S+)\s+(\S+)\s+([^#]*)/.exec(line)
    if (match === null) continue
    const [, options = '', uri, suite, components] = match
    sources.push({
      uris: [uri!],
      suites: [suite!],
      components: components!.split(/\s+/).filter(word => word !== ''),
      signedBy: /signed-by=(\S+)/i.exec(options)?.[1] ?? '',
    })
  }
  return sources
}

/**
 * Guesses the archives from apt's sources without asking any server, unless the environment names them.
 *
 * @throws UserError when neither tells
 */
export function chooseMirrors(
  sources: Source[],
  environment: Record<string, string | undefined>,
  proxy?: string,
): Mirrors {
  const main = namedMirror(environment, 'main') ?? likeliest(sources, 'main')
  if (main === undefined) {
    throw new UserError(
      "cannot tell where Debian's archive is: apt's sources on this host name none",
      `set ${MIRROR_VARIABLES.main} and ${MIRROR_VARIABLES.security} to the base URLs of a Debian mirror ` +
        '(the folders that hold dists/ and pool/)',
    )
  }
  const security =
    namedMirror(environment, 'security') ?? likeliest(sources, 'security') ?? siblingOf(main, 'security')
  if (security === undefined) {
    throw new UserError(
      "cannot tell where Debian's security archive is: apt's sources on this host name none",
      `set ${MIRROR_VARIABLES.security} to its base URL (the folder that holds dists/ and pool/)`,
    )
  }
  return { main, security, ...(proxy === undefined ? {} : { proxy }) }
}

/** The proxy for HTTP in apt's configuration, or undefined; a server may have one of its own, or none. */
export function parseAptProxy(configuration: string, host?: string): string | undefined {
  const values = parseAptConfiguration(configuration)
  const proxy = values.get(`acquire::http::proxy::${host}`) ?? values.get('acquire::http::proxy')
  return proxy === undefined || proxy === '' || proxy === 'DIRECT' ? undefined : proxy
}

/** The archive that the environment names. @throws UserError when the value is not a URL */
export function namedMirror(
  environment: Record<string, string | undefined>,
  archive: Archive,
): string | undefined {
  const variable = MIRROR_VARIABLES[archive]
  const value = environment[variable]?.trim()
  if (!value) return undefined
  const url = baseUrl(value)
  if (url !== undefined) return url
  throw new UserError(
    `${variable} is '${withoutPassword(value)}'`,
    `it must be a URL that starts with http:// or https://, such as ${variable}=${DEFAULT_MIRRORS[archive]}`,
  )
}

/** Where an archive is if the other one is at `uri`: many mirrors keep the two side by side. */
export function siblingOf(uri: string, archive: Archive): string | undefined {
  if (archive === 'security') return uri.endsWith('/debian') ? `${uri}-security` : undefined
  return uri.endsWith('/debian-security') ? uri.slice(0, -'-security'.length) : undefined
}

/** The sources that may be this archive, the likeliest first. Vendors use Debian's suite names too, but not its keys. */
export function candidatesOf(sources: readonly Source[], archive: Archive): Candidate[] {
  const pattern = archive === 'main' ? DEBIAN_SUITES : DEBIAN_SECURITY_SUITES
  const found: (Candidate & { score: number })[] = []
  for (const { uris, suites, components, signedBy } of sources) {
    const own = suites.filter(suite => pattern.test(suite))
    if (own.length === 0 || !components.some(name => name === 'main' || name === 'updates/main')) continue
    const isDeclared = /\/debian-archive[^/]*$/.test(signedBy)
    for (const uri of uris.map(baseUrl).filter(uri => uri !== undefined)) {
      const signs = [
        isDeclared,
        signedBy === '',
        own.some(suite => suite !== 'stable'),
        /\/debian(-security)?$/.test(uri),
      ]
      found.push({ uri, signedBy, isDeclared, score: signs.reduce((sum, sign) => 2 * sum + Number(sign), 0) })
    }
  }
  const best = new Map<string, Candidate>()
  for (const { score: _, ...candidate } of found.sort((a, b) => b.score - a.score))
    if (!best.has(candidate.uri)) best.set(candidate.uri, candidate)
  return [...best.values()]
}

function likeliest(sources: readonly Source[], archive: Archive): string | undefined {
  return candidatesOf(sources, archive).find(({ isDeclared, signedBy }) => isDeclared || signedBy === '')?.uri
}

/** A URL of HTTP or HTTPS without its trailing slashes, or undefined for any other text. */
export function baseUrl(text: string): string | undefined {
  return /^https?:\/\/[^/\s]\S*$/.test(text) && URL.canParse(text) ? text.replace(/\/+$/, '') : undefined
}

/** A text with the user names and passwords of its URLs left out, for messages. */
export function withoutPassword(text: string): string {
  return text.replace(/(:\/\/)[^/\s]*@/g, '$1')
}

/** Versions in pool paths hold `+` and `~`, which are fine in a URL; a `%` would not be. */
export function escapePath(path: string): string {
  return path.split('/').map(encodeURIComponent).join('/').replaceAll('%2B', '+')
}
