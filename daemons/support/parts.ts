// The list of everything that a support bundle holds. Even files are read by a command, so that each read has a deadline.

import { deviceLines } from './devices.ts'
import { journalCommand, journalLines } from './journal.ts'
import { HIDDEN, redactArguments, redactKernel, redactKeys, redactQuoted } from './redact.ts'

export interface Part {
  file: string
  command: readonly string[]
  /** The heading in the file, where the command is too long to serve as one. */
  title?: string
  /** The command runs only while this unit is active, because asking would start it. */
  unit?: string
  take?: ((lines: string[]) => string[]) | undefined
  /** The bound on the output, where it is not `OUTPUT_BYTES_MAX`. */
  bytesMax?: number
}

/** A command's output is cut at this size. /tmp is memory. */
export const OUTPUT_BYTES_MAX = 512 * 1024
/** About 25,000 entries of a boot, as JSON. */
const JOURNAL_BYTES_MAX = 12 * 1024 * 1024

const DMI =
  'sys_vendor product_name product_version board_vendor board_name bios_vendor bios_version bios_date'
const DOCKER_INFO = `ServerVersion Containers ContainersRunning ContainersPaused ContainersStopped Images Driver DriverStatus
  LoggingDriver CgroupDriver CgroupVersion DefaultRuntime SecurityOptions DockerRootDir LiveRestoreEnabled NCPU MemTotal
  Warnings ServerErrors`
const FIRMWARE_FAILED =
  'firmware.*(fail|not found|missing)|(fail|unable|could not|cannot).*(firmware|microcode)'

function run(file: string, words: string, more: Partial<Part> = {}): Part {
  return { file, command: words.split(' '), ...more }
}

/** Prints the lines of the files that match shell patterns, each after its file's name. Having none is normal. */
function read(file: string, patterns: string, take?: Part['take']): Part {
  const script = `for f in ${patterns}; do [ ! -f "$f" ] || grep -aH '' "$f" || [ $? = 1 ] || s=2; done; exit \${s:-0}`
  return { file, command: ['sh', '-c', script], title: patterns, take }
}

/** Takes the named fields of a JSON object. */
function pick(value: Record<string, unknown>, names: string): string[] {
  return names
    .split(/\s+/)
    .flatMap(name => (name in value ? [`${name}: ${JSON.stringify(value[name])}`] : []))
}

/** The field `log` of a failed boot holds raw lines of the journal. A power cut can tear a line. */
function bootLines(lines: string[]): string[] {
  return lines.map(line => {
    try {
      return pick(JSON.parse(line.slice(line.indexOf('{'))), 'at slot version reason').join(', ')
    } catch {
      return '(damaged line)'
    }
  })
}

function dockerLines(lines: string[]): string[] {
  const info = JSON.parse(lines.join(''))
  return [
    ...pick(info, DOCKER_INFO),
    ...pick(info.RegistryConfig ?? {}, 'Mirrors'),
    `Swarm: ${info.Swarm?.LocalNodeState}`,
    `Proxy: ${info.HttpProxy || info.HttpsProxy ? 'set' : 'none'}`,
  ]
}

