import { DEFAULT_ARCH } from '#lib/architecture.ts'

/** The files that Vagrant reads beside a disk: the description of a box, and the catalogue of several. Pure. */

export type Provider = 'virtualbox' | 'libvirt'

export interface Box {
  provider: Provider
  /** An absolute URL, because Vagrant resolves a relative one against the working directory. */
  url: string
  sha256: string
}

const ARCHITECTURE = DEFAULT_ARCH
const GIB = 1024 ** 3
/** VirtualBox's vendor prefix, the first half of a MAC address. */
const VIRTUALBOX_MAC = '080027'

/** `metadata.json` of a box. @param capacity bytes of its disk */
export function encodeMetadata(provider: Provider, capacity: number): string {
  const common = { provider, architecture: ARCHITECTURE }
  const disk = { format: 'qcow2', virtual_size: Math.ceil(capacity / GIB) }
  return `${JSON.stringify(provider === 'libvirt' ? { ...common, ...disk } : common)}\n`
}

/** The catalogue, which brings versions and checksums to `vagrant box add`. */
export function encodeCatalogue(version: string, boxes: readonly Box[]): string {
  const providers = boxes.map(({ provider, url, sha256 }) => ({
    name: provider,
    architecture: ARCHITECTURE,
    default_architecture: true,
    url,
    checksum_type: 'sha256',
    checksum: sha256,
  }))
  const description = 'A minimal operating system for running containers on a cluster of machines'
  return `${JSON.stringify({ name: 'orlop', description, versions: [{ version, providers }] }, null, 2)}\n`
}

/** The MAC address of each machine's first card, derived from the image. Each is on its own NAT network. */
export function baseMac(sha256: string): string {
  return `${VIRTUALBOX_MAC}${sha256.slice(0, 6)}`.toUpperCase()
}
