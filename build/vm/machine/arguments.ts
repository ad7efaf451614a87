import { ARCHITECTURES, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import type { Accelerator } from './host/accelerator.ts'
import { leanArguments } from './lean.ts'
import { longSliceArguments } from './slices.ts'

export type DiskFormat = 'raw' | 'qcow2' | 'vmdk'
/** The controller that the guest sees: each needs another driver in its kernel and initrd. */
export type DiskBus = 'virtio' | 'ahci' | 'nvme' | 'ide'
export type NetworkCard = 'virtio' | 'e1000' | 'e1000e'
export type Firmware = 'bios' | 'uefi'

/** All values of each type, for parsing command lines and for trying each one. */
export const DISK_BUSES: readonly DiskBus[] = ['virtio', 'ahci', 'nvme', 'ide']
export const NETWORK_CARDS: readonly NetworkCard[] = ['virtio', 'e1000', 'e1000e']
export const FIRMWARES: readonly Firmware[] = ['bios', 'uefi']

/** A port of the guest that the host reaches at 127.0.0.1. */
export interface Forward {
  guest: number
  /** 0 lets the host choose one that is free. */
  host: number
}

/** A machine's connection to the switch (switch/README.md). */
export interface SwitchPort {
  /** The socket of its port, relative to the machine's folder: paths of sockets have to be short. */
  socket: string
  /** Address of the card, such as `02:00:00:00:00:01`. */
  mac: string
}

/** Settings for iPXE, which runs from the first card's ROM or is loaded by the firmware. */
export interface Netboot {
  /** Address of its script. */
  script: string
  /** A folder for UEFI, which has no use for the ROM: it gets the first file by TFTP. */
  tftp?: { folder: string; file: string }
  /** Address of the card, by which a boot server knows the machine. */
  mac: string
}

/** Everything that decides QEMU's command line. Relative paths are in the machine's folder. */
export interface QemuPlan {
  name: string
  arch?: Arch | undefined
  accelerator: Accelerator
  cpus: number
  memoryMiB: number
  firmware: Firmware
  /** UEFI only: the firmware's code (shared) and this machine's copy of its variables. */
  ovmf?: { code: string; variables: string } | undefined
  dataFolders: readonly string[]
  disk: { file: string; format: DiskFormat } | { blockdevs: readonly string[] }
  diskBus: DiskBus
  /** False ignores the guest's flushes. That is faster, and loses data only if the host crashes. */
  durable: boolean
  networkCard: NetworkCard
  /** Boots from the network before trying the disk. */
  netboot?: Netboot | undefined
  /** The machine gets no network card, and so is reached by its console alone. */
  isOffline?: boolean | undefined
  /** The machine reaches nothing, and only its forwarded ports reach it. */
  isIsolated?: boolean | undefined
  /** The machine has no screen and no devices but ours, so an emulated guest need not look for any (lean.ts). */
  isLean?: boolean | undefined
  /** A second card, of the same kind, in the network that machines share. */
  switchPort?: SwitchPort | undefined
  forwards: readonly Forward[]
  /** Programs that are started for each connection of the guest to an address of its network. */
  guestPrograms: readonly { address: string; port: number; command: readonly string[] }[]
  firmwareFiles: readonly { name: string; file: string }[]
  /** Boots this kernel instead of what is on the disk. */
  kernel?: { image: string; initrd?: string; commandLine: string } | undefined
  extra: readonly string[]
}

/** Names of sockets and logs in a machine's folder. */
export const FILES = {
  console: 'console.sock',
  consoleLog: 'console.log',
  /** The QMP socket for the process that started the machine. */
  control: 'qmp.sock',
  /** The QMP socket for short-lived commands, while the first one is in use. */
  visitors: 'qmp-visitors.sock',
} as const

/** Node name of the disk in QEMU's block graph; a plan with `blockdevs` has to define it. */
export const DISK_NODE = 'disk'
/** Translated code that TCG keeps, MiB: the default makes a 1 GiB guest translate its kernel again and again. */
const TRANSLATION_CACHE_MIB = 512
const RECONNECT_MS = 1000

/** QEMU's command line. */
export function qemuArguments(plan: QemuPlan): string[] {
  // biome-ignore format: a flag and its value belong on one line
  return [
    '-name', `guest=${comma(plan.name)}`, '-nodefaults', '-no-user-config', '-display', 'none',
    ...plan.dataFolders.flatMap(folder => ['-L', folder]),
    ...machineArguments(plan),
    ...diskArguments(plan),
    ...networkArguments(plan),
    '-device', 'virtio-rng-pci',
    // The watchdog resets the machine instead of stopping it, because the boot counter has to see a restart.
    '-device', 'i6300esb', '-action', 'watchdog=reset',
    ...socketDevice('console', FILES.console, FILES.consoleLog),
    '-serial', 'chardev:console',
    ...[FILES.control, FILES.visitors].flatMap((file, index) => [
      ...socketDevice(`control${index}`, file),
      '-mon', `chardev=control${index},mode=control`,
    ]),
    ...plan.firmwareFiles.flatMap(({ name, file }) => ['-fw_cfg', `name=${name},file=${comma(file)}`]),
    ...kernelArguments(plan),
    ...plan.extra,
  ]
}

/** `boardOf` leaves out controllers that have nothing attached, because an emulated guest takes seconds to probe them. */
function boardOf(plan: QemuPlan): string {
  const { diskBus, accelerator, extra } = plan
  if (!isPc(plan.arch)) return `virt,gic-version=${accelerator === 'kvm' ? 'host' : 3}`
  // Only the older board has an IDE controller.
  if (diskBus === 'ide') return 'pc'
  // Extra arguments may attach anything.
  if (accelerator === 'kvm' || diskBus === 'ahci' || extra.length > 0) return 'q35'
  return 'q35,sata=off,smbus=off,i8042=off,vmport=off'
}

function machineArguments(plan: QemuPlan): string[] {
  const accelerator = plan.accelerator === 'kvm' ? 'kvm' : `tcg,thread=multi,tb-size=${TRANSLATION_CACHE_MIB}`
  // biome-ignore format: a flag and its value belong on one line
  return [
    '-machine', boardOf(plan), '-accel', accelerator, '-cpu', cpuModel(plan.accelerator, plan.arch),
    '-smp', String(plan.cpus), '-m', String(plan.memoryMiB),
    ...(plan.accelerator === 'tcg' ? longSliceArguments() : []),
    ...(plan.accelerator === 'tcg' && plan.isLean ? leanArguments(plan.arch) : []),
    ...(plan.ovmf ? [
      '-drive', `if=pflash,unit=0,format=raw,readonly=on,file=${comma(plan.ovmf.code)}`,
      '-drive', `if=pflash,unit=1,format=raw,file=${comma(plan.ovmf.variables)}`,
    ] : []),
  ]
}

/**
 * `EMULATED_PROCESSOR` offers the features that current programs need (level v3), but identifies as a model that the
 * kernel knows does not speculate. An emulated processor never speculates, so return thunks would only cost time.
 * Features that cost more than they give are not there: with `max` a guest needs a tenth longer to boot. Linux declines
 * x2apic on this board; the flag stays because saved machines must find the processor that they had.
 */
const EMULATED_PROCESSOR = 'EPYC,+x2apic,vendor=GenuineIntel,family=6,model=54,stepping=1'

/** The core of the cheapest rented servers. It has no pointer authentication, which is slow to emulate. */
const EMULATED_ARM_PROCESSOR = 'neoverse-n1'

/** The processor the guest sees, as QEMU's `-cpu`. */
export function cpuModel(accelerator: Accelerator, arch?: Arch): string {
  if (accelerator === 'kvm') return 'host'
  return isPc(arch) ? EMULATED_PROCESSOR : EMULATED_ARM_PROCESSOR
}

/** `isPc` tells whether QEMU's board for an architecture is a PC, which has a BIOS, IDE and SATA. */
export function isPc(arch: Arch = DEFAULT_ARCH): boolean {
  return ARCHITECTURES[arch].hasBios
}

/** The name of QEMU's program for an architecture. */
export function qemuProgram(arch: Arch = DEFAULT_ARCH): string {
  return `qemu-system-${ARCHITECTURES[arch].machine}`
}

function diskArguments({ disk, diskBus, durable }: QemuPlan): string[] {
  const blockdevs =
    'blockdevs' in disk
      ? disk.blockdevs
      : [
          `driver=file,node-name=${DISK_NODE}-file,filename=${comma(disk.file)},discard=unmap,cache.no-flush=${durable ? 'off' : 'on'}`,
          `driver=${disk.format},node-name=${DISK_NODE},file=${DISK_NODE}-file,discard=unmap`,
        ]
  const device: Record<DiskBus, string> = {
    virtio: `virtio-blk-pci,drive=${DISK_NODE}`,
    ahci: `ide-hd,drive=${DISK_NODE},bus=ide.0`,
    ide: `ide-hd,drive=${DISK_NODE},bus=ide.0`,
    nvme: `nvme,drive=${DISK_NODE},serial=orlop`,
  }
  return [
    ...blockdevs.flatMap(blockdev => ['-blockdev', blockdev]),
    '-device',
    `${device[diskBus]},bootindex=1`,
  ]
}

function networkArguments(plan: QemuPlan): string[] {
  const { networkCard, netboot, switchPort, forwards, guestPrograms } = plan
  const options = [
    'user,id=net',
    ...(plan.isIsolated ? ['restrict=on'] : []),
    ...bootArguments(netboot),
    ...forwards.map(({ host, guest }) => `hostfwd=tcp:127.0.0.1:${host}-:${guest}`),
    ...guestPrograms.map(
      ({ address, port, command }) =>
        `guestfwd=tcp:${address}:${port}-cmd:${comma(command.map(shellQuote).join(' '))}`,
    ),
  ]
  // The network stays, because every machine's record has a forwarded port.
  if (plan.isOffline) return ['-netdev', options.join(',')]
  const device = networkCard === 'virtio' ? 'virtio-net-pci' : networkCard
  // The card gets no boot ROM unless the machine boots through it, because the ROM would only cost time.
  const rom = netboot === undefined || netboot.tftp !== undefined ? ['romfile='] : []
  const boot = [...rom, ...(netboot === undefined ? [] : [`mac=${netboot.mac},bootindex=0`])].join()
  const cards = ['-netdev', options.join(','), '-device', `${device},netdev=net,${boot}`]
  if (switchPort === undefined) return cards
  const { socket, mac } = switchPort
  // QEMU reconnects, because the switch may start later or restart.
  const stream = `stream,id=switch,server=off,addr.type=unix,addr.path=${comma(socket)},reconnect-ms=${RECONNECT_MS}`
  return [...cards, '-netdev', stream, '-device', `${device},netdev=switch,mac=${mac},romfile=`]
}

function bootArguments(netboot: Netboot | undefined): string[] {
  if (netboot === undefined) return []
  const { script, tftp } = netboot
  if (tftp === undefined) return [`bootfile=${comma(script)}`]
  return [`tftp=${comma(tftp.folder)}`, `bootfile=${comma(tftp.file)}`]
}

function kernelArguments({ kernel }: QemuPlan): string[] {
  if (kernel === undefined) return []
  const initrd = kernel.initrd === undefined ? [] : ['-initrd', kernel.initrd]
  return ['-kernel', kernel.image, ...initrd, '-append', kernel.commandLine]
}

function socketDevice(id: string, path: string, log?: string): string[] {
  const logging = log === undefined ? '' : `,logfile=${log},logappend=on`
  return ['-chardev', `socket,id=${id},path=${path},server=on,wait=off${logging}`]
}

/** A value within one of QEMU's option lists: commas are doubled. */
export function comma(value: string): string {
  return value.replaceAll(',', ',,')
}

/** A word for a POSIX shell, and for GLib's splitter that libslirp uses. */
export function shellQuote(word: string): string {
  return /^[A-Za-z0-9_./:=,+@%-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}
