// The lines of `orlop cluster` about DNS that follows the machines.

import { isWildcardHost } from '#lib/apps/ingress/hosts.ts'
import type { AppsBody } from '#lib/apps/shapes.ts'
import { printable } from '#lib/printable.ts'
import { type Machine, publicAddress } from './settings.ts'

/** `HostState` is a routed host after a deploy. With `waits` it may still change by itself. */
export interface HostState {
  kind: 'done' | 'waits' | 'elsewhere'
  line: string
}

/** `hostState` says how far a host is. It returns undefined for one whose zone is at another provider. */
export function hostState({ apps = [], dns }: Partial<AppsBody>, host: string): HostState | undefined {
  const say = (kind: HostState['kind'], text: string): HostState => ({
    kind,
    line: printable(`${host} ${text}`),
  })
  const name = dns?.names.find(one => one.name === host)
  if (name === undefined || name.kind === 'outside') return undefined
  const notes = name.notes.map(note => `; ${note}`).join('')
  if (name.kind === 'foreign') return say('elsewhere', `does not point here yet${notes}`)
  if (name.kind !== 'alias' && (name.addresses.length === 0 || name.isChanging))
    return say(
      dns!.failure ? 'elsewhere' : 'waits',
      `has no records yet: ${dns!.failure?.why ?? 'see orlop dns'}`,
    )
  const leads = name.kind === 'alias' ? 'leads here by a CNAME' : `resolves to ${name.addresses.join(', ')}`
  const owners = apps.flatMap(({ ingress }) =>
    ingress?.certificates.some(one => one.host === host) ? ingress : [],
  )
  const certificate = owners[0]?.certificates.find(one => one.host === host)
  // A resolver that asks too early remembers for up to an hour that there is no such name.
  if (name.isSettling && certificate?.expiresAt === undefined)
    return say('waits', 'has records that are on their way to the name servers')
  if (certificate === undefined) return say('done', leads + notes)
  // A certificate is of no use at a proxy that refuses the app or lacks port 443, and waiting does not mend that.
  const troubles = owners.flatMap(one => one.troubles).join('; ')
  if (certificate.expiresAt !== undefined && troubles !== '')
    return say('elsewhere', `${leads}, but ${troubles}${notes}`)
  if (certificate.laggingProxies !== undefined)
    return say(
      'waits',
      `${leads}, and the proxy on ${certificate.laggingProxies.join(', ')} has not loaded its certificate yet${notes}`,
    )
  if (certificate.expiresAt !== undefined) return say('done', `${leads}, and has its certificate${notes}`)
  // The next try is minutes away, and the reason is often one that only a person can mend.
  if (certificate.why !== '')
    return say('elsewhere', `${leads}, and has no certificate yet: ${certificate.why}${notes}`)
  return say(
    'waits',
    `${leads}, and its certificate is being ordered${isWildcardHost(host) ? ' by DNS' : ''}${notes}`,
  )
}

/** `leavingLine` says what becomes of the records of a machine that is removed. */
export function leavingLine({ dns }: Partial<AppsBody>, machine: Machine, answers: boolean): string {
  const address = dns?.machines.find(({ id }) => id === machine.machineId)?.address ?? publicAddress(machine)
  if (dns?.provider === undefined || dns.isTrial)
    return `Delete the DNS records for ${printable(address)}${answers ? ' first, or visitors are sent there' : ''}.`
  const own = answers ? 'leaves DNS first, and serves for two more minutes' : 'leaves DNS'
  const failing = dns.failure ? ` THAT FAILS NOW: ${dns.failure.why}.` : ''
  return printable(
    `Its address ${address} ${own}.${failing} Delete its records in names that \`orlop dns\` does not follow.`,
  )
}

/** `endingLines` warns of the records that outlive a cluster, since the servers' next owner would get their visitors. */
export function endingLines({ dns }: Partial<AppsBody>): string[] {
  const names = (dns?.names ?? []).flatMap(({ name, addresses }) => (addresses.length > 0 ? name : []))
  return names.length === 0
    ? []
    : [printable(`The DNS records of ${names.join(', ')} stay: delete them, and revoke the token.`)]
}
