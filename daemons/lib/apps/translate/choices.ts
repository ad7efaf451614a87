import { UserError } from '../../errors.ts'
import { printable } from '../../printable.ts'
import { readCertificate } from '../ingress/pem.ts'
import { normalFrom, routeKey } from '../ingress/spelling.ts'
import { readTrustedProxies } from '../ingress/trusted.ts'
import { isServiceName } from '../names.ts'
import type { ChoiceChanges } from '../project.ts'
import type { Choices, ProxyChoices } from '../revision.ts'
import { isMapping } from './field.ts'
import { cleanPath } from './paths.ts'

const ACME_URL = /^https:\/\/[\w[][\w.:/@=%~?&[\]-]{0,500}$/

/** `Spelling` says which names of a flag mean the same, and how an app remembers them. */
interface Spelling {
  keyOf(name: string): string
  normal(name: string): string
}

const EXACT: Spelling = { keyOf: name => name, normal: name => name }
const HOSTS: Spelling = { keyOf: routeKey, normal: routeKey }
const ROUTES: Spelling = { keyOf: routeKey, normal: normalFrom }

export const NO_CHOICES: Choices = { routes: {}, scale: {}, data: [] }

/**
 * `applyChoices` returns the remembered choices after those of a command line. `translate` checks them against the app.
 *
 * @throws UserError for a value of the wrong form
 */
export function applyChoices(old: Choices, changes: ChoiceChanges): Choices {
  if (!isMapping(changes) || !Array.isArray(changes.data))
    throw new UserError('choices need routes, scale and data')
  const scale = merged(old.scale, changes.scale, '--scale', (text, name) => {
    if (/^\d{1,6}$/.test(text)) return Number(text)
    throw new UserError(printable(`invalid --scale ${name}=${text}; write SERVICE=N`))
  })
  const added = changes.data
    .filter(path => path !== '')
    .map(path => {
      const clean = typeof path === 'string' ? cleanPath(path) : undefined
      if (clean === undefined) throw new UserError('invalid --data; name an absolute path')
      return clean
    })
  const acme = changes.acme ?? old.acme ?? ''
  if (acme !== '' && !ACME_URL.test(acme))
    throw new UserError('invalid --acme; write the https:// address of an ACME directory')
  const certificates = merged(
    old.certificates ?? {},
    changes.certificates ?? {},
    '--certificate',
    pemOf,
    HOSTS,
  )
  const autoUpdate = changes.autoUpdate === undefined ? old.autoUpdate : autoUpdateOf(changes.autoUpdate)
  return {
    ...(autoUpdate && { autoUpdate }),
    ...(acme !== '' && { acme }),
    ...(Object.keys(certificates).length > 0 && { certificates }),
    ...proxyChoices(old, changes),
    routes: merged(old.routes, changes.routes, '--route', text => text, ROUTES),
    scale,
    data: [...new Set([...(changes.data.includes('') ? [] : old.data), ...added])].sort(),
  }
}

function proxyChoices(old: ProxyChoices, changes: ProxyChoices): ProxyChoices {
  const trustedProxies = readTrustedProxies(changes.trustedProxies ?? old.trustedProxies ?? [])
  const hasAccessLog = changes.hasAccessLog ?? old.hasAccessLog ?? false
  if (typeof hasAccessLog !== 'boolean') throw new UserError('invalid --access-log; write true or false')
  return { ...(trustedProxies.length > 0 && { trustedProxies }), ...(hasAccessLog && { hasAccessLog }) }
}

function autoUpdateOf(words: unknown): Choices['autoUpdate'] {
  const hint = 'write SERVICE,SERVICE, or all, or off'
  if (!Array.isArray(words) || !words.every(word => typeof word === 'string' && isServiceName(word)))
    throw new UserError('invalid --auto-update', hint)
  const names = [...new Set<string>(words)].sort()
  const whole = names.find(word => word === 'all' || word === 'off')
  if (whole !== undefined && names.length > 1)
    throw new UserError(`--auto-update ${whole} stands alone`, hint)
  return whole ?? (names.length === 0 ? undefined : names)
}

function pemOf(text: string, host: string): string {
  try {
    return readCertificate(host, text).pem
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    throw new UserError(
      printable(`--certificate ${host}: ${error.message}`),
      'give one file with the chain and the key',
    )
  }
}

function merged<T>(
  old: Record<string, T>,
  changes: unknown,
  flag: string,
  read: (text: string, name: string) => T,
  { keyOf, normal }: Spelling = EXACT,
): Record<string, T> {
  if (!isMapping(changes)) throw new UserError('choices need routes, scale and data')
  // A revision may remember both /api and /api/. The longer one got the requests, so it comes last and stays.
  const remembered = Object.entries(old).sort(([a], [b]) => Number(a.endsWith('/')) - Number(b.endsWith('/')))
  const all = new Map(remembered.map(([name, value]) => [keyOf(name), [normal(name), value] as const]))
  const given = new Map<string, string>()
  for (const [name, text] of Object.entries(changes)) {
    if (typeof text !== 'string')
      throw new UserError(printable(`invalid ${flag} ${name}; its value must be text`))
    const [key, twin] = [keyOf(name), given.get(keyOf(name))]
    if (text === '') {
      // One line may take a route back in one spelling, and give it in another.
      if (twin === undefined) all.delete(key)
      continue
    }
    if (twin !== undefined && (changes[twin] !== text || normal(twin) !== normal(name)))
      throw new UserError(printable(`${flag} ${twin} and ${flag} ${name} both name ${key}; give one of them`))
    given.set(key, name)
    all.set(key, [normal(name), read(text, normal(name))])
  }
  return Object.fromEntries([...all.values()].sort(([a], [b]) => (a < b ? -1 : 1)))
}
