// The probe of a server: one script that changes nothing. All that it reports is a stranger's text.

import { printable } from '#lib/printable.ts'
import { DISK_COMMANDS, type Disk, type Mount, readDisks, readMounts, readUsage } from './block-devices.ts'
import { DRIVER_COMMAND, type Driver, readDrivers } from './drivers.ts'
import { decodeIdentity, IDENTITY_FILE, type Identity } from './identity.ts'
import { findLogins, type Login } from './logins.ts'
import {
  NETWORK_COMMANDS,
  type Network,
  type OwnAddress,
  readNetwork,
  readOwnAddresses,
} from './network/read.ts'
import { jsonOf, linesOf, orWhy, readSections, type Script, sectionsScript, whyFailed } from './script.ts'
import { HOST_KEY, INSTALL_UNIT, JOB_FOLDER, WORK_PLACE, WORK_PLACES } from './scripts/places.ts'
import { reportedVersion } from './versions.ts'

export interface Facts {
  /** Such as `Debian GNU/Linux 13 (trixie)`. */
  system: string
  /** `ID` of os-release. */
  systemId: string
  hostname: string
  processor: string
  bootId: string
  machineId: string
  uptimeS: number
  memoryBytes: number
  /** The memory that is free. Absent if the kernel does not say. */
  availableBytes?: number
  /** The memory that the old system holds back for a crash kernel. Orlop has it too. */
  crashBytes?: number
  /** The room in `WORK_PLACE`, and what the root file system holds. */
  freeBytes: number
  usedBytes: number
  /** Those of `WORK_PLACES` that it has. */
  places?: Place[]
  /** The file system of /. */
  rootType?: string
  kind: 'metal' | 'virtual' | 'container' | 'xen-pv'
  isUefi: boolean
  /** Its firmware is U-Boot, which boards often keep on the disk itself. */
  isUboot?: boolean
  /** GRUB or its like has started the kernel, and not the host. */
  hasBootLoader?: boolean
  kexec: 'allowed' | 'signed-only' | 'off'
  /** Before version 246, systemd restarts into the old system if the program kexec is missing. */
  needsKexecTools?: boolean
  /** The programs among `TAKEOVER_TOOLS` and `BUILD_TOOLS` that it does not have. */
  lacks?: string[]
  /** For each section that could not be read, a sentence that says why. The facts that come from it are void. */
  unread?: Partial<Record<keyof typeof NEEDED | 'listening', string>>
  /** It shuts down, or the installer of an earlier command still runs. */
  isBusy: boolean
  disks: Disk[]
  drivers: Map<string, Driver>
  network: Network
  addresses?: OwnAddress[]
  /** Programs that listen on a port, and containers. */
  runs: string[]
  /** The keys that may log in as the user. */
  logins: Login[]
  hostKey: string | undefined
  sshPort: number
  /** Its own address in the user's connection. */
  loginAddress?: string
  /** The identities on its disks, whatever system runs. */
  owners: Identity[]
  /** Absent for any other system. */
  orlop?: {
    version: string
    isOnDisk: boolean
    /** The hash of the root document that its image trusts. */
    trust: string
    identity: Identity | undefined
    /** The disks that an installer has begun to erase since this boot. */
    erasing: string[]
  }
}

interface Place {
  path: string
  freeBytes: number
  isInMemory: boolean
  obstacle: 'noexec' | 'ro' | undefined
}

/** The programs that the scripts use on the old system: to start Orlop, and to build for a computer that cannot. */
export const TAKEOVER_TOOLS = 'cat chmod cp head mkdir mv rm sha256sum ssh-keygen sync tail tr wc'.split(' ')
export const BUILD_TOOLS = ['tar', 'flock']

/** The sections without which there is no plan: the program that gives each, and what it tells. */
const NEEDED = {
  uname: ['uname', 'its processor'],
  bootId: ['/proc/sys/kernel/random/boot_id', 'which server it is'],
  memory: ['/proc/meminfo', 'its memory'],
  free: ['df', 'its free space'],
  disks: ['lsblk', 'its disks'],
  mounts: ['findmnt', 'what it has mounted'],
  'network-links': ['`ip -j` of iproute2', 'its addresses'],
  owners: ['debugfs', 'whose data its partition STATE has'],
} as const
const KEXEC_BY_ITSELF_SINCE = 246
const TEXT_MAX = 80
const release = (key: string) => `. /etc/os-release && echo "$${key}"`

