import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ARCHITECTURES, type Arch, DEFAULT_ARCH, efiProgram } from '#lib/architecture.ts'
import type { ToolRunner } from '../../fs/runner.ts'
import type { Content } from '../../rootfs/entry.ts'
import { openPgpKey } from '../../secure-boot/openpgp.ts'
import type { SigningKey } from '../../secure-boot/owner.ts'
import { signProgram } from '../../secure-boot/program.ts'

/** Commands of `image/boot/grub.cfg`, and what checks signatures. Under Secure Boot nothing is loaded from the disk. */
// biome-ignore format: one name a line would fill a screen
const MODULES = [
  'part_gpt', 'fat', 'normal', 'configfile', 'linux', 'loadenv', 'true', 'echo', 'sleep', 'reboot',
  'serial', 'terminal', 'minicmd', 'boot', 'test', 'efi_gop', 'all_video', 'pgp', 'gcry_rsa',
  'gcry_sha1', 'gcry_sha256',
]
const PREFIX = '/grub'
/**
 * `CONFIGURATION` runs before GRUB reads anything. It locks the prompt behind a user who has no password, because the
 * checks could be switched off from there.
 */
const CONFIGURATION = `set superusers=nobody
export superusers
`
/** Firmware and shim recognise revoked boot loaders by these SBAT generations. The first line is part of the format. */
const GENERATIONS = `sbat,1,SBAT Version,sbat,1,https://github.com/rhboot/shim/blob/main/SBAT.md
grub,5,Free Software Foundation,grub,2.12,https://www.gnu.org/software/grub/
`

/**
 * The boot loader of machines that trust their owner alone, by its path on the ESP: GRUB, signed for the firmware,
 * which reads nothing that the owner has not signed.
 */
export async function ownedLoader(
  tools: ToolRunner,
  owner: SigningKey,
  arch: Arch = DEFAULT_ARCH,
): Promise<Map<string, Content>> {
  const platform = ARCHITECTURES[arch].grub
  await using work = await mkdtempDisposable(join(tmpdir(), 'orlop-grub-'))
  const output = join(work.path, 'grub.efi')
  const write = async (name: string, content: string | Uint8Array): Promise<string> => {
    await writeFile(join(work.path, name), content)
    return join(work.path, name)
  }
  // biome-ignore format: a flag and its value belong on one line
  await tools.run('grub-mkimage', [
    '-d', tools.path(`usr/lib/grub/${platform}`), '-O', platform, '-p', PREFIX, '-o', output,
    // There is no shim, so the firmware itself checks the kernel.
    '--pubkey', await write('boot.gpg', openPgpKey(owner)), '--disable-shim-lock',
    '--sbat', await write('sbat.csv', GENERATIONS), '-c', await write('first.cfg', CONFIGURATION),
    ...MODULES,
  ])
  const bytes = signProgram(await readFile(output), 'GRUB', owner)
  return new Map([[efiProgram(arch), { kind: 'bytes', bytes }]])
}
