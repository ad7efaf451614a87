import { describeFailure } from '#lib/errors.ts'
import { isAddress, isSecret, isUnicast, parseSettings, SETTINGS_FILE } from '../../mesh/client.ts'
import type { FileStep, Origin } from '../plan/plan.ts'
import type { Substitutes } from '../plan/report.ts'
import type { Value } from './document.ts'
import type { Findings } from './findings.ts'
import { nearest } from './nearest.ts'
import { plainFile } from './plain-file.ts'
import { isNothing } from './scalar.ts'
import { MESH } from './sections.ts'
import type { View } from './view.ts'

/** What is known of the machine's addresses. */
export interface Addresses {
  substitutes: Substitutes
  /** Whether a line has a variable that only the machine can fill in, so that its value cannot be checked here. */
  isUnfilled: (line: number) => boolean
}

type Fields = Record<string, unknown>

const MAKE = 'make one with "meshctl secret make" or "openssl rand -hex 32"'
const NUMBERS = ['ports', 'plain', 'mtu']
/** Stands in for the secret while another key is checked. */
const ANY_SECRET = '0'.repeat(64)

/**
 * `compileMesh` turns `coreos.mesh` into mesh.json. Whatever would leave the machine without that file is an error, and
 * no warning: the rest of the configuration would start an open cluster.
 */
export function compileMesh(config: View, addresses: Addresses, findings: Findings): FileStep[] {
  const coreos = config.map('coreos')
  checkPlace(config, findings)
  if (!coreos.mentions('mesh')) return []
  const section = coreos.map('mesh')
  const secret = secretOf(section, coreos.at('mesh'), findings)
  const fields: Fields = { addresses: defaultAddresses(addresses.substitutes) }
  const checked: Fields = {}
  for (const key of Object.keys(MESH).filter(key => key !== 'secret' && section.has(key))) {
    const value = section.value(key)!
    const field = fieldOf(key, value)
    if (field === undefined) continue
    fields[key] = field
    const items = itemsOf(value)
    if (items.some(({ origin }) => addresses.isUnfilled(origin.line))) continue
    const refusal = refusalOf({ [key]: field })
    if (refusal === undefined) checked[key] = field
    else findings.error(items[Number(/\[(\d+)\]/.exec(refusal)?.[1])]?.origin ?? section.at(key), refusal)
  }
  const conflict = refusalOf(checked)
  if (conflict !== undefined) findings.error(section.at('plain'), conflict)
  if (secret === undefined) return []
  const text = `${JSON.stringify({ secret, ...fields }, undefined, 2)}\n`
  return [{ ...plainFile(SETTINGS_FILE, text, coreos.at('mesh')), mode: 0o600 }]
}

/** Elsewhere a misplaced or misspelt key is only a warning. */
function checkPlace(config: View, findings: Findings): void {
  const coreos = config.value('coreos')
  const misspelt = (coreos?.kind === 'map' ? coreos.entries : []).filter(
    ({ key }) => key !== 'mesh' && nearest(key.toLowerCase(), ['mesh']) !== undefined,
  )
  const places = [
    [config, 'mesh'] as const,
    ...misspelt.map(({ key }) => [config.map('coreos'), key] as const),
  ]
  for (const [parent, key] of places)
    if (parent.map(key).mentions('secret'))
      findings.error(parent.at(key), 'the cluster would be open: the secret belongs in coreos.mesh')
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

/** A value of the wrong kind becomes one that meshd refuses too. A list of unknown addresses counts as not set. */
function fieldOf(key: string, value: Value): unknown {
  const plain = (item: Value) => {
    if (item.kind !== 'text') return {}
    const text = item.text.trim()
    return NUMBERS.includes(key) && /^\d+$/.test(text) ? Number(text) : text
  }
  if (MESH[key]!.kind !== 'list') return plain(value)
  const items = itemsOf(value).map(plain)
  if (items.length === 0) return undefined
  // Where $private_ipv4 and $public_ipv4 are the same.
  return key === 'addresses' ? [...new Set(items)] : items
}

function itemsOf(value: Value): Value[] {
  return value.kind === 'list' ? value.items.filter(item => !isNothing(item)) : [value]
}

/** Says why meshd would refuse these keys. */
function refusalOf(fields: Fields): string | undefined {
  try {
    parseSettings(JSON.stringify({ secret: ANY_SECRET, ...fields }), 'mesh')
    return undefined
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    return line
  }
}
