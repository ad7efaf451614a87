// The look at a server: one script that changes nothing. All that it reports is a stranger's text.

import { printable } from '#lib/printable.ts'
import { DISK_COMMANDS, type Disk, readDisks } from './disks.ts'
import { DRIVER_COMMAND, type Driver, readDrivers } from './drivers.ts'
import { decodeIdentity, IDENTITY_FILE, type Identity } from './identity.ts'
import { findLogins, type Login } from './logins.ts'
import { NETWORK_COMMANDS, type Network, readNetwork } from './network/read.ts'
import { linesOf, readSections, type Script, sectionsScript } from './script.ts'
import { HOST_KEY, INSTALL_UNIT, JOB_FOLDER, WORK_PLACE } from './scripts/places.ts'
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
  /** The room in `WORK_PLACE`, and what the root file system holds. */
  freeBytes: number
  usedBytes: number
  kind: 'metal' | 'virtual' | 'container' | 'xen-pv'
  isUefi: boolean
  kexec: 'allowed' | 'signed-only' | 'off'
  /** It shuts down, or the installer of an earlier command still runs. */
  isBusy: boolean
  disks: Disk[]
  drivers: Map<string, Driver>
  network: Network
  /** Programs that listen on a port, and containers. */
  runs: string[]
  /** The keys that may log in as the user. */
  logins: Login[]
  hostKey: string | undefined
  sshPort: number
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

const TEXT_MAX = 80
const release = (key: string) => `. /etc/os-release && echo "$${key}"`

const COMMANDS = {
  system: release('PRETTY_NAME'),
  systemId: release('ID'),
  version: release('VERSION_ID'),
  uname: 'uname -mn',
  bootId: 'cat /proc/sys/kernel/random/boot_id',
  machineId: 'cat /etc/machine-id',
  uptime: 'cat /proc/uptime',
  memory: 'grep MemTotal /proc/meminfo',
  free: `df -Pk ${WORK_PLACE} | tail -n 1`,
  used: 'df -Pk / | tail -n 1',
  container: 'systemd-detect-virt -cq || [ -e /.dockerenv ] || [ -e /proc/user_beancounters ] && echo yes',
  virtual: 'grep -qw hypervisor /proc/cpuinfo || systemd-detect-virt -vq && echo yes',
  xen: 'cat /sys/hypervisor/guest_type',
  uefi: '[ -d /sys/firmware/efi ] && echo yes',
  kexec: 'cat /proc/sys/kernel/kexec_load_disabled',
  lockdown: 'cat /sys/kernel/security/lockdown',
  busy: `systemctl is-system-running; systemctl is-active ${INSTALL_UNIT}`,
  ...DISK_COMMANDS,
  drivers: DRIVER_COMMAND,
  listening: 'ss -ltnp',
  containers: "timeout 10 sh -c 'pgrep -x dockerd > /dev/null && docker ps --format {{.Names}}'",
  logins: 'cat "$login_home"/.ssh/authorized_keys "$login_home"/.ssh/authorized_keys.d/*',
  hostKey: `ssh-keygen -y -f ${HOST_KEY}`,
  connection: 'echo "$connection"',
  // The installer leaves the files of /etc in install/ until the first boot.
  owners: `lsblk -nrpo PARTLABEL,NAME | sed -n 's/^STATE //p' | while read -r part; do
  for place in '' install/; do debugfs -c -R "cat \${place}etc.upper${IDENTITY_FILE.slice('/etc'.length)}" "$part"; done
done`,
  slot: 'grep -o orlop.slot= /proc/cmdline',
  trust: 'sha256sum /usr/share/orlop/root.json',
  identity: `cat ${IDENTITY_FILE}`,
  erasing: `cat ${JOB_FOLDER}/erasing`,
}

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
  const network = Object.keys(NETWORK_COMMANDS).map(name => [name, sections[`network-${name}`] ?? ''])
  const isLocked = /\[(integrity|confidentiality)\]/.test(text('lockdown'))
  const hostKey = findLogins(sections.hostKey ?? '')[0]?.key
  return {
    system: text('system') || 'an unknown system',
    systemId: text('systemId'),
    hostname: text('uname').split(' ')[0]!,
    processor: text('uname').split(' ')[1] ?? 'unknown',
    bootId: text('bootId'),
    machineId: text('machineId'),
    uptimeS: Number(word('uptime', 0)) || 0,
    memoryBytes: kibibytes('memory', 1),
    freeBytes: kibibytes('free', 3),
    usedBytes: kibibytes('used', 2),
    kind: text('container')
      ? 'container'
      : text('xen') === 'PV'
        ? 'xen-pv'
        : text('virtual')
          ? 'virtual'
          : 'metal',
    isUefi: text('uefi') !== '',
    kexec: text('kexec') !== '0' ? 'off' : isLocked ? 'signed-only' : 'allowed',
    isBusy: word('busy', 0) === 'stopping' || /^activ(e|ating)$/.test(word('busy', 1)),
    disks: readDisks(sections),
    drivers: readDrivers(sections.drivers),
    network: readNetwork(Object.fromEntries(network)),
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

/** `programsOf` names the listeners that a user would miss. Every server has the others. */
function programsOf(listing: string | undefined): string[] {
  const names = linesOf(listing).flatMap(line => /users:\(\("([^"]+)"/.exec(line)?.[1] ?? [])
  return [...new Set(names)].filter(name => !/^(sshd|systemd|dropbear|docker-proxy|containerd)/.test(name))
}
