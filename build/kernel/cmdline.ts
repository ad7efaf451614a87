import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { parseForArch } from '../for-arch.ts'

/** The longest command line that the kernel accepts: COMMAND_LINE_SIZE minus the terminator. */
export const COMMAND_LINE_BYTES = 2047

/** Reads `kernel-config/cmdline.json` into the words of the command line, in order. */
export function parseCommandLineWords(text: string, file: string, arch?: Arch): string[] {
  const data = parseForArch(text, file, arch)
  if (!Array.isArray(data)) throw new UserError(`${file}: must be a list`)
  return data.map((item: unknown, index) => {
    const { word, why, ...rest } = (item ?? {}) as Record<string, unknown>
    const extra = Object.keys(rest)[0]
    if (extra !== undefined)
      throw new UserError(`${file}[${index}]: unknown key '${extra}'`, 'known keys: word, why')
    if (typeof why !== 'string' || why === '') throw new UserError(`${file}[${index}].why must be a sentence`)
    // Characters that GRUB's script language would interpret are refused rather than quoted: no kernel parameter of
    // ours needs them.
    if (typeof word !== 'string' || !/^[A-Za-z0-9_.,=:/+-]+$/.test(word)) {
      throw new UserError(`${file}[${index}].word must be one kernel parameter without spaces or quotes`)
    }
    return word
  })
}
