// Names below cluster.internal. They are in lower case, and written without the domain.

import { splitName } from '#lib/fleet/unit/name.ts'

export const DOMAIN = 'cluster.internal'

const LABEL = /^[a-z0-9_-]{1,63}$/
const LABELS_MAX = 3
/** A whole name has 253 characters at most. */
const NAME_LENGTH_MAX = 253 - `.${DOMAIN}`.length
/** The names of units, of machines, and of the targets of SRV records. */
const RESERVED = /(^|\.)(unit|machine)$|^\d+-\d+-\d+-\d+$/

/** `isContainerName` accepts 1 to 3 labels that no other kind of name can have. */
export function isContainerName(name: unknown): name is string {
  return (
    typeof name === 'string' && isName(name) && name.split('.').length <= LABELS_MAX && !RESERVED.test(name)
  )
}

/** `unitNames` gives `web.unit` and `1.web.unit` for `web@1.service`. It leaves out what DNS cannot spell. */
export function unitNames(unit: string): string[] {
  const { prefix, instance } = splitName(unit.toLowerCase())
  return [`${prefix}.unit`, `${instance}.${prefix}.unit`].filter(isName)
}

/** `machineNames` gives `core-01.machine`. A host name with a domain counts both with and without it. */
export function machineNames(hostName: string): string[] {
  const whole = hostName.toLowerCase()
  return [...new Set([whole, whole.split('.')[0]])].map(name => `${name}.machine`).filter(isName)
}

/** `addressName` gives `10-184-8-2`, because an SRV record can only point to a name. */
export function addressName(address: string): string {
  return address.replaceAll('.', '-')
}

function isName(name: string): boolean {
  return name.length <= NAME_LENGTH_MAX && name.split('.').every(label => LABEL.test(label))
}
