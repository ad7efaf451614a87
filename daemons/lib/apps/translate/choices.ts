import { UserError } from '../../errors.ts'
import { printable } from '../../printable.ts'
import { readCertificate } from '../ingress/pem.ts'
import type { ChoiceChanges } from '../project.ts'
import type { Choices } from '../revision.ts'
import { isMapping } from './field.ts'
import { cleanPath } from './paths.ts'

const ACME_URL = /^https:\/\/[\w[][\w.:/@=%~?&[\]-]{0,500}$/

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
  const certificates = merged(old.certificates ?? {}, changes.certificates ?? {}, '--certificate', pemOf)
  return {
    ...(acme !== '' && { acme }),
    ...(Object.keys(certificates).length > 0 && { certificates }),
    routes: merged(old.routes, changes.routes, '--route', text => text),
    scale,
    data: [...new Set([...(changes.data.includes('') ? [] : old.data), ...added])].sort(),
  }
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
): Record<string, T> {
  if (!isMapping(changes)) throw new UserError('choices need routes, scale and data')
  const all = new Map(Object.entries(old))
  for (const [name, text] of Object.entries(changes)) {
    if (typeof text !== 'string')
      throw new UserError(printable(`invalid ${flag} ${name}; its value must be text`))
    if (text === '') all.delete(name)
    else all.set(name, read(text, name))
  }
  return Object.fromEntries([...all].sort(([a], [b]) => (a < b ? -1 : 1)))
}
