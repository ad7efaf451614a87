import { basename } from 'node:path'
import { ARCHS, type Arch, DEFAULT_ARCH, OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { hasDisk } from '../../vm/machine/host/disk.ts'
import type { Arguments } from '../command.ts'
import { archOption } from './arch.ts'
import { lookUp, type NamedMachine } from './machines.ts'

/**
 * The architecture that a machine starts with: that of its disk, else of `--arch`, else the one in the name of
 * `--image`, else this host's.
 *
 * @throws UserError when `--arch` contradicts its disk
 */
export async function archOfMachine({ name, folder }: NamedMachine, parsed: Arguments): Promise<Arch> {
  const asked = archOption(parsed)
  const record = hasDisk(folder) ? (await lookUp(folder))?.record : undefined
  if (record === undefined) return asked ?? archInName(parsed.text('image')) ?? OWN_ARCH
  const kept = record.arch ?? DEFAULT_ARCH
  if (asked === undefined || asked === kept) return kept
  throw new UserError(
    `machine ${name} is ${kept}, so it cannot start as ${asked}`,
    `name other machines, or remove it with \`npm run orlop -- destroy ${name}\``,
  )
}

function archInName(image: string | undefined): Arch | undefined {
  if (image === undefined) return undefined
  const words = basename(image).split(/[-.]/)
  return ARCHS.find(arch => words.includes(arch)) ?? (words[0] === 'orlop' ? DEFAULT_ARCH : undefined)
}
