// The reports of a rented server to the look of `orlop cluster`.

export const GB = 1e9

/** `keyOf` returns a valid public key for a word. */
export function keyOf(word: string): string {
  const field = (bytes: Buffer) => Buffer.concat([Buffer.of(0, 0, 0, bytes.length), bytes])
  return `ssh-ed25519 ${Buffer.concat([field(Buffer.from('ssh-ed25519')), field(Buffer.alloc(32, word))]).toString('base64')}`
}

/** `disk` returns a disk as lsblk prints it. Its partitions have the numbers `NAME:1` and so on. */
export function disk(name: string, more = {}, ...partitions: object[]): object {
  const children = partitions.map((one, at) => ({
    kname: `${name}${at + 1}`,
    type: 'part',
    'maj:min': `${name}:${at + 1}`,
    ...one,
  }))
  return {
    kname: name,
    type: 'disk',
    size: 80 * GB,
    'log-sec': 512,
    serial: `S-${name}`,
    ptuuid: `table-${name}`,
    children,
    ...more,
  }
}

/** `debian` returns the sections of a plain server: its root on sda, and data on sdb. Each of `more` replaces one. */
export function debian(address: string, more: Record<string, unknown> = {}): Record<string, unknown> {
  const gateway = address.replace(/\d+$/, '254')
  const card = { ifname: 'eth0', flags: ['UP'], mtu: 1500, link_type: 'ether', address: '02:00:00:00:00:01' }
  return {
    system: 'Debian GNU/Linux 13 (trixie)',
    systemId: 'debian',
    uname: 'rented x86_64',
    bootId: `boot-${address}`,
    uptime: '7300.1 9000.2',
    memory: 'MemTotal: 4000000 kB',
    free: '/dev/sda1 78000000 1900000 70000000 3% /',
    used: '/dev/sda1 78000000 1900000 70000000 3% /',
    usage: '/dev/sda1 78000000 1900000 70000000 3% /',
    virtual: 'yes',
    cmdline: 'BOOT_IMAGE=/boot/vmlinuz ro',
    kexec: '0',
    disks: {
      blockdevices: [disk('sda', {}, { fstype: 'ext4' }), disk('sdb', {}, { fstype: 'xfs', label: 'data' })],
    },
    mounts: '/ ext4 sda:1 /dev/sda1 1234',
    logins: `${keyOf('ann')} ann@laptop`,
    hostKey: keyOf(address),
    connection: `198.51.100.2 50000 ${address} 22`,
    'network-links': [{ ...card, addr_info: [{ local: address, prefixlen: 24, scope: 'global' }] }],
    'network-routes4': [{ dst: 'default', gateway, dev: 'eth0' }],
    'network-cards': 'eth0 virtio_net 0 wired',
    'network-resolver': 'nameserver 192.0.2.53',
    ...more,
  }
}

/** `printed` returns sections as a script of `sectionsScript` prints them. */
export function printed(sections: Record<string, unknown>): string {
  const text = (value: unknown) => (typeof value === 'string' ? value : JSON.stringify(value))
  const all = Object.entries(sections).map(([name, value]) => `\nmark ${name}\n${text(value ?? '')}`)
  return `mark\n${all.join('')}`
}