/** The lines of a crash are `FILE:<LEVEL>[TIME] MESSAGE`. Levels above 7 are those of programs, not of the kernel. */
function crashLines(lines: string[]): string[] {
  return lines.flatMap(line => {
    const [, start, message = ''] =
      /^(.*?:(?:<[0-7]>\[[ \d.]+\](?:\[ *[TC]\d+\])? |(?=\w+#\d+ Part\d+$)))(.*)$/.exec(line) ?? []
    return start === undefined ? [] : [start + redactKernel(message)]
  })
}

/** The description of a unit, which follows these four columns, may be a command line. */
function unitLines(lines: string[]): string[] {
  return lines.map(line => line.trim().split(/\s+/, 4).join(' '))
}

function systemParts(): Part[] {
  return [
    run('system.txt', 'cat /usr/lib/os-release'),
    run('system.txt', 'uname -a'),
    run('system.txt', 'cat /proc/cmdline', { take: lines => lines.map(redactArguments) }),
    run('system.txt', 'uptime'),
    run('system.txt', 'free -m'),
    run('system.txt', 'ps -e -o pid,user,stat,rss,time,comm --sort=-rss'),
    run('updates.txt', 'slotctl status'),
    read('updates.txt', '/var/lib/update_engine/boots.jsonl', bootLines),
    run('updates.txt', 'update_engine_client -status'),
    run('updates.txt', 'extensionctl list'),
    run('units.txt', 'systemctl list-units --failed --plain --full --no-legend', { take: unitLines }),
    run('units.txt', 'systemctl list-jobs --full'),
    run('units.txt', 'systemctl list-units --type=service --plain --full --no-legend', { take: unitLines }),
    read('initrd.txt', '/run/orlop/*.log /run/orlop/state-lost /run/orlop/unhealthy'),
    read(
      'pstore.txt',
      [
        '/sys/fs/pstore',
        '/var/lib/systemd/pstore',
        '/var/lib/systemd/pstore/*',
        '/var/lib/systemd/pstore/*/*',
      ]
        .map(folder => `${folder}/dmesg-*`)
        .join(' '),
      crashLines,
    ),
    // A character device in the overlay stands for a deleted file.
    {
      file: 'etc.txt',
      title: 'changed files in /etc',
      command: [
        'find',
        '/state/etc.upper',
        '-type',
        'c',
        '-printf',
        '/etc/%P (deleted)\\n',
        '-o',
        '!',
        '-type',
        'd',
        '-printf',
        '/etc/%P\\n',
      ],
      take: lines => lines.toSorted(),
    },
  ]
}

function hardwareParts(): Part[] {
  return [
    run('disks.txt', 'df -h --local'),
    run('disks.txt', 'df -i --local'),
    run('disks.txt', 'lsblk -o NAME,TYPE,SIZE,RO,LOG-SEC,FSTYPE,LABEL,PARTLABEL,MODEL,MOUNTPOINTS'),
    // The options of a file system's own, such as a password of CIFS, are not among VFS-OPTIONS.
    run('disks.txt', 'findmnt --list --notruncate -o TARGET,SOURCE,FSTYPE,VFS-OPTIONS'),
    read('disks.txt', '/proc/mdstat'),
    run('disks.txt', 'orlop-encryption status'),
    run('network.txt', 'ip -s address'),
    run('network.txt', 'ip route show table all'),
    run('network.txt', 'ip rule'),
    run('network.txt', 'networkctl list'),
    run('network.txt', 'resolvectl status'),
    run('network.txt', 'nft list ruleset', {
      take: lines => lines.map(line => line.replace(/comment ".*"/, `comment ${HIDDEN}`)),
    }),
    run('network.txt', 'timedatectl'),
    read('hardware.txt', DMI.replaceAll(/\w+/g, '/sys/class/dmi/id/$&')),
    read('hardware.txt', '/sys/bus/pci/devices/*/uevent /sys/bus/usb/devices/*/uevent', deviceLines),
    {
      file: 'hardware.txt',
      title: 'firmware that failed to load',
      command: ['journalctl', '--boot', '--output=cat', '_TRANSPORT=kernel', 'SYSLOG_FACILITY=0'],
      bytesMax: JOURNAL_BYTES_MAX,
      take: lines => lines.map(redactKernel).filter(line => new RegExp(FIRMWARE_FAILED, 'i').test(line)),
    },
    run('hardware.txt', 'lscpu'),
    run('hardware.txt', 'lsmod'),
  ]
}

function serviceParts(): Part[] {
  const docker = { unit: 'docker.service' }
  const fleet = { unit: 'fleet.service' }
  return [
    run('docker.txt', 'docker info --format json', { ...docker, take: dockerLines }),
    run(
      'docker.txt',
      'docker ps -a --format table{{.ID}}\\t{{.Names}}\\t{{.Image}}\\t{{.Status}}\\t{{.Ports}}',
      docker,
    ),
    run('docker.txt', 'docker system df', docker),
    {
      file: 'cluster.txt',
      title: 'meshctl status',
      command: ['sh', '-c', '[ ! -e /etc/orlop/mesh.json ] || exec meshctl status'],
      take: lines => lines.map(redactKeys),
    },
    run('cluster.txt', 'etcdctl cluster-health', {
      unit: 'etcd.service',
      take: lines => lines.map(redactQuoted),
    }),
    run('cluster.txt', 'fleetctl list-machines --full --fields=machine,ip', fleet),
    run('cluster.txt', 'fleetctl list-unit-files --full --fields=unit,dstate,state,target', fleet),
    run('cluster.txt', 'fleetctl list-units --full', fleet),
  ]
}

/** Lists the parts of a bundle. `since` limits the journal, and is a time as journalctl takes it. */
export function listParts(since?: string): Part[] {
  const journal = (file: string, boot: number): Part => ({
    file,
    title: `journalctl --boot=${boot}${since === undefined ? '' : ` --since=${since}`}`,
    command: journalCommand(boot, since),
    take: journalLines,
    bytesMax: JOURNAL_BYTES_MAX,
  })
  return [
    journal('journal.txt', 0),
    journal('journal-previous.txt', -1),
    ...systemParts(),
    ...hardwareParts(),
    ...serviceParts(),
  ]
}
