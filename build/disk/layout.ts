import { ARCHITECTURES, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Recipe } from '../rootfs/recipe.ts'
import type { Tolerate } from '../tolerance.ts'
import { type Gpt, type GptPartition, SECTOR } from './gpt.ts'
import { derivedUuid } from './uuid.ts'

/** Labels of the partitions, in their order on the disk. */
export const LABELS = ['BIOS', 'ESP', 'ROOT-A', 'ROOT-B', 'OEM', 'STATE'] as const
export type Label = (typeof LABELS)[number]

/** Partition type GUIDs by label. Each architecture has its own for ROOT; these are the default's. */
export const TYPES: Record<Label, string> = {
  BIOS: '21686148-6449-6E6F-744E-656564454649',
  ESP: 'C12A7328-F81F-11D2-BA4B-00A0C93EC93B',
  'ROOT-A': ARCHITECTURES[DEFAULT_ARCH].rootType,
  'ROOT-B': ARCHITECTURES[DEFAULT_ARCH].rootType,
  OEM: '0FC63DAF-8483-4772-8E79-3D69D8477DE4',
  STATE: '0FC63DAF-8483-4772-8E79-3D69D8477DE4',
}

const MIB = 1 << 20
/** Every partition starts and ends at this, for disks with large sectors or erase blocks. */
const ALIGNMENT = MIB
const BIOS_SIZE = MIB
/** Room for the backup table behind the last partition. */
const TAIL = MIB

/** The positions of everything on a disk. They depend only on the sizes and the seed. */
export interface Layout {
  gpt: Gpt
  /** Bytes of the whole disk. */
  size: number
  /** Offset and length in bytes of each partition. */
  parts: Record<Label, { offset: number; size: number }>
}

/**
 * Lays the disk out.
 * @param seed what the identities of disk and partitions follow from: the content of the image
 */
export function planLayout(sizes: Recipe['sizes'], seed: string, arch: Arch = DEFAULT_ARCH): Layout {
  const bytes: Record<Label, number> = {
    BIOS: BIOS_SIZE,
    ESP: sizes.esp,
    'ROOT-A': sizes.slot,
    'ROOT-B': sizes.slot,
    OEM: sizes.oem,
    STATE: sizes.state,
  }
  const partitions: GptPartition[] = []
  const parts = {} as Layout['parts']
  let offset = ALIGNMENT
  for (const label of LABELS) {
    const size = bytes[label]
    if (size <= 0 || size % ALIGNMENT !== 0)
      throw new UserError(`partition ${label}: ${size} bytes are not whole MiB`)
    parts[label] = { offset, size }
    partitions.push({
      type: label.startsWith('ROOT') ? ARCHITECTURES[arch].rootType : TYPES[label],
      uuid: derivedUuid(seed, `partition ${label}`),
      name: label,
      firstLba: offset / SECTOR,
      lastLba: (offset + size) / SECTOR - 1,
      attributes: 0n,
    })
    offset += size
  }
  const size = offset + TAIL
  return { gpt: { diskUuid: derivedUuid(seed, 'disk'), sectors: size / SECTOR, partitions }, size, parts }
}

/**
 * A slot must be this many times the size of its content: releases grow, but the slots of installed machines cannot.
 */
export const GROWTH_FACTOR = 2

/**
 * Refuses a slot that leaves no room for the releases of years to come.
 *
 * @param times how often the content has to fit
 */
export function checkSlotSize(slotSize: number, contentSize: number, times: number = GROWTH_FACTOR): void {
  checkRoom('the root file system with its hash tree', 'slot', slotSize, contentSize, times)
}

/**
 * Refuses an ESP that could not hold both slots' kernels and initrds, and the boot loader, at twice their size.
 *
 * @param microcode its bytes in one initrd. It counts only at today's size, as old processors can be left out of it
 */
export function checkEspSize(espSize: number, bootFilesOfOneSlot: number, loader = 0, microcode = 0): void {
  const content = 2 * (bootFilesOfOneSlot - microcode) + loader + (2 * microcode) / GROWTH_FACTOR
  const what = `the boot loader with two kernels and initrds${microcode > 0 ? ' (microcode at half its size)' : ''}`
  checkRoom(what, 'esp', espSize, content, GROWTH_FACTOR)
}

/** The tables and folders of FAT, the small files of both slots, and a boot loader that is older and larger. */
const ESP_RESERVE = 4 * MIB
/** A partition that is fuller than this gets a warning. */
const FULL_SHARE = 0.9

/**
 * `checkFit` compares a release of fixes with the real partitions: the room that `GROWTH_FACTOR` has kept is for it.
 * Each slot gets half of the ESP, so any two releases that have passed fit beside each other.
 *
 * @param bytes `boot` is one kernel with its initrd
 * @throws UserError if machines could not install it
 */
export function checkFit(
  sizes: Recipe['sizes'],
  bytes: { root: number; boot: number; loader: number },
  tolerate?: Tolerate,
): void {
  for (const [what, place, needed, room] of [
    ['the root file system takes', 'a slot', bytes.root, sizes.slot],
    [
      'two kernels with their initrds take',
      'the ESP',
      2 * bytes.boot,
      sizes.esp - bytes.loader - ESP_RESERVE,
    ],
  ] as const) {
    const finding = `${what} ${Math.ceil(needed / MIB)} MiB, and ${place} has room for ${Math.floor(room / MIB)} MiB`
    if (needed > room) throw new UserError(finding, 'upgrade Orlop, or take a smaller variant')
    if (needed > FULL_SHARE * room) tolerate?.('size', finding)
  }
}

function checkRoom(what: string, key: string, available: number, content: number, times: number): void {
  const needed = Math.ceil((content * times) / MIB)
  if (needed * MIB <= available) return
  const rule = times === 1 ? 'room for that' : `${times} times that, ${needed} MiB`
  throw new UserError(
    `${what} takes ${Math.ceil(content / MIB)} MiB; a ${key} must have ${rule}, but has ${available / MIB} MiB`,
    `raise "sizes.${key}" in image/recipe.json to at least "${needed} MiB"`,
  )
}
