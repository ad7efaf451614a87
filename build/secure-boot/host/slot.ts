import { encodeSlotConfig } from '../../../update-engine/slots/slotcfg.ts'
import type { SlotName } from '../../../update-engine/slots/state.ts'
import type { VerityParameters } from '../../../update-engine/slots/verity.ts'
import type { Content } from '../../rootfs/entry.ts'
import { readContent } from '../../rootfs/host/read-content.ts'
import { openPgpSignature } from '../openpgp.ts'
import type { SigningKey } from '../owner.ts'

/** The parts of a slot that a machine boots. */
export interface Startable {
  version: string
  root: { verity: VerityParameters }
  vmlinuz: Content
  initrd: Content
  /** Kernel parameters beside those of the slot. */
  words: string[]
}

/** Signatures of what GRUB reads of a release, for whichever slot it goes into. */
export interface BootSignatures {
  vmlinuz: Buffer
  initrd: Buffer
  /** Signatures of slot.cfg, one per slot because the file names its slot. */
  slots: Record<SlotName, Buffer>
}

/** Signs what GRUB reads of a slot. */
export function signSlot(
  { version, root, vmlinuz, initrd, words }: Startable,
  owner: SigningKey,
): BootSignatures {
  const config = (slot: SlotName) =>
    openPgpSignature(Buffer.from(encodeSlotConfig({ slot, version, verity: root.verity, words })), owner)
  return {
    vmlinuz: openPgpSignature(readContent(vmlinuz), owner),
    initrd: openPgpSignature(readContent(initrd), owner),
    slots: { a: config('a'), b: config('b') },
  }
}
