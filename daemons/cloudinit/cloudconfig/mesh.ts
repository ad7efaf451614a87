import { isAddress, isSecret, isUnicast, SETTINGS_FILE, type Settings } from '../../mesh/client.ts'
import { readMesh } from '../plan/mesh.ts'
import type { FileStep, Origin } from '../plan/plan.ts'
import type { Substitutes } from '../plan/report.ts'
import type { Value } from './document.ts'
import type { Findings } from './findings.ts'
import { checkNeighbours } from './mesh-neighbours.ts'
import { nearest } from './nearest.ts'
import { plainFile } from './plain-file.ts'
import { isNothing } from './scalar.ts'
import { MESH } from './sections.ts'
import { View } from './view.ts'

/** The machine's known addresses. */
export interface Addresses {
  substitutes: Substitutes
  /** Whether a line has a variable that only the machine can fill in, so that its value cannot be checked here. */
  isUnfilled: (line: number) => boolean
}

type Fields = Record<string, unknown>

const MAKE = 'make one with "meshctl secret make" or "openssl rand -hex 32"'
const NUMBERS = ['ports', 'plain', 'mtu']
/** Stands in for the secret while the other keys are checked. */
const ANY_SECRET = '0'.repeat(64)

/**
 * `compileMesh` turns `coreos.mesh` into mesh.json. Whatever would leave the machine without that file is an error, and
 * no warning: the rest of the configuration would start an open cluster.
 */
export function compileMesh(document: Value, addresses: Addresses, findings: Findings): FileStep[] {
  const coreos = new View(document).map('coreos')
  if (!coreos.mentions('mesh')) {
    for (const origin of straySections(document))
      findings.error(origin, 'the cluster would be open: the secret belongs in coreos.mesh')
    return []
  }
  const section = coreos.map('mesh')
  const secret = secretOf(section, coreos.at('mesh'), findings)
  const fields: Fields = { addresses: defaultAddresses(addresses.substitutes) }
  const valid: Fields = {}
  for (const key of Object.keys(MESH).filter(key => key !== 'secret')) {
    const items = itemsOf(key, section.value(key))
    if (items.length > 0) fields[key] = fieldOf(key, items)
    const filled = items.filter(({ origin }) => !addresses.isUnfilled(origin.line))
    if (filled.length === 0) continue
    const field = fieldOf(key, filled)
    const read = settingsOf({ [key]: field })
    if (typeof read !== 'string') valid[key] = field
    else findings.error(filled[Number(/\[(\d+)\]/.exec(read)?.[1])]?.origin ?? section.at(key), read)
  }
  const settings = settingsOf(valid)
  if (typeof settings !== 'string') checkNeighbours(coreos, settings, findings)
  else findings.error(section.at('plain'), settings)
  if (secret === undefined) return []
  const text = `${JSON.stringify({ secret, ...fields }, undefined, 2)}\n`
  return [{ ...plainFile(SETTINGS_FILE, text, coreos.at('mesh')), mode: 0o600 }]
}

/** `straySections` finds the sections `mesh` with a secret, however they are indented or misspelt. */
export function straySections(value: Value): Origin[] {
  if (value.kind === 'text') return []
  if (value.kind === 'list') return value.items.flatMap(straySections)
  return value.entries.flatMap(({ key, origin, value }) =>
    new View(value).mentions('secret') && nearest(key, ['mesh']) !== undefined
      ? [origin]
      : straySections(value),
  )
}

function secretOf(section: View, origin: Origin, findings: Findings): string | undefined {
  const secret = section.line('secret')
  if (isSecret(secret)) return secret
  if (!section.has('secret')) findings.error(origin, `mesh: the key "secret" is missing or empty; ${MAKE}`)
  else if (secret === '<secret>')
    findings.error(section.at('secret'), `mesh: replace <secret> with the secret of your cluster; ${MAKE}`)
  else findings.error(section.at('secret'), `mesh: invalid secret: must be 64 hex digits; ${MAKE}`)
  return undefined
}

function defaultAddresses({ private_ipv4, public_ipv4 }: Substitutes): string[] | undefined {
  const known = [...new Set([private_ipv4, public_ipv4])].filter(isAddress).filter(isUnicast)
  return known.length === 0 ? undefined : known
}

/** Returns the items of a list, or the one value of another key. An unknown address leaves an empty item. */
function itemsOf(key: string, value: Value | undefined): Value[] {
  if (value === undefined) return []
  return MESH[key]!.kind === 'list' && value.kind === 'list'
    ? value.items.filter(item => !isNothing(item))
    : [value]
}

function fieldOf(key: string, items: readonly Value[]): unknown {
  const values = items.map(item => {
    // meshd refuses this as it would the list or map itself.
    if (item.kind !== 'text') return {}
    const text = item.text.trim()
    return NUMBERS.includes(key) && /^\d+$/.test(text) ? Number(text) : text
  })
  if (MESH[key]!.kind !== 'list') return values[0]
  // $private_ipv4 and $public_ipv4 may be the same.
  return key === 'addresses' ? [...new Set(values)] : values
}

function settingsOf(fields: Fields): Settings | string {
  return readMesh(JSON.stringify({ secret: ANY_SECRET, ...fields }), 'mesh')
}
