import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import {
  type DiskBus,
  type DiskFormat,
  type Firmware,
  isPc,
  type Netboot,
  type NetworkCard,
  type QemuPlan,
  type SwitchPort,
} from './arguments.ts'
import { type GuestFile, tmpfilesLines } from './credentials.ts'

export type DiskOptions =
  /**
   * An image that stays untouched: the machine writes to an overlay in its folder, which is kept from start to
   * start. `sizeBytes` (default DISK_BYTES) is what the guest sees, never less than the image.
   */
  | { base: string; format: DiskFormat; sizeBytes?: number }
  /** A file that the machine itself writes to. */
  | { file: string; format: DiskFormat }
  /** QEMU's own block graph, one `-blockdev` value each; one of them has to be `node-name=disk`. */
  | { blockdevs: readonly string[] }

export interface MachineOptions {
  name: string
  /** Holds its disk, sockets, keys and logs, and is created if missing. Each machine needs its own. */
  folder: string
  disk: DiskOptions
  /** The host's programs must be those for it. */
  arch?: Arch
  firmware?: Firmware
  memoryMiB?: number
  cpus?: number
  diskBus?: DiskBus
  networkCard?: NetworkCard
  /** Boots from the network before trying the disk. */
  netboot?: Netboot
  /** The machine gets no network card, and so is reached by its console alone. */
  isOffline?: boolean
  /** The machine reaches nothing, and only its forwarded ports reach it. */
  isIsolated?: boolean
  /** The machine has no screen and no devices but ours, so an emulated guest need not look for any (lean.ts). */
  isLean?: boolean
  /** Plugs a second card into the network of a cluster. */
  switchPort?: SwitchPort
  /** Its address in that network, as `orlop status` reports it. */
  address?: string
  /** systemd credentials of the guest. Those for SSH and the registry are added unless they are given here. */
  credentials?: Record<string, string | Uint8Array>
  /** Files of the firmware (fw_cfg) by name, which must begin with `opt/`. */
  firmwareFiles?: Record<string, string | Uint8Array>
  /** Files that the guest writes at every boot. */
  guestFiles?: readonly GuestFile[]
  /** Ports of the guest to be reached from this host beside SSH. */
  forwards?: readonly { guest: number; host?: number }[]
  /** Folder of a container registry that the guest's Docker asks first (`registry/host/folder.ts`). */
  registry?: string
  /** Boots this kernel instead of what is on the disk. */
  kernel?: { image: string; initrd?: string; commandLine: string }
  extra?: readonly string[]
  /** Ignores the guest's flushes, so a crash of this host may lose data. The default for attached machines. */
  unsafeFlush?: boolean
  /** `attached` (default) ends with this process, however that ends. `detached` runs until it is stopped. */
  lifetime?: 'attached' | 'detached'
}

