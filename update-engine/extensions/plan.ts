// The plans of `extensionctl install` and `remove`.

import { UserError } from '#lib/errors.ts'
import type { Extension } from './document.ts'

type Described = Pick<Extension, 'name' | 'packages' | 'units'>
type Present = { extension: Described; state: string }

/** `planInstall` takes the documents of files, and the names of extensions that the mirror has. */
export function planInstall(wanted: readonly (Described | string)[], present: readonly Present[]): string[] {
  return wanted.flatMap(one => {
    const name = typeof one === 'string' ? one : one.name
    const old = present.find(({ extension }) => extension.name === name)
    if (typeof one !== 'string')
      return `To ${old ? 'replace' : 'install'}: ${name} (${one.packages.join(', ')})${unitsText('starts', one)}`
    return old?.state === 'used' ? [] : `To download and install: ${name}; its services start`
  })
}

/** `planRemove` says which services stop. @throws UserError */
export function planRemove(names: readonly string[], present: readonly Present[]): string[] {
  return names.map(name => {
    const old = present.find(({ extension }) => extension.name === name)
    if (old === undefined)
      throw new UserError(
        `there is no extension ${name}`,
        `this machine has ${present.map(({ extension }) => extension.name).join(', ') || 'none'}`,
      )
    return `To remove: ${name} (${old.extension.packages.join(', ')})${unitsText('stops', old.extension)}`
  })
}

function unitsText(verb: string, { units }: Described): string {
  return units.length === 0 ? '' : `; that ${verb} ${units.join(', ')}`
}
