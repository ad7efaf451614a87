import { UserError } from '#lib/errors.ts'
import { keyLine, keyProblem } from '../../cloudconfig/sshkey.ts'
import type { Substitutes } from '../../plan/report.ts'
import { addressFamily } from '../address.ts'
import type { NetworkFile } from '../networkd.ts'
import { shown } from '../shown.ts'
import type { Cloud, Lookup, Session } from './cloud.ts'
import { hostOf } from './spellings.ts'

/** `Instance` holds a cloud's metadata after the checks. No value can break out of the file that it is written to. */
export interface Instance {
  hostname?: string
  keys: string[]
  substitutes: Substitutes
  /** Absent if the cloud's settings are invalid: a part of them could cut the machine off. */
  files?: NetworkFile[]
}

/** `SavedCloud` holds the service's last answers, in `cloud.json` of the workspace. */
export interface SavedCloud {
  version: 1
  /** The cloud's id and the machine's UUID. A copy of the disk must not take the answers. */
  owner: string
  instance?: Instance | undefined
  /** In base64; empty if the service has none, absent if that is unknown. */
  userData?: string | undefined
  /** The user data of the disc, in base64. Azure removes the disc after the first boot. */
  discData?: string | undefined
}

const HOSTNAME = /^[A-Za-z0-9]([A-Za-z0-9.-]{0,62}[A-Za-z0-9])?$/
const HOSTNAME_LENGTH_MAX = 64
const KEYS_MAX = 1000
/** Sorts after the user's files, and before the image's file for DHCP. */
const FILE_PREFIX = '85-cloud-'

/**
 * Asks a cloud for everything but the user data. An invalid value is left out with a warning.
 *
 * @throws UserError if the answers as a whole make no sense, since they would replace the machine's keys
 */
export async function askInstance(cloud: Cloud, session: Session): Promise<Instance> {
  const hostname = hostnameOf((await cloud.hostname(session))[0], session)
  const keys = keysOf(await cloud.keys(session), session)
  const outer = await addressesOf(cloud.public, session)
  const inner = await addressesOf(cloud.private, session)
  if (hostname === undefined && outer.length + inner.length === 0)
    throw new UserError('the answers have neither a hostname nor an address')
  const instance: Instance = { keys, substitutes: {} }
  if (hostname !== undefined) instance.hostname = hostname
  for (const family of [4, 6] as const) {
    const isOfFamily = (address: string) => addressFamily(address) === family
    const address = [...outer, ...inner].find(isOfFamily)
    if (address === undefined) continue
    instance.substitutes[`public_ipv${family}`] = address
    instance.substitutes[`private_ipv${family}`] = inner.find(isOfFamily) ?? address
  }
  const { files = [], problems = [] } = (await cloud.network?.(session)) ?? {}
  if (problems.length > 0) session.warn(`the network settings are ignored: ${problems[0]}`)
  else instance.files = files.map(file => ({ ...file, name: file.name.replace(/^00-/, FILE_PREFIX) }))
  return instance
}

/** GCE's full names can be too long for Linux, and Azure's and Akamai's can have underscores. */
function hostnameOf(given: string | undefined, { warn }: Session): string | undefined {
  if (given === undefined) return undefined
  const name = (given.length > HOSTNAME_LENGTH_MAX ? given.split('.', 1)[0]! : given).replaceAll('_', '-')
  if (HOSTNAME.test(name)) return name
  warn(`invalid hostname '${shown(given)}' is ignored`)
  return undefined
}

function keysOf(texts: readonly string[], { warn }: Session): string[] {
  const all = texts.flatMap(text => text.split('\n')).map(keyLine)
  const lines = [...new Set(all)].filter(line => line !== '' && !line.startsWith('#'))
  if (lines.length > 0 && !lines.some(line => /(ssh|ecdsa)-/.test(line)))
    throw new UserError('the list of keys has no SSH public key')
  if (lines.length > KEYS_MAX) warn(`only the first ${KEYS_MAX} keys are read`)
  return lines.slice(0, KEYS_MAX).filter((line, index) => {
    const problem = /[\0-\x08\x0a-\x1f\x7f]/.test(line) ? 'contains control characters' : keyProblem(line)
    if (problem !== undefined) warn(`key ${index + 1} ${problem}; it is ignored`)
    return problem === undefined
  })
}

async function addressesOf(lookups: readonly Lookup[], session: Session): Promise<string[]> {
  const addresses: string[] = []
  for (const lookup of lookups)
    for (const text of await lookup(session)) {
      const address = hostOf(text)
      if (address === undefined) continue
      if (addressFamily(address) !== 0) addresses.push(address)
      else session.warn(`invalid address '${shown(text)}' is ignored`)
    }
  return addresses
}

/** Reads `cloud.json`. A damaged file, or that of another machine, counts as empty. */
export function parseSavedCloud(text: string | undefined, owner: string): SavedCloud {
  const empty: SavedCloud = { version: 1, owner }
  try {
    const saved = JSON.parse(text ?? '') as SavedCloud
    const { instance = { keys: [], substitutes: {} }, userData = '', discData = '' } = saved
    const { hostname = '', keys, substitutes, files = [] } = instance
    const texts = [hostname, userData, discData, ...keys.flat(0), ...Object.values(substitutes)]
    texts.push(...files.flatMap(({ name, content, dropIn = '' }) => [name, content, dropIn]))
    const isValid = saved.version === 1 && texts.every(value => typeof value === 'string')
    return isValid && saved.owner === owner ? saved : empty
  } catch {
    return empty
  }
}