export const MEMORY_MIB = 1024
export const CPUS = 2
/** The disk a guest sees: sparse on the host, so only what is written counts. */
export const DISK_BYTES = 8 * 1024 ** 3
const MEMORY_MIB_MIN = 64
const CPUS_MAX = 64
const SSH_PORT = 22
const OWN_DAEMON_JSON = /^[^#\n]*path["']?: *["']?\/etc\/docker\/daemon\.json\b/m
/** Where the guest finds the registry: an otherwise unused address of QEMU's user network. */
export const REGISTRY_ADDRESS = '10.0.2.100'
const REGISTRY_PORT = 80

/** The host's inputs to the plan, in addition to the options. */
export interface PlanHost {
  accelerator: QemuPlan['accelerator']
  dataFolders: readonly string[]
  ovmf: { code: string; variables: string }
  disk: QemuPlan['disk']
  firmwareFiles: QemuPlan['firmwareFiles']
  /** The command that serves a registry folder on its standard streams. */
  registryCommand: readonly string[]
}

/** The firmware that a machine gets. @throws UserError when its architecture lacks the firmware or the disk bus */
export function firmwareOf({
  arch,
  firmware,
  diskBus,
}: Pick<MachineOptions, 'arch' | 'firmware' | 'diskBus'>): Firmware {
  if (isPc(arch)) return firmware ?? 'bios'
  if (firmware === 'bios') throw new UserError(`${arch} machines have no BIOS`, 'use --firmware uefi')
  if (diskBus === 'ide' || diskBus === 'ahci')
    throw new UserError(`${arch} machines have no ${diskBus} controller`, 'use --disk virtio or nvme')
  return 'uefi'
}

/** The plan of QEMU's command line. */
export function planMachine(options: MachineOptions, host: PlanHost): QemuPlan {
  const { memoryMiB = MEMORY_MIB, cpus = CPUS } = options
  const firmware = firmwareOf(options)
  if (!Number.isInteger(memoryMiB) || memoryMiB < MEMORY_MIB_MIN)
    throw new RangeError(`memoryMiB must be a whole number from ${MEMORY_MIB_MIN} on, not ${memoryMiB}`)
  if (!Number.isInteger(cpus) || cpus < 1 || cpus > CPUS_MAX)
    throw new RangeError(`cpus must be from 1 to ${CPUS_MAX}, not ${cpus}`)
  return {
    name: options.name,
    ...(options.arch && { arch: options.arch }),
    accelerator: host.accelerator,
    cpus,
    memoryMiB,
    firmware,
    ovmf: firmware === 'uefi' ? host.ovmf : undefined,
    dataFolders: host.dataFolders,
    disk: host.disk,
    diskBus: options.diskBus ?? 'virtio',
    durable: !(options.unsafeFlush ?? options.lifetime !== 'detached'),
    networkCard: options.networkCard ?? 'virtio',
    isOffline: options.isOffline,
    ...(options.isIsolated && { isIsolated: true }),
    isLean: options.isLean,
    netboot: options.netboot,
    switchPort: options.switchPort,
    forwards: [{ guest: SSH_PORT, host: 0 }, ...(options.forwards ?? []).map(one => ({ host: 0, ...one }))],
    guestPrograms:
      options.registry === undefined
        ? []
        : [{ address: REGISTRY_ADDRESS, port: REGISTRY_PORT, command: host.registryCommand }],
    firmwareFiles: host.firmwareFiles,
    kernel: options.kernel,
    extra: options.extra ?? [],
  }
}

/** Credentials of a machine: those asked for, and what lets us in and points Docker at our registry. */
export function machineCredentials(
  options: MachineOptions,
  publicKey: string,
): Record<string, string | Uint8Array> {
  const mirrors = JSON.stringify({ 'registry-mirrors': [`http://${REGISTRY_ADDRESS}`] })
  // Ours would make Ignition refuse the user's own file, or replace that at the next boot.
  const hasOwn = Object.values(options.firmwareFiles ?? {}).some(file =>
    OWN_DAEMON_JSON.test(Buffer.from(file).toString()),
  )
  const files: GuestFile[] = [
    ...(options.registry === undefined || hasOwn
      ? []
      : [{ path: '/etc/docker/daemon.json', mode: '0644', content: `${mirrors}\n` }]),
    ...(options.guestFiles ?? []),
  ]
  const given = options.credentials ?? {}
  const lines = tmpfilesLines(files) + Buffer.from(given['tmpfiles.extra'] ?? '').toString('utf8')
  return {
    'ssh.authorized_keys.core': `${publicKey}\n`,
    ...given,
    ...(lines === '' ? {} : { 'tmpfiles.extra': lines }),
  }
}

/** Host ports by guest port, out of what QEMU's monitor answers to `info usernet`. */
export function parseForwards(text: string): Map<number, number> {
  const found = new Map<number, number>()
  for (const line of text.split('\n')) {
    //   TCP[HOST_FORWARD]  12       127.0.0.1 40123       10.0.2.15    22     0     0
    const parts = /^\s*TCP\[HOST_FORWARD\]\s+\d+\s+\S+\s+(\d+)\s+\S+\s+(\d+)\s/.exec(line)
    if (parts) found.set(Number(parts[2]), Number(parts[1]))
  }
  return found
}
