// Short descriptions of a server's disks and network, as the sections that its look would print.

import { GB } from './reports.ts'

type Sections = Record<string, unknown>

/** `Part` is a partition, an array or a volume. Sizes are in GB. */
export interface Part {
  fs?: string
  label?: string
  type?: string
  uuid?: string
  /** Its mount point. */
  at?: string
  size?: number
  used?: number
  free?: number
  options?: string
  /** Columns of lsblk, for an array or a volume. */
  is?: { name: string; type: string }
  holds?: Part[]
}

export interface Drive extends Part {
  name: string
  size: number
  driver?: string
  /** The first sector has a boot loader. */
  hasLoader?: boolean
  /** Its place in /sys/devices. */
  path?: string
  /** Columns of lsblk that differ. */
  columns?: object
}

export const BIOS: Part = { type: '21686148-6449-6e6f-744e-656564454649' }
export const ESP: Part = { fs: 'vfat', type: 'c12a7328-f81f-11d2-ba4b-00a0c93ec93b' }

/** `image` returns a disk with the partitions of a stock cloud image. */
export function image(name: string, size: number, more: Partial<Drive> = {}): Drive {
  return { name, size, hasLoader: true, holds: [BIOS, ESP, { fs: 'ext4', at: '/', used: 2 }], ...more }
}

/** `unmounted` returns a disk as a rescue system finds it. */
export function unmounted<T extends Part>({ at: _, ...part }: T): T {
  return { ...part, ...(part.holds && { holds: part.holds.map(unmounted) }) } as T
}

/** `drives` returns the sections about disks. Without a mounted /, the system runs from memory. */
export function drives(...all: Drive[]): Sections {
  const mounted = new Map<string, Part & { id: string }>()
  const device = (part: Part, place: string): object => {
    const id = part.is?.name ?? place
    if (part.at !== undefined) mounted.set(part.at, { ...part, id })
    const { fs: fstype, label, type: parttype, uuid = fstype && `fs-${id}` } = part
    const children = part.holds?.map((one, at) => device(one, `${id}-${at + 1}`))
    const partuuid = part.is ? undefined : `part-${id}`
    return {
      kname: id,
      size: (part.size ?? 1) * GB,
      type: 'part',
      'maj:min': id,
      fstype,
      label,
      parttype,
      partuuid,
      uuid,
      children,
      ...part.is,
    }
  }
  const blockdevices = all.map(drive => ({
    ...device(drive, drive.name),
    ...{ type: 'disk', size: drive.size * GB, 'log-sec': 512, serial: `S-${drive.name}`, partuuid: null },
    ptuuid: drive.holds && !drive.fs ? `table-${drive.name}` : null,
    ...drive.columns,
  }))
  if (!mounted.has('/')) mounted.set('/', { id: 'overlay', fs: 'overlay' })
  const row = (target: string) => {
    const { id, used = 0.1, free = 20 } = mounted.get(target)!
    return `/dev/${id} 0 ${[used, free].map(size => Math.round((size * GB) / 1024)).join(' ')} 9% ${target}`
  }
  const holderOf = (path: string) => (mounted.has(path) ? path : '/')
  const lines = (texts: string[]) => texts.join('\n')
  return {
    disks: { blockdevices },
    mounts: lines(
      [...mounted].map(
        ([at, one]) =>
          `${at} ${one.fs} ${one.id} /dev/${one.id} ${one.uuid ?? `fs-${one.id}`} ${one.options ?? 'rw'}`,
      ),
    ),
    usage: lines([...mounted.keys()].map(row)),
    free: row(holderOf('/var/tmp')),
    places: lines(['/var/lib', '/root', '/tmp'].map(path => `${path} ${row(holderOf(path))}`)),
    paths: lines(
      all.map(
        ({ name, hasLoader, path = 'pci0000:00/host0' }) =>
          `${name} ${hasLoader ? 'loader' : 'none'} /sys/devices/${path}`,
      ),
    ),
    drivers: lines(all.map(({ name, driver = 'virtio_pci' }) => `${name} ${driver}`)),
  }
}

/**
 * `wires` returns the sections about the network.
 *
 * @param links the addresses of each link, such as `10.0.0.2/24`. A star after one says that DHCP gave it.
 * @param routes such as `default via 10.0.0.1 dev eth0`
 * @param more the fields of `ip` that differ for a link
 */
export function wires(
  links: Record<string, string>,
  routes: string[],
  more: Record<string, object> = {},
): Sections {
  const addressesOf = (text: string) =>
    [...text.matchAll(/(\S+)\/(\d+)(\*?)/g)].map(([, local, bits, star]) => ({
      local,
      prefixlen: Number(bits),
      dynamic: star === '*',
    }))
  const parsed = routes.map(text => {
    const [, dst, gateway, dev] = /^(\S+)(?: via (\S+))? dev (\S+)$/.exec(text)!
    return {
      dst,
      gateway,
      dev,
      ...(links[dev!]!.includes('*') && !text.includes(':') && { protocol: 'dhcp' }),
    }
  })
  return {
    'network-links': Object.entries(links).map(([ifname, text], at) => ({
      ...{ ifname, flags: ['UP'], mtu: 1500, link_type: 'ether', address: `02:00:00:00:00:0${at + 1}` },
      addr_info: addressesOf(text),
      ...more[ifname],
    })),
    'network-routes4': parsed.filter(({ gateway }) => !gateway?.includes(':')),
    'network-routes6': parsed.filter(({ gateway }) => gateway?.includes(':')),
    'network-cards': Object.keys(links)
      .map(name => `${name} any 0 wired`)
      .join('\n'),
  }
}
