import { posix } from 'node:path'
import { escapePath, plainPath } from '../plan/places.ts'

/** The parts of the system that had read their files before a configuration changed them. */
export interface Concerns {
  hostname: boolean
  /** systemd itself: units, generators, its own settings, the locale, fstab. */
  manager: boolean
  fstab: boolean
  modprobe: string[]
  modules: string[]
  sysctl: boolean
  sysusers: boolean
  tmpfiles: string[]
  udev: 'all' | 'net' | undefined
  network: boolean
  /** Services that read their settings only when they start. */
  services: string[]
  /** Units that were enabled by a link of the configuration's own. */
  wanted: string[]
}

/** The files of services, below /etc or /run. A service's drop-ins count too. */
const SERVICES: Readonly<Record<string, RegExp>> = {
  'systemd-journald.service': /^systemd\/journald\.conf(\.d\/|$)/,
  'systemd-udevd.service': /^udev\/udev\.conf(\.d\/|$)/,
  'systemd-timesyncd.service': /^systemd\/timesyncd\.conf(\.d\/|$)/,
  'systemd-resolved.service': /^systemd\/resolved\.conf(\.d\/|$)/,
  'systemd-networkd.service': /^systemd\/networkd\.conf(\.d\/|$)/,
  'systemd-logind.service': /^systemd\/logind\.conf(\.d\/|$)/,
  'ssh.service': /^ssh\/(sshd_config(\.d\/|$)|ssh_host_)/,
  'containerd.service': /^containerd\/config\.toml$/,
  'docker.service': /^docker\/daemon\.json$/,
}
const MANAGER =
  /^(systemd\/(system(\.conf(\.d)?)?|system(-environment)?-generators)(\/|$)|(locale\.conf|fstab|crypttab)$)/
const WANTED =
  /^systemd\/system\/(sysinit|basic|multi-user|default|sockets|timers|paths|local-fs|remote-fs|swap)\.target\.(?:wants|requires)\/([^/]+)$/
const NETWORK_TYPES = /^(nfs|cifs|smb|ceph|glusterfs|fuse\.)/

/** `concernsOf` sorts changed paths by who reads them. */
export function concernsOf(paths: readonly string[]): Concerns {
  const files = [...new Set(paths.map(path => posix.normalize(path)))].filter(path =>
    /^\/(etc|run)\//.test(path),
  )
  const matching = (pattern: RegExp) => files.filter(path => pattern.test(path.slice('/etc/'.length)))
  const has = (pattern: RegExp) => matching(pattern).length > 0
  const hasDropIn = (unit: string) => files.some(path => path.includes(`/systemd/system/${unit}.d/`))
  const isLink = has(/^systemd\/network\/[^/]+\.link(\.d\/|$)/)
  return {
    hostname: files.includes('/etc/hostname'),
    manager: has(MANAGER),
    fstab: files.includes('/etc/fstab'),
    modprobe: matching(/^modprobe\.d\/[^/]+\.conf$/),
    modules: matching(/^modules-load\.d\/[^/]+\.conf$/),
    sysctl: has(/^sysctl\.d\/[^/]+\.conf$/),
    sysusers: has(/^sysusers\.d\/[^/]+\.conf$/),
    tmpfiles: matching(/^tmpfiles\.d\/[^/]+\.conf$/).map(path => posix.basename(path)),
    udev: has(/^udev\/rules\.d\/[^/]+\.rules$/) ? 'all' : isLink ? 'net' : undefined,
    network: has(/^systemd\/network\/[^/]+\.(network|netdev)(\.d\/|$)/),
    services: Object.keys(SERVICES).filter(unit => has(SERVICES[unit]!) || hasDropIn(unit)),
    wanted: matching(WANTED).map(path => posix.basename(path)),
  }
}

/** `fstabUnits` returns the units that a boot starts for the lines of fstab(5). */
export function fstabUnits(text: string): { local: string[]; remote: string[] } {
  const units = { local: [] as string[], remote: [] as string[] }
  for (const line of text.split('\n')) {
    const [what = '#', where = '', type = '', list = ''] = line.trim().split(/\s+/)
    const options = list.split(',')
    const isAutomount = options.includes('x-systemd.automount')
    if (what.startsWith('#') || (options.includes('noauto') && !isAutomount)) continue
    const isRemote = options.includes('_netdev') || NETWORK_TYPES.test(type)
    const path = (type === 'swap' ? deviceOf(what) : where).replaceAll('\\040', ' ')
    const suffix = type === 'swap' ? 'swap' : isAutomount ? 'automount' : 'mount'
    if (path.startsWith('/'))
      units[isRemote ? 'remote' : 'local'].push(`${escapePath(plainPath(path))}.${suffix}`)
  }
  return units
}

/** `modulesIn` returns the modules for which a file of modprobe.d(5) has options, or which it keeps from loading. */
export function modulesIn(text: string): { name: string; isWanted: boolean }[] {
  return text.split('\n').flatMap(line => {
    const [, word, name] = /^\s*(options|blacklist|install)\s+(\w[\w-]*)/.exec(line) ?? []
    return name === undefined ? [] : [{ name: name.replaceAll('-', '_'), isWanted: word === 'options' }]
  })
}

function deviceOf(what: string): string {
  return what.replace(
    /^(LABEL|UUID|PARTLABEL|PARTUUID)=/,
    (_, tag: string) => `/dev/disk/by-${tag.toLowerCase()}/`,
  )
}
