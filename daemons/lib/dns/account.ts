// The providers, and what the cluster needs to speak to one.

import { UserError } from '../errors.ts'
import { fieldsOf } from '../object.ts'
import { printable } from '../printable.ts'
import { isAddress, isPublicAddress } from './addresses.ts'

/** The variables are those of each provider's own tools. */
export const PROVIDERS = {
  cloudflare: {
    title: 'Cloudflare',
    api: 'https://api.cloudflare.com/client/v4',
    tokenVariable: 'CLOUDFLARE_API_TOKEN',
    apiVariable: 'CLOUDFLARE_BASE_URL',
    rights: 'an API token with Zone:Read and DNS:Edit for the zone; the Global API Key does not work',
  },
  hetzner: {
    title: 'Hetzner',
    api: 'https://api.hetzner.cloud/v1',
    tokenVariable: 'HCLOUD_TOKEN',
    apiVariable: 'HCLOUD_ENDPOINT',
    rights:
      "a Read & Write token of the zone's project in Hetzner Console; one of dns.hetzner.com does not work",
  },
} as const

const TOKEN = /^[\w.~+/=-]{16,256}$/

export interface Account {
  provider: keyof typeof PROVIDERS
  token: string
  /** Absent: the provider's own. */
  api?: string
}

/** `accountFrom` takes the token from the environment, where no list of processes shows it. @throws UserError */
export function accountFrom(word: string, env: Readonly<Record<string, string | undefined>>): Account {
  const provider = providerNamed(word.toLowerCase())
  const { tokenVariable, apiVariable, rights } = PROVIDERS[provider]
  const [token, api] = [env[tokenVariable]?.trim(), env[apiVariable]?.trim()]
  if (!token) throw new UserError(`${tokenVariable} is not set`, `set it to ${rights}`)
  return readAccount({ provider, token, ...(api && { api }) })
}

/** `readAccount` quotes neither the token nor the URL. @throws UserError */
export function readAccount(value: unknown): Account {
  const { provider: word, token, api } = fieldsOf(value)
  const provider = providerNamed(String(word))
  const { tokenVariable, apiVariable } = PROVIDERS[provider]
  if (typeof token !== 'string' || !TOKEN.test(token))
    throw new UserError(`${tokenVariable} is not a token`, 'give the token alone, without quotes or "Bearer"')
  if (api === undefined) return { provider, token }
  const url = typeof api === 'string' ? URL.parse(api) : null
  if (url === null || !isConfidential(url) || url.username + url.password + url.search + url.hash !== '')
    throw new UserError(
      `${apiVariable} is invalid`,
      'unset it, or write https://HOST/PATH. Only a private address may have http://',
    )
  return { provider, token, api: url.href.replace(/\/+$/, '') }
}

function providerNamed(word: string): Account['provider'] {
  if (Object.hasOwn(PROVIDERS, word)) return word as Account['provider']
  // A long word is likely the token, in the wrong place.
  const quoted = word.length < 16 ? ` '${printable(word)}'` : ''
  throw new UserError(
    `unknown DNS provider${quoted}`,
    `write ${Object.keys(PROVIDERS).join(' or ')}. At any other, point a CNAME at a name that is with one of these`,
  )
}

function isConfidential({ protocol, hostname }: URL): boolean {
  if (protocol === 'https:') return true
  return protocol === 'http:' && isAddress(hostname) && !isPublicAddress(hostname)
}
