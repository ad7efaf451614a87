import { mkdir } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { describeFailure } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { sniff } from '../../cloudconfig/format.ts'
import { savedSubstitutes, substitute } from '../../cloudconfig/substitute.ts'
import { NO_METADATA } from '../../metadata/metadata.ts'
import type { Substitutes } from '../../plan/report.ts'
import type { Card } from '../cards.ts'
import { type DriveNetwork, parseDriveNetwork, staticAddresses, substitutesOf } from '../drivenetwork.ts'
import { type Found, isDrive } from '../source.ts'
import { readCards, waitWhile } from './devices.ts'
import { readHint } from './files.ts'
import type { Search } from './sources.ts'

export interface DriveOptions {
  workspace: string
  /** Whether the network is up. */
  network: boolean
  /** `/`, or a folder that replaces it in tests. */
  root?: string
  /** The addresses that a card has now; by default the kernel is asked. */
  addressesOf?: (card: Card) => string[]
}

const FILE = 'network.json'
/** The longest wait for an address by DHCP, after systemd's own wait for the network. */
const LEASE_MS = 60_000
/** The further wait for another address, once there is one. Most networks never give an IPv6 address. */
const OTHER_MS = 5000
const NETWORK_FILE = /[\w-]\.network(?![\w.-])/
const ADDRESSES_MAX = 16

/**
 * A drive tells a machine its network and nothing about its addresses. `withDriveNetwork` completes a search on such a
 * machine (docs/sources.md, "The network of a drive"): it keeps the network for boots without the drive, finds
 * `$private_ipv4` and its like, and holds back user data that needs an address from DHCP until there is a network.
 */
export async function withDriveNetwork(search: Search, options: DriveOptions): Promise<Search> {
  const { root = '/', workspace, network } = options
  const { main } = search
  if (search.waitsFor !== undefined || (main !== undefined && !isDrive(main.source))) return search
  const path = join(root, workspace, FILE)
  const text = await readHint(path)
  const kept = parseDriveNetwork(text)
  if (search.drive === undefined && kept === undefined) return search
  const result = { ...search, trail: [...(search.trail ?? [])], warnings: [...(search.warnings ?? [])] }
  const cards = await readCards(root, { warn: line => result.warnings.push(line) })
  const found = { ...(main ?? emptyFound(path)) }
  if (search.drive !== 'read' && found.networkFiles.length === 0 && kept !== undefined) {
    const isOwn = kept.cards.some(mac => cards.some(card => card.mac === mac))
    if (!isOwn && search.drive === undefined) return result
    found.networkFiles = isOwn ? kept.files : []
    if (found.networkFiles.length > 0)
      result.trail.push(
        `network: using the saved settings of the drive; to discard them, remove ${join(workspace, FILE)}`,
      )
  }
  // The user's own values stay, as they did before drives gave any.
  const saved = savedSubstitutes((await readHint(join(root, '/etc/environment'))) ?? '').values
  const own = Object.entries(saved).filter(([, address]) => !kept?.addresses.includes(address))
  const given: Substitutes = { ...Object.fromEntries(own), ...search.machine?.substitutes }
  let derived = substitutesOf(staticAddresses(found.networkFiles, cards))
  const lacks = (one: Found | undefined) => lacksAddress(one, { ...derived, ...given })
  if (network && [search.oem, found].some(lacks)) {
    const fixed = derived
    const isMissing = () => {
      derived = { ...substitutesOf(cards.flatMap(options.addressesOf ?? addressesOf)), ...fixed }
      return [search.oem, found].some(lacks)
    }
    await waitWhile(LEASE_MS, async () => isMissing() && derived.private_ipv4 === undefined)
    await waitWhile(OTHER_MS, async () => isMissing())
  }
  const taken = Object.entries(derived).filter(([name]) => !Object.hasOwn(given, name))
  found.metadata = { ...found.metadata, substitutes: Object.fromEntries(taken) }
  result.main = found
  for (const key of ['oem', 'main'] as const) {
    const one = result[key]
    if (network || one === undefined || !lacks(one)) continue
    result[key] = { ...one, userData: undefined }
    result.waitsFor = `${one.source}: its user data names an address that is not static`
    result.trail.push(`${result.waitsFor}, and is applied when the network is up`)
  }
  const addresses = [...new Set([...taken.map(([, address]) => address), ...(kept?.addresses ?? [])])]
  const state: DriveNetwork = {
    version: 1,
    cards: cards.map(({ mac }) => mac),
    files: found.networkFiles,
    addresses: addresses.slice(0, ADDRESSES_MAX),
  }
  result.warnings.push(...(await save(path, `${JSON.stringify(state)}\n`, text)))
  return result
}

function emptyFound(place: string): Found {
  return { source: 'NoCloud', place, userData: undefined, metadata: NO_METADATA, networkFiles: [] }
}

/** Tells whether user data must wait for an address. With network files of its own it cannot: they make the network. */
export function lacksAddress(found: Found | undefined, known: Substitutes): boolean {
  if (found?.userData === undefined) return false
  const { text } = sniff(found.userData)
  return substitute(text, known).missing.length > 0 && !NETWORK_FILE.test(text)
}

function addressesOf({ name }: Card): string[] {
  return (networkInterfaces()[name] ?? []).map(({ address }) => address)
}

/** Returns a warning if the file cannot be written: a full disk must not cost the machine its network. */
async function save(path: string, text: string, before: string | undefined): Promise<string[]> {
  if (text === before) return []
  try {
    await mkdir(join(path, '..'), { recursive: true })
    await replaceFile(path, text, { mode: 0o644 })
    return []
  } catch (error) {
    const reason = describeFailure(error)
    if (reason === undefined) throw error
    return [`the drive's network is not kept for a boot without it: ${reason}`]
  }
}
