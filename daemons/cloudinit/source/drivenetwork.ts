import type { Substitutes } from '../plan/report.ts'
import { addressFamily, isInNetwork } from './address.ts'
import { type Card, cardsOf } from './cards.ts'
import type { NetworkFile } from './networkd.ts'
import { parseUnitSections } from './sections.ts'

/** `DriveNetwork` is what a machine remembers of its drive, in `network.json` of the workspace. */
export interface DriveNetwork {
  version: 1
  /** Hardware addresses of the machine's cards. A copy of its disk has other cards, and must not take the files. */
  cards: string[]
  files: NetworkFile[]
  /** The latest addresses that were taken for `$private_ipv4` and its like. Any other in /etc/environment is the user's. */
  addresses: string[]
}

const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10', 'fc00::/7']
const LINK_LOCAL = ['169.254.0.0/16', 'fe80::/10']

/** Reads the file. A damaged one counts as none. */
export function parseDriveNetwork(text: string | undefined): DriveNetwork | undefined {
  const isText = (value: unknown) => typeof value === 'string'
  try {
    const { version, cards, files, addresses } = JSON.parse(text ?? '') as DriveNetwork
    const isValid =
      version === 1 &&
      [...cards, ...addresses].every(isText) &&
      files.every(({ name, content, dropIn = '' }) => [name, content, dropIn].every(isText))
    return isValid ? { version, cards: [...cards], files, addresses: [...addresses] } : undefined
  } catch {
    return undefined
  }
}

/** The static addresses that files give to existing cards and to their own bonds and VLANs, without bits. */
export function staticAddresses(files: readonly NetworkFile[], cards: readonly Card[]): string[] {
  const names = new Set(files.map(({ name }) => name))
  return files
    .filter(
      ({ name, content }) =>
        names.has(name.replace(/\.network$/, '.netdev')) || (cardsOf(content, cards)?.length ?? 0) > 0,
    )
    .flatMap(({ content }) => parseUnitSections(content).words('Network', 'Address'))
    .map(address => address.split('/')[0]!)
}

/** `$private_…` is the first private address and `$public_…` the first public one. Each stands in for the other. */
export function substitutesOf(addresses: readonly string[]): Substitutes {
  const isIn = (networks: readonly string[], address: string) =>
    networks.some(one => isInNetwork(address, one))
  const substitutes: Substitutes = {}
  for (const family of [4, 6] as const) {
    const own = addresses.filter(address => addressFamily(address) === family && !isIn(LINK_LOCAL, address))
    const [first] = own
    if (first === undefined) continue
    substitutes[`private_ipv${family}`] = own.find(address => isIn(PRIVATE, address)) ?? first
    substitutes[`public_ipv${family}`] = own.find(address => !isIn(PRIVATE, address)) ?? first
  }
  return substitutes
}
