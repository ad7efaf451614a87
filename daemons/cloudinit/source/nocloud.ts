import { UserError } from '#lib/errors.ts'
import { readDocument, type Value } from '../cloudconfig/document.ts'
import { isNothing } from '../cloudconfig/scalar.ts'
import { keyLine, keyProblem } from '../cloudconfig/sshkey.ts'
import { View } from '../cloudconfig/view.ts'
import type { Warn } from '../metadata/json.ts'

export const NOCLOUD = {
  userData: 'user-data',
  metadata: 'meta-data',
  network: 'network-config',
  vendorData: 'vendor-data',
} as const

/** `NoCloudMetadata` holds the contents of `meta-data`. */
export interface NoCloudMetadata {
  hostname?: string
  keys: string[]
  /** `network-interfaces`, the older way to configure cards: the text of /etc/network/interfaces. */
  interfaces?: string
}

const KEYS_MAX = 1000

/**
 * Reads `meta-data`, which is YAML or JSON. Its `instance-id` is not used: the drive is applied at every boot, and
 * Proxmox changes the id with each change of a setting.
 *
 * @throws UserError if it is not YAML, or not a map
 */
export function parseNoCloudMetadata(text: string, warn: Warn = () => undefined): NoCloudMetadata {
  const { value, findings } = readDocument(text)
  const error = findings.find(({ severity }) => severity === 'error')
  if (error !== undefined) throw new UserError(`${NOCLOUD.metadata}: line ${error.line}: ${error.message}`)
  if (value === undefined || isNothing(value)) return { keys: [] }
  if (value.kind !== 'map')
    throw new UserError(`${NOCLOUD.metadata}: line ${value.origin.line}: must be lines of KEY: VALUE`)
  const top = new View(value)
  const hostname = top.line('local_hostname') ?? top.line('hostname')
  const interfaces = top.text('network_interfaces')
  const keys = new Set(keysOf(top.value('public_keys'), warn))
  if (keys.size > KEYS_MAX) throw new UserError(`${NOCLOUD.metadata}: more than ${KEYS_MAX} public-keys`)
  const metadata: NoCloudMetadata = { keys: [...keys] }
  if (hostname !== undefined) metadata.hostname = hostname
  if (interfaces !== undefined) metadata.interfaces = interfaces
  return metadata
}

/** Keys come as lines of a text, as a list, by name, or as EC2 has them: `0: {openssh-key: KEY}`. */
function keysOf(value: Value | undefined, warn: Warn): string[] {
  if (value === undefined || isNothing(value)) return []
  if (value.kind === 'list') return value.items.flatMap(item => keysOf(item, warn))
  if (value.kind === 'map') return value.entries.flatMap(entry => keysOf(entry.value, warn))
  const lines = value.text.split('\n').map(keyLine)
  return lines.filter(line => {
    if (line === '' || line.startsWith('#')) return false
    const problem = keyProblem(line)
    if (problem !== undefined)
      warn(`${NOCLOUD.metadata}: line ${value.origin.line}: a key ${problem}; it is ignored`)
    return problem === undefined
  })
}
