import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { KERNEL_ARGUMENTS_FILE, parseArguments, signedWords } from '#lib/kernel-arguments.ts'
import type { SlotName } from '../state.ts'
import { type Settled, settleArguments } from './arguments.ts'
import type { Esp } from './esp.ts'

export interface Request {
  /** `/`, or a folder that stands for the machine. */
  root: string
  commandLine: string
  isGood: boolean
  isRetried: boolean
}

/** `settleWanted` gives the slots the arguments of `KERNEL_ARGUMENTS_FILE`, and returns a line that says how they stand. */
export async function settleWanted(
  esp: Esp,
  slot: SlotName,
  { root, commandLine, isGood, isRetried }: Request,
): Promise<{ state: Settled; message: string }> {
  const read = async (path: string) => (await readIfThere(join(root, path)))?.toString('utf8')
  if ((await read('/run/orlop/state-lost')) !== undefined)
    throw new UserError(
      `the kernel arguments stay as they are: STATE is lost, and with it ${KERNEL_ARGUMENTS_FILE}`,
    )
  const wanted = parseArguments((await read(KERNEL_ARGUMENTS_FILE))?.split('\n') ?? [], KERNEL_ARGUMENTS_FILE)
  const id = (await read('/proc/sys/kernel/random/boot_id'))?.trim() ?? 'unknown'
  const boot = { id, words: commandLine.trim().split(/\s+/), isGood }
  const state = await settleArguments(esp, slot, { wanted, boot, isRetried })
  const name = `the kernel arguments ${signedWords(wanted).join(' ') || 'of the release'}`
  const messages: Record<Settled, string> = {
    active: `${name} are in effect`,
    'next-boot': `${name} take effect at the next boot`,
    undone: `${name} were undone, because the machine did not boot with them; change them, or run slotctl kernel-arguments --retry`,
  }
  return { state, message: messages[state] }
}