const COMMANDS = {
  system: release('PRETTY_NAME'),
  systemId: release('ID'),
  version: release('VERSION_ID'),
  uname: orWhy('uname -mn'),
  bootId: orWhy('cat /proc/sys/kernel/random/boot_id'),
  machineId: 'cat /etc/machine-id',
  uptime: 'cat /proc/uptime',
  memory: orWhy('grep MemTotal /proc/meminfo'),
  available: 'grep MemAvailable /proc/meminfo',
  crash: 'cat /sys/kernel/kexec_crash_size',
  free: orWhy(`df -Pk ${WORK_PLACE}`),
  places: `for place in ${WORK_PLACES.slice(1).join(' ')}; do echo "$place $(df -Pk "$place" | tail -n 1)"; done`,
  used: 'df -Pk / | tail -n 1',
  container:
    'systemd-detect-virt -cq || [ -e /.dockerenv ] || [ -e /proc/user_beancounters ] || [ -e /run/.containerenv ] && echo yes',
  virtual: 'grep -qw hypervisor /proc/cpuinfo || systemd-detect-virt -vq && echo yes',
  xen: 'cat /sys/hypervisor/guest_type',
  uefi: '[ -d /sys/firmware/efi ] && echo yes',
  uboot:
    '[ -e /proc/device-tree/chosen/u-boot,version ] || grep -q U-Boot /sys/class/dmi/id/bios_vendor && echo yes',
  cmdline: 'cat /proc/cmdline',
  kexec: 'cat /proc/sys/kernel/kexec_load_disabled',
  kexecLimit: 'cat /proc/sys/kernel/kexec_load_limit_reboot',
  systemd:
    '[ -d /run/systemd/system ] && [ ! -x /sbin/kexec ] && [ ! -x /usr/sbin/kexec ] && systemctl --version',
  lacks: `for name in ${[...TAKEOVER_TOOLS, ...BUILD_TOOLS].join(' ')}; do [ -x "$(command -v "$name")" ] || echo "$name"; done`,
  lockdown: 'cat /sys/kernel/security/lockdown',
  busy: `systemctl is-system-running; systemctl is-active ${INSTALL_UNIT}`,
  ...DISK_COMMANDS,
  drivers: DRIVER_COMMAND,
  listening: orWhy('ss -ltnp'),
  containers: "timeout 10 sh -c 'pgrep -x dockerd > /dev/null && docker ps --format {{.Names}}'",
  logins: 'cat "$login_home"/.ssh/authorized_keys "$login_home"/.ssh/authorized_keys.d/*',
  hostKey: `ssh-keygen -y -f ${HOST_KEY}`,
  connection: 'echo "$connection"',
  // The installer leaves the files of /etc in install/ until the first boot.
  owners: `lsblk -nrpo PARTLABEL,NAME | sed -n 's/^STATE //p' | while read -r part; do
  ${orWhy('debugfs -V')}
  for place in '' install/; do debugfs -c -R "cat \${place}etc.upper${IDENTITY_FILE.slice('/etc'.length)}" "$part"; done
done`,
  slot: 'grep -o orlop.slot= /proc/cmdline',
  trust: 'sha256sum /usr/share/orlop/root.json',
  identity: `cat ${IDENTITY_FILE}`,
  erasing: `cat ${JOB_FOLDER}/erasing`,
}

/** `LOOK` is the script that probes a server. */
export const LOOK: Script = sectionsScript('look', {
  ...COMMANDS,
  ...Object.fromEntries(
    Object.entries(NETWORK_COMMANDS).map(([name, command]) => [`network-${name}`, command]),
  ),
})

/** `readFacts` reads the output of `LOOK`. */
export function readFacts(output: string): Facts {
  const sections = readSections(output)
  const text = (name: keyof typeof COMMANDS) =>
    printable(sections[name] ?? '')
      .trim()
      .slice(0, TEXT_MAX)
  const word = (name: keyof typeof COMMANDS, at: number) =>
    (sections[name] ?? '').trim().split(/\s+/)[at] ?? ''
  const kibibytes = (name: keyof typeof COMMANDS, at: number) => (Number(word(name, at)) || 0) * 1024
  const hostKey = findLogins(sections.hostKey ?? '')[0]?.key
  const mounts = readMounts(sections.mounts)
  return {
    system: text('system') || 'an unknown system',
    systemId: text('systemId'),
    hostname: text('uname').split(' ')[0]!,
    processor: text('uname').split(' ')[1] ?? 'unknown',
    bootId: text('bootId'),
    machineId: text('machineId'),
    uptimeS: Number(word('uptime', 0)) || 0,
    memoryBytes: kibibytes('memory', 1),
    ...(text('available') && { availableBytes: kibibytes('available', 1) }),
    isUboot: text('uboot') !== '',
    crashBytes: Number(word('crash', 0)) || 0,
    freeBytes: readUsage(sections.free)[0]?.freeBytes ?? 0,
    places: placesOf(sections, mounts),
    rootType: printable(mounts.findLast(({ target }) => target === '/')?.type ?? '').slice(0, TEXT_MAX),
    usedBytes: kibibytes('used', 2),
    kind: text('container')
      ? 'container'
      : text('xen') === 'PV'
        ? 'xen-pv'
        : text('virtual')
          ? 'virtual'
          : 'metal',
    ...startOf(sections),
    lacks: [...TAKEOVER_TOOLS, ...BUILD_TOOLS].filter(name => linesOf(sections.lacks).includes(name)),
    unread: unreadOf(sections),
    isBusy: word('busy', 0) === 'stopping' || /^activ(e|ating)$/.test(word('busy', 1)),
    disks: readDisks(sections),
    drivers: readDrivers(sections.drivers),
    ...networkOf(sections),
    runs: [
      ...programsOf(sections.listening),
      ...linesOf(sections.containers).map(name => `container ${name}`),
    ].map(name => printable(name).slice(0, TEXT_MAX)),
    logins: findLogins(sections.logins ?? ''),
    hostKey: hostKey?.startsWith('ssh-ed25519 ') ? hostKey : undefined,
    sshPort: Number(/^\d{1,5}$/.exec(word('connection', 3))?.[0] ?? 22),
    owners: linesOf(sections.owners).flatMap(line => decodeIdentity(line) ?? []),
    ...(text('systemId') === 'orlop' && {
      orlop: {
        version: reportedVersion(sections.version),
        isOnDisk: text('slot') !== '',
        trust: word('trust', 0),
        identity: decodeIdentity(sections.identity),
        erasing: linesOf(sections.erasing),
      },
    }),
  }
}

