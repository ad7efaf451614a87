// A user's change of the settings, and its plan.

import { hasValidLabels } from '#lib/apps/ingress/hosts.ts'
import { readFrom } from '#lib/apps/ingress/spelling.ts'
import { machinesNamed } from '#lib/apps/plan/home.ts'
import type { FleetView } from '#lib/apps/rollout/view.ts'
import { readAccount } from '#lib/dns/account.ts'
import { isAddress, isPublicAddress } from '#lib/dns/addresses.ts'
import type { DnsChange } from '#lib/dns/shapes.ts'
import { TTL_SECONDS } from '#lib/dns/zones.ts'
import { UserError } from '#lib/errors.ts'
import { fieldsOf } from '#lib/object.ts'
import { printable } from '#lib/printable.ts'
import type { Claim } from './claim.ts'
import { addressesOf } from './health.ts'
import type { Addresses, State } from './records.ts'
import { isDnsName } from './round.ts'

const ENTRIES_MAX = 200
const MACHINE_ID = /^[0-9a-f]{32}$/

/** `readChange` checks a request, and spells its names as routes do. @throws UserError */
export function readChange(value: unknown): DnsChange {
  const { account, names, addresses, folder, take } = fieldsOf(value)
  const entriesOf = (map: unknown, flag: string): [string, unknown][] => {
    const entries = Object.entries(map ?? {})
    if (entries.length > ENTRIES_MAX) throw new UserError(`${flag} is given more than ${ENTRIES_MAX} times`)
    return entries
  }
  const addressIn = ([machine, address]: [string, unknown]): [string, string] => {
    if (address === '' || isAddress(address)) return [machine, address]
    throw new UserError(
      `the address of ${printable(machine)} is not an IPv4 address`,
      'write it as 203.0.113.5',
    )
  }
  const takenIn = ([name, list]: [string, unknown]): [string, string[]] => [
    nameIn(name, '--take'),
    [list].flat().filter(isAddress),
  ]
  return {
    ...(account !== undefined && { account: account === null ? null : readAccount(account) }),
    ...(Array.isArray(names) && {
      names: [...new Set(entriesOf(names, '--name').map(([, name]) => nameIn(name, '--name')))],
    }),
    addresses: Object.fromEntries(entriesOf(addresses, '--address').map(addressIn)),
    ...(folder !== undefined && {
      folder: Object.fromEntries(
        entriesOf(folder, 'a machine')
          .map(addressIn)
          .filter(([id, address]) => MACHINE_ID.test(id) && address !== ''),
      ),
    }),
    take: Object.fromEntries(entriesOf(take, '--take').map(takenIn)),
  }
}

function nameIn(word: unknown, flag: string): string {
  const { host = '', path = '' } = readFrom(String(word)) ?? {}
  if (isDnsName(host) && hasValidLabels(host) && path === '') return host
  throw new UserError(`${flag} ${printable(String(word))} is not a host name`, 'write it as shop.example.com')
}

/** `changedAddresses` applies the flags, and the folder's list. @throws UserError */
export function changedAddresses(old: Addresses, change: DnsChange, view: FleetView): Addresses {
  // `fleetctl dns` does not check that its folder is the newest, as `orlop cluster` does. So it only fills gaps.
  const folder = change.account ? { ...change.folder, ...old.folder } : (change.folder ?? old.folder)
  const flags = new Map(Object.entries(old.flags).filter(([id]) => id in folder || !(id in old.folder)))
  for (const [word, address] of Object.entries(change.addresses ?? {})) {
    const up = machinesNamed(view, word).map(({ id }) => id)
    const [id, other] = up.length > 0 ? up : flags.keys().filter(one => word !== '' && one.startsWith(word))
    if (id === undefined || other !== undefined)
      throw new UserError(`--address: no single machine is named ${printable(word)}`, 'see fleetctl dns')
    if (address === '') flags.delete(id)
    else flags.set(id, address)
  }
  return { folder, flags: Object.fromEntries(flags) }
}

/** `addressLines` says which addresses the names get. @throws UserError if there is none */
export function addressLines(addresses: Addresses, view: FleetView): string[] {
  const byId = addressesOf(addresses, view)
  const lacking = [...view.machines.values()].flatMap(({ id, name }) => (byId.has(id) ? [] : name)).sort()
  const how = `fleetctl dns --address ${lacking[0] ?? 'MACHINE'}=ADDRESS`
  if (byId.size === 0)
    throw new UserError('no machine has a public address', `give each its own, as in ${how}`)
  const all = [...new Set(byId.values())].sort()
  return [
    `names are to get those of ${all.join(', ')} that serve`,
    ...(all.some(isPublicAddress) ? [] : ['the internet cannot reach these addresses']),
    ...(lacking.length > 0 ? [`no public address is known of ${lacking.join(', ')}; give it by ${how}`] : []),
  ]
}

/** `claimLines` says what is to become of a name. */
export function claimLines(name: string, claim: Claim): string[] {
  if (claim.kind !== 'followed') return claim.notes.map(note => `${name} stays as it is: ${note}`)
  const ttl = Math.max(...claim.own.map(record => record.ttl))
  const isSlow = ttl > TTL_SECONDS && !claim.isProxied
  const fate = claim.own.length === 0 ? 'is to get A records that follow' : 'is to follow'
  return [
    `${name} ${fate} the machines${isSlow ? `; clients may keep its present addresses for ${ttl} s` : ''}`,
    ...claim.notes.map(note => `${name}: ${note}`),
  ]
}

/** `takeOf` returns the addresses that `--take` gives up. @throws UserError */
export function takeOf(name: string, claim: Claim | undefined): string[] {
  if (claim === undefined)
    throw new UserError(`--take ${name}: no route has this host`, 'deploy its app first, or add --name')
  if (claim.kind === 'followed') return claim.foreign.map(({ value }) => value)
  if (claim.kind === 'foreign' && claim.takeable !== undefined) return claim.takeable
  throw new UserError(`--take ${name}: ${claim.notes[0]}`)
}

/** `takeLine` is the plan of a `--take`. */
export function takeLine(name: string, taken: readonly string[], claim: Claim): string {
  const harm = claim.kind === 'foreign' && claim.harm !== undefined ? `. BUT ${claim.harm}` : ''
  return `${name} is to follow the machines${taken.length > 0 ? `, and LOSES ${taken.join(', ')}` : ''}${harm}`
}

/** `withTaken` makes names the cluster's. The holder of the lease then adds its addresses, and removes these. */
export function withTaken(state: State, take: Readonly<Record<string, string[]>>): State {
  const names = { ...state.names }
  for (const [name, given] of Object.entries(take)) {
    const old = names[name]?.kind === 'followed' ? names[name] : undefined
    const taken = [...new Set([...(old?.taken ?? []), ...given])]
    names[name] = { kind: 'followed', addresses: [], ...old, notes: [], taken, isChanging: true }
  }
  return { ...state, names }
}
