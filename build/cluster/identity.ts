import { jsonOf } from './script.ts'

/** `Identity` says which machine of which cluster a system is, format 1. A disk that has it is never erased. */
export interface Identity {
  format: 1
  id: string
  name: string
  /** The files in /etc/systemd/network that came from the folder, by name. */
  network: Record<string, string>
}

export const IDENTITY_FILE = '/etc/orlop/cluster.json'
export const NETWORK_FOLDER = '/etc/systemd/network'
export const NETWORK_FILE = /^\w[\w.-]{0,99}\.(network|netdev|link)$/

/** `encodeIdentity` returns the content of `IDENTITY_FILE`, on one line. */
export function encodeIdentity(id: string, name: string, network: Identity['network']): string {
  return `${JSON.stringify({ format: 1, id, name, network } satisfies Identity)}\n`
}

/** `decodeIdentity` reads that file. It returns undefined for anything else. */
export function decodeIdentity(text: string | undefined): Identity | undefined {
  const { id, name, network } = jsonOf<Identity>(text) ?? {}
  if (!/^[\w-]{1,63} [\w-]{1,63}$/.test(`${id ?? ''} ${name ?? ''}`)) return undefined
  const files = Object.entries(network ?? {}).filter(([file]) => NETWORK_FILE.test(file))
  return { format: 1, id: `${id}`, name: `${name}`, network: Object.fromEntries(files) }
}
