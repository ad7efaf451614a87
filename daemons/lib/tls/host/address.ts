import { lookup, lookupService } from 'node:dns/promises'
import { isValidFor } from './names.ts'

/** Of a certificate's host names, only this many are resolved for one connection. */
const NAMES_MAX = 32

/**
 * `isValidForAddress` tells whether a certificate belongs to the address that a connection comes from: it has that
 * address, or a name that resolves to it, or the name that the address resolves to. As in etcd, a certificate without
 * names and addresses belongs to all.
 */
export async function isValidForAddress(remote: string, alternativeNames: string): Promise<boolean> {
  // A socket that listens on :: reports IPv4 clients in this form.
  const address = remote.replace(/^::ffff:(?=\d+\.)/, '')
  const entries = alternativeNames.split(', ')
  const names = entries.flatMap(entry => /^DNS:(.+)/.exec(entry)?.[1] ?? [])
  if (isValidFor(address, alternativeNames)) return true
  if (names.length === 0) return !entries.some(entry => entry.startsWith('IP Address:'))
  for (const name of names.filter(name => !name.startsWith('*')).slice(0, NAMES_MAX)) {
    const found = await lookup(name, { all: true }).catch(() => [])
    if (found.some(one => one.address === address)) return true
  }
  const reverse = await lookupService(address, 0).catch(() => undefined)
  return reverse !== undefined && isValidFor(reverse.hostname, alternativeNames)
}
