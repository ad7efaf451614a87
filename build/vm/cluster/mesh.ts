// The host's view of `coreos.mesh` in user-data, and the place in it for the secret.

import { isAlias, isMap, isNode, isScalar, isSeq, type Pair } from 'yaml'
import { parseYaml } from '#lib/text/yaml.ts'
import { contains, networkOf } from '../../../daemons/mesh/core/address.ts'
import { DEFAULTS } from '../../../daemons/mesh/core/settings.ts'

const PLACEHOLDER = '<secret>'
/** Ignition, Butane and scripts have no `coreos.mesh`, and write this file instead. */
const SETTINGS_FILE = '/etc/orlop/mesh.json'
/** The placeholder in that file's text. Within Ignition's JSON its quotes are escaped. */
const IN_SETTINGS = /(?<="secret\\?"\s{0,8}:\s{0,8}\\?")<secret>/g

/** `needsSecret` tells whether user-data has `<secret>` as the secret of its mesh. */
export function needsSecret(userData: string): boolean {
  return fillSecret(userData, '') !== userData
}

/** `fillSecret` replaces the placeholder. A `<secret>` in a comment, or in another program's file, stays. */
export function fillSecret(userData: string, secret: string): string {
  if (!userData.includes(PLACEHOLDER)) return userData
  const value = new Section(userData).value('secret')
  if (isScalar(value) && String(value.value).trim() === PLACEHOLDER) {
    const [start] = value.range!
    return userData.slice(0, start) + userData.slice(start).replace(PLACEHOLDER, () => secret)
  }
  return userData.includes(SETTINGS_FILE) ? userData.replace(IN_SETTINGS, () => secret) : userData
}

/** `hasMesh` tells whether user-data turns the mesh on. */
export function hasMesh(userData: string): boolean {
  return userData.includes(SETTINGS_FILE) || new Section(userData).pair !== undefined
}

/** `guardsLater` tells whether the machines of this user-data still speak to those without a secret. */
export function guardsLater(userData: string): boolean {
  return new Section(userData).words('guard').includes('later') || /"guard\\?"\s*:\s*\\?"later/.test(userData)
}

/** `withoutMesh` cuts the section out of a cloud-config in block style, such as the sample. */
export function withoutMesh(userData: string): string {
  const { key, value } = new Section(userData).pair ?? {}
  if (!isNode(key) || !isNode(value)) return userData
  return userData.slice(0, userData.lastIndexOf('\n', key.range![0]) + 1) + userData.slice(value.range![1])
}

/** `refusedPorts` returns those of `ports` that a cloud-config guards against an address outside the cluster. */
export function refusedPorts(userData: string, ports: readonly number[], address: string): number[] {
  const section = new Section(userData)
  const allowed = section.words('allow').flatMap(word => networkOf(word) ?? [])
  if (section.pair === undefined || allowed.some(network => contains(network, address))) return []
  const guarded = [...DEFAULTS.ports, ...section.words('ports').map(Number)]
  return ports.filter(port => guarded.includes(port))
}

/** Text that is not YAML has no section. Its mistakes are for the machine's own reader to report. */
class Section {
  readonly pair: Pair | undefined
  readonly #yaml

  constructor(userData: string) {
    this.#yaml = parseYaml(userData)
    this.pair = this.#pairIn(this.#pairIn(this.#yaml.contents, 'coreos')?.value, 'mesh')
  }

  value(key: string): unknown {
    return this.#follow(this.#pairIn(this.pair?.value, key)?.value)
  }

  /** The items of a list, or of a text with commas or spaces between them. */
  words(key: string): string[] {
    const value = this.value(key)
    const items = isSeq(value) ? value.items.map(item => this.#follow(item)) : [value]
    return items.flatMap(item => (isScalar(item) ? String(item.value).split(/[\s,]+/) : []))
  }

  #pairIn(node: unknown, name: string): Pair | undefined {
    const map = this.#follow(node)
    return isMap(map) ? map.items.findLast(({ key }) => isScalar(key) && key.value === name) : undefined
  }

  #follow(node: unknown): unknown {
    return isAlias(node) ? this.#yaml.targets.get(node) : node
  }
}
