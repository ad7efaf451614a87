import { readFile } from 'node:fs/promises'
import { ARCHITECTURES, type Arch, DEFAULT_ARCH, efiProgram } from '#lib/architecture.ts'
import type { Content } from '../../rootfs/entry.ts'

/**
 * Debian's GRUB looks for its configuration here and nowhere else. `signed` says which GRUB it is: grub.cfg is the same
 * for the one that starts by BIOS.
 */
const CONFIGURATION = `set prefix=($root)/grub
set signed=1
export signed
configfile $prefix/grub.cfg
`

/**
 * `filesOf` maps paths on the ESP to paths in the tools tree. Firmware starts shim, which Microsoft has signed; shim
 * starts GRUB, and GRUB the kernel, which Debian has signed.
 */
function filesOf(arch: Arch): Record<string, string> {
  const { efi, grub } = ARCHITECTURES[arch]
  return {
    [efiProgram(arch)]: `usr/lib/shim/shim${efi}.efi.signed`,
    [`EFI/BOOT/grub${efi}.efi`]: `usr/lib/grub/${grub}-signed/grub${efi}.efi.signed`,
    // Shim starts this file when a signature is wrong. Without it, shim would only report the missing file.
    [`EFI/BOOT/mm${efi}.efi`]: `usr/lib/shim/mm${efi}.efi.signed`,
    // grub.cfg needs this module when Secure Boot is off, and the signed GRUB lacks it.
    'grub/hashsum.mod': `usr/lib/grub/${grub}/hashsum.mod`,
  }
}

/** The files by which machines with UEFI start, with Secure Boot on or off, by their paths on the ESP. */
export async function signedLoader(
  tools: { path(relative: string): string },
  arch: Arch = DEFAULT_ARCH,
): Promise<Map<string, Content>> {
  const files = new Map<string, Content>([
    ['EFI/debian/grub.cfg', { kind: 'bytes', bytes: Buffer.from(CONFIGURATION) }],
  ])
  for (const [path, source] of Object.entries(filesOf(arch)))
    files.set(path, { kind: 'bytes', bytes: await readFile(tools.path(source)) })
  return files
}
