import { UserError } from './errors.ts'

/** Debian's and Docker's name of an architecture. Flags, paths and signed documents use it too. */
export type Arch = 'amd64' | 'arm64'

/** The names of an architecture in other projects, and the ways in which its machines differ. */
export interface Architecture {
  /** In sentences, and in systemd's files. */
  title: string
  /** Node's `process.arch`, as in the names of its packages. Omaha uses the same. */
  node: string
  /** The kernel's, as `uname -m` prints it. QEMU's programs and Butane use the same. */
  machine: string
  /** The only variant of a container image that all its processors run. */
  baseline: string
  /** Debian's folder of libraries below /usr/lib, and the prefix of its tools for this architecture. */
  multiarch: string
  /** glibc's dynamic loader. */
  loader: string
  /** e_machine of ELF files. */
  elfMachine: number
  /** A library's type in ld.so.cache: FLAG_ELF_LIBC6 and the flag of the architecture, from glibc's ldconfig.h. */
  libraryFlags: number
  /** The suffix of UEFI programs. */
  efi: string
  /** GRUB's platform for UEFI. */
  grub: string
  /** Its machines may start by BIOS. */
  hasBios: boolean
  /** The partition type of a root in the Discoverable Partitions Specification. */
  rootType: string
  /** The serial ports that may be the console. QEMU's is the last. */
  consoles: readonly string[]
  /** dnsmasq's names of its PXE clients, each with the iPXE of Debian's package that starts it. */
  pxeLoaders: Readonly<Record<string, string>>
  /** Debian's UEFI firmware for QEMU: the folder below /usr/share, the code, and the template of the variables. */
  firmware: { folder: string; code: string; variables: string }
}

/** All names of each architecture. No other source file may spell them: see test/tidy. */
export const ARCHITECTURES: Readonly<Record<Arch, Architecture>> = {
  amd64: {
    title: 'x86-64',
    node: 'x64',
    machine: 'x86_64',
    baseline: 'v1',
    multiarch: 'x86_64-linux-gnu',
    loader: '/lib64/ld-linux-x86-64.so.2',
    elfMachine: 62,
    libraryFlags: 0x0303,
    efi: 'x64',
    grub: 'x86_64-efi',
    hasBios: true,
    rootType: '4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709',
    consoles: ['ttyS0'],
    pxeLoaders: { x86PC: 'undionly.kpxe', BC_EFI: 'snponly.efi', 'X86-64_EFI': 'snponly.efi' },
    firmware: { folder: 'OVMF', code: 'OVMF_CODE_4M.fd', variables: 'OVMF_VARS_4M.fd' },
  },
  arm64: {
    title: 'arm64',
    node: 'arm64',
    machine: 'aarch64',
    baseline: 'v8',
    multiarch: 'aarch64-linux-gnu',
    loader: '/lib/ld-linux-aarch64.so.1',
    elfMachine: 183,
    libraryFlags: 0x0a03,
    efi: 'aa64',
    grub: 'arm64-efi',
    hasBios: false,
    rootType: 'B921B045-1DF0-41C3-AF44-4C6F280D3FAE',
    consoles: ['ttyS0', 'ttyAMA0'],
    pxeLoaders: { ARM64_EFI: 'ipxe-arm64.efi' },
    firmware: { folder: 'AAVMF', code: 'AAVMF_CODE.no-secboot.fd', variables: 'AAVMF_VARS.fd' },
  },
}

/** All architectures, the default first. */
export const ARCHS = Object.keys(ARCHITECTURES) as readonly Arch[]

/** Meant wherever a command, a file or a machine names none. */
export const DEFAULT_ARCH: Arch = 'amd64'

/** The architecture of this process. On any other processor only portable commands run, and they get the default. */
export const OWN_ARCH: Arch = archCalled(process.arch) ?? DEFAULT_ARCH

/** The architecture that Debian, Node, the kernel or systemd calls by this name. */
export function archCalled(name: string | undefined): Arch | undefined {
  return ARCHS.find(arch => {
    const { node, machine, title } = ARCHITECTURES[arch]
    return name === arch || name === node || name === machine || name === title
  })
}

/** @param place the flag or the field, for the message @throws UserError that lists the architectures */
export function parseArch(name: string, place: string): Arch {
  const arch = archCalled(name)
  if (arch !== undefined) return arch
  throw new UserError(`${place}: unknown architecture ${JSON.stringify(name)}`, `use ${ARCHS.join(' or ')}`)
}

/** The suffix of an architecture's file names: `-arm64`, or nothing. */
export function archSuffix(arch: Arch = DEFAULT_ARCH, separator = '-'): string {
  return arch === DEFAULT_ARCH ? '' : `${separator}${arch}`
}

/** The flag that a command needs for an architecture: ` --arch arm64`, or nothing. */
export function archWords(arch: string = DEFAULT_ARCH): string {
  return arch === DEFAULT_ARCH ? '' : ` --arch ${arch}`
}

/** The words that name an architecture in a sentence: ` for arm64`, or nothing. */
export function forArch(arch: string = DEFAULT_ARCH): string {
  return arch === DEFAULT_ARCH ? '' : ` for ${arch}`
}

/** The folder of an architecture's libraries, from the root. */
export function libraryFolder(arch: Arch): string {
  return `usr/lib/${ARCHITECTURES[arch].multiarch}`
}

/** The program on the ESP that UEFI starts when it has no boot entry. */
export function efiProgram(arch: Arch): string {
  return `EFI/BOOT/BOOT${ARCHITECTURES[arch].efi.toUpperCase()}.EFI`
}

/** The kernel arguments for the serial consoles. */
export function consoleWords(arch: Arch = DEFAULT_ARCH): string {
  return ARCHITECTURES[arch].consoles.map(name => `console=${name},115200n8`).join(' ')
}

/** The npm package with Node for Linux. */
export function nodePackage(arch: Arch): string {
  return `node-linux-${ARCHITECTURES[arch].node}`
}