type Sections = Readonly<Record<string, string>>

function networkOf(sections: Sections): Pick<Facts, 'network' | 'addresses' | 'loginAddress'> {
  const own = Object.fromEntries(
    Object.keys(NETWORK_COMMANDS).map(name => [name, sections[`network-${name}`] ?? '']),
  )
  const network = readNetwork(own)
  const [, , said = ''] = (sections.connection ?? '').trim().split(/\s+/)
  // dropbear writes an IPv4 address as IPv6, and a link-local one has its interface.
  const loginAddress = printable(said.replace(/^::ffff:(?=\d+\.)|%.*/g, '')).slice(0, TEXT_MAX)
  return { network, addresses: readOwnAddresses(own, network), ...(loginAddress && { loginAddress }) }
}

/** `startOf` returns how the running kernel was started, and whether it can start another. */
function startOf(sections: Sections): Pick<Facts, 'isUefi' | 'hasBootLoader' | 'kexec' | 'needsKexecTools'> {
  const { uefi = '', cmdline, kexec = '', kexecLimit = '', lockdown = '', systemd = '' } = sections
  // A kernel that is built without kexec has no such setting.
  const isOff = kexec.trim() !== '0' || kexecLimit.trim() === '0'
  return {
    isUefi: uefi.trim() !== '',
    ...(cmdline !== undefined && { hasBootLoader: /(^|\s)BOOT_IMAGE=/.test(cmdline) }),
    kexec: isOff ? 'off' : /\[(integrity|confidentiality)\]/.test(lockdown) ? 'signed-only' : 'allowed',
    needsKexecTools: Number(/^systemd (\d+)/.exec(systemd)?.[1]) < KEXEC_BY_ITSELF_SINCE,
  }
}

function placesOf(sections: Sections, mounts: readonly Mount[]): Place[] {
  const lines = [`${WORK_PLACE} ${linesOf(sections.free).at(-1)}`, ...linesOf(sections.places)]
  return WORK_PLACES.flatMap(path => {
    const [usage] = readUsage(lines.find(line => line.startsWith(`${path} `)))
    // df names the file system's first mount point, and hardened systems bind a folder onto itself to forbid programs.
    const own = [path, usage?.target].flatMap(
      place => mounts.findLast(({ target }) => target === place) ?? [],
    )
    const obstacle = (['noexec', 'ro'] as const).find(word => own[0]?.options.includes(word))
    return usage ? { path, freeBytes: usage.freeBytes, isInMemory: own[0]?.type === 'tmpfs', obstacle } : []
  })
}

function unreadOf(sections: Sections): NonNullable<Facts['unread']> {
  const isGarbled: Record<string, boolean> = {
    uname: !/^\S+ \S+/.test(sections.uname ?? ''),
    memory: !/\d/.test(sections.memory ?? ''),
    free: readUsage(sections.free).length === 0,
    'network-links':
      !Array.isArray(jsonOf(sections['network-links'])) ||
      !Array.isArray(jsonOf(sections['network-routes4'])),
    disks: !Array.isArray(jsonOf<{ blockdevices: unknown }>(sections.disks)?.blockdevices),
  }
  const entries = Object.entries({ ...NEEDED, listening: ['ss', 'what runs there'] }).flatMap(
    ([name, [source, subject]]) => {
      const said = whyFailed(sections[name])
      if (said === undefined && !isGarbled[name]) return []
      const why = said ? ` (${printable(said).slice(0, TEXT_MAX)})` : ''
      return [[name, `${source} does not tell ${subject}${why}`]]
    },
  )
  return Object.fromEntries(entries)
}

/** `programsOf` names the listeners that a user would miss. Every server has the others. */
function programsOf(listing: string | undefined): string[] {
  const names = linesOf(listing).flatMap(line => /users:\(\("([^"]+)"/.exec(line)?.[1] ?? [])
  return [...new Set(names)].filter(name => !/^(sshd|systemd|dropbear|docker-proxy|containerd)/.test(name))
}
