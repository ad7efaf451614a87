import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { readIfThere, writeFully } from '#lib/host/files.ts'
import { applyArguments, type KernelArguments } from '#lib/kernel-arguments.ts'
import {
  decodeOwnArguments,
  encodeOwnArguments,
  judgeTrial,
  NO_ARGUMENTS,
  type OwnArguments,
  type ThisBoot,
  withWanted,
} from '../arguments.ts'
import { encodeState, readOrRepair } from '../grubenv.ts'
import { decodeSlotConfig, type SlotConfig } from '../slotcfg.ts'
import { otherSlot, type SlotName, TRIES_MAX } from '../state.ts'
import type { Esp } from './esp.ts'

/** `Settled` says whether the wanted arguments are those of this boot, of the next one, or have failed. */
export type Settled = 'active' | 'next-boot' | 'undone'

interface SlotFile {
  path: string
  text: string
  config: SlotConfig
  own: OwnArguments
  isSigned: boolean
}

const RELEASE_LINES = /^set slotversion=.*\nset slotargs=.*\n/

/**
 * `settleArguments` records what this boot tells about a trial, and gives the wanted arguments to both slots.
 *
 * @param isRetried forgets that they have failed
 * @throws UserError when slot.cfg is signed
 */
export async function settleArguments(
  esp: Esp,
  running: SlotName,
  { wanted, boot, isRetried }: { wanted: KernelArguments; boot: ThisBoot; isRetried: boolean },
): Promise<Settled> {
  const file = await readSlot(esp.folder, running)
  if (file === undefined || isSignedFor(file, wanted)) return 'active'
  const judged = judgeTrial(file.own, boot)
  const own = withWanted(isRetried && judged.failed ? { proven: judged.proven } : judged, wanted, boot.id)
  const { state, environment } = readOrRepair(await esp.readEnvironment(), running)
  const isWaiting = own.trial?.boot === boot.id
  // The trial needs all tries, and the machine may restart before this boot is marked good.
  if (
    isWaiting &&
    !boot.isGood &&
    state[running].tries < TRIES_MAX &&
    !isMarkedBad(state[running].tries, boot)
  )
    await esp.writeEnvironment(
      encodeState({ ...state, [running]: { ...state[running], tries: TRIES_MAX } }, environment),
    )
  await writeOwn(file, own)
  // A slot without tries is empty, has failed, or is being written by an update.
  const other =
    state[otherSlot(running)].tries > 0 ? await readSlot(esp.folder, otherSlot(running)) : undefined
  if (other !== undefined && !other.isSigned) await writeOwn(other, own)
  if (own.failed !== undefined) return 'undone'
  const booted = boot.words.filter(word => !/^(orlop\.|BOOT_IMAGE=)/.test(word))
  return isWaiting && booted.join() !== applyArguments(file.config.words, wanted).join()
    ? 'next-boot'
    : 'active'
}

/** `installArguments` puts arguments on trial in a slot that has never booted. @throws UserError when it is signed */
export async function installArguments(
  folder: string,
  slot: SlotName,
  wanted: KernelArguments,
): Promise<void> {
  const file = await readSlot(folder, slot)
  if (file === undefined) throw new UserError(`${slot}/slot.cfg is missing on the new disk`)
  if (!isSignedFor(file, wanted)) await writeOwn(file, withWanted(file.own, wanted, 'install'))
}

/** `inheritedArguments` returns the lines with which an update's slot.cfg continues: those of the running slot. */
export async function inheritedArguments(folder: string, config: SlotConfig): Promise<string> {
  const text = await readIfThere(join(folder, otherSlot(config.slot), 'slot.cfg'))
  return encodeOwnArguments(
    config,
    text ? decodeOwnArguments(text.toString('latin1')) : { proven: NO_ARGUMENTS },
  )
}

/** `isMarkedBad` tells whether a person took the tries that GRUB had left. */
function isMarkedBad(tries: number, { words }: ThisBoot): boolean {
  return tries === 0 && !words.includes('orlop.tries=0')
}

/** `isSignedFor` tells whether a file is signed. @throws UserError when it is, and lacks what is wanted */
function isSignedFor({ isSigned, config: { words } }: SlotFile, { add, remove }: KernelArguments): boolean {
  if (isSigned && (add.some(word => !words.includes(word)) || remove.some(word => words.includes(word))))
    throw new UserError(
      'the kernel arguments are signed by your Secure Boot keys, and cannot change on the machine',
      'set "add.cmdline" in a variant, and release that',
    )
  return isSigned
}

async function readSlot(folder: string, slot: SlotName): Promise<SlotFile | undefined> {
  const path = join(folder, slot, 'slot.cfg')
  const text = (await readIfThere(path))?.toString('latin1')
  if (text === undefined || !RELEASE_LINES.test(text)) return undefined
  const isSigned = (await readIfThere(`${path}.sig`)) !== undefined
  return {
    path,
    text,
    config: decodeSlotConfig(text, `${slot}/slot.cfg`),
    own: decodeOwnArguments(text),
    isSigned,
  }
}

/**
 * `writeOwn` changes the end of the file in place, because a rename is not atomic on FAT. Lines that stay are not
 * rewritten, so a power cut leaves at least the release's command line, and the next boot writes the rest again.
 */
async function writeOwn({ path, text, config }: SlotFile, own: OwnArguments): Promise<void> {
  const next = RELEASE_LINES.exec(text)![0] + encodeOwnArguments(config, own)
  if (next === text) return
  let same = 0
  while (text[same] === next[same]) same++
  const kept = next.lastIndexOf('\n', same - 1) + 1
  await using file = await open(path, 'r+')
  await file.truncate(kept)
  await file.sync()
  await writeFully(file, Buffer.from(next.slice(kept), 'latin1'), kept)
  await file.sync()
}
