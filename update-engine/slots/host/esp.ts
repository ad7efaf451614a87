import { mkdir, open, readdir, realpath, stat, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { readIfThere, readUpTo, unlessAbsent, writeFully } from '#lib/host/files.ts'
import { withLock } from '#lib/host/flock.ts'
import { tryTool } from '#lib/host/run.ts'
import { BLOCK_BYTES } from '../grubenv.ts'
import type { SlotName } from '../state.ts'

/** The initrd leaves the partitions of the boot disk under these names. */
const ESP_DEVICE = '/run/orlop/dev/esp'
const MOUNT_POINT = '/run/orlop/esp'
const ENVIRONMENT = 'grub/grubenv'
/** Two programs that mount the ESP at once would share the mount, and one would end it for both. */
const LOCK = '/run/orlop/esp.lock'
/** A copy of the block for those who may not mount: as it was when a program of ours last changed it. */
const PUBLISHED = '/run/orlop/grubenv'
/** The files that GRUB needs to boot a slot. */
const BOOT_FILES = ['slot.cfg', 'vmlinuz', 'initrd']
/** A FAT file system on a sane disk mounts at once; a disk that hangs must not hang the boot. */
const MOUNT_TIMEOUT_MS = 30_000

/** An opened EFI system partition: a mounted one, or a folder in tests. */
export interface Esp {
  readonly folder: string
  /** The environment block as it is; empty when there is none. */
  readEnvironment(): Promise<Uint8Array>
  writeEnvironment(block: Uint8Array): Promise<void>
  /** `holdsSystem` tells whether the slot has all that GRUB needs to start it. */
  holdsSystem(slot: SlotName): Promise<boolean>
}

/** Calls `use` with the ESP found at `folder`. */
export async function withEspFolder<T>(folder: string, use: (esp: Esp) => Promise<T>): Promise<T> {
  return await use(espAt(folder))
}

/**
 * Mounts the ESP of the boot disk for as long as `use` runs. It stays unmounted otherwise, so that a power cut cannot
 * corrupt it.
 */
export async function withEsp<T>(access: 'ro' | 'rw', use: (esp: Esp) => Promise<T>): Promise<T> {
  const device = await findDevice()
  await mkdir(MOUNT_POINT, { recursive: true, mode: 0o700 })
  const options = `${access},nodev,nosuid,noexec,umask=077,tz=UTC`
  return await withLock(LOCK, async () => {
    await runTool('mount', ['-t', 'vfat', '-o', options, device, MOUNT_POINT])
    try {
      const esp = espAt(MOUNT_POINT)
      const result = await use(esp)
      if (access === 'rw') await replaceFile(PUBLISHED, await esp.readEnvironment())
      return result
    } finally {
      await runTool('umount', [MOUNT_POINT])
    }
  })
}

/**
 * Frees the lost clusters that power cuts leave on the ESP, which repeated kernel copies would otherwise fill. fsck.fat
 * turns them into files, which are then deleted.
 */
export async function repairEsp(): Promise<void> {
  const device = await findDevice()
  // Status 1: there was something to repair.
  await withLock(LOCK, () => runTool('fsck.fat', ['-a', device], [1]))
  await withEsp('rw', removeRecovered)
}

/** `removeRecovered` deletes the files that fsck.fat has made of lost clusters. */
export async function removeRecovered({ folder }: Pick<Esp, 'folder'>): Promise<void> {
  const found = (await readdir(folder)).filter(name => /^fsck\d{4}\.rec$/i.test(name))
  for (const name of found) await unlink(join(folder, name))
  if (found.length > 0) await syncDirectory(folder)
}

async function findDevice(): Promise<string> {
  const device = await unlessAbsent(realpath(ESP_DEVICE))
  if (device !== undefined) return device
  throw new UserError(`${ESP_DEVICE} is missing`, 'this machine was not started from an Orlop disk')
}

/**
 * The environment block as any user may read it.
 *
 * @throws UserError when nothing was published since the start
 */
export async function readPublishedEnvironment(): Promise<Uint8Array> {
  const block = await readIfThere(PUBLISHED)
  if (block !== undefined) return block
  throw new UserError('only root can look at the boot slots before this boot is marked good', 'use sudo')
}

async function runTool(program: string, args: string[], accepted: readonly number[] = []): Promise<void> {
  const { status, stderr } = await tryTool(program, args, { timeoutMs: MOUNT_TIMEOUT_MS })
  if (status === 0 || accepted.includes(status)) return
  throw new UserError(`${program} ${args.join(' ')} failed: ${stderr || `exit status ${status}`}`)
}

function espAt(folder: string): Esp {
  const path = join(folder, ENVIRONMENT)
  return {
    folder,
    readEnvironment: async () => (await readIfThere(path)) ?? new Uint8Array(),
    writeEnvironment: async block => {
      if ((await readIfThere(path))?.length === BLOCK_BYTES) await overwrite(path, block)
      else await replaceFile(path, block) // nothing that GRUB could read is lost if this is torn
    },
    holdsSystem: async slot => {
      const files = await Promise.all(BOOT_FILES.map(name => unlessAbsent(stat(join(folder, slot, name)))))
      return files.every(file => file !== undefined && file.size > 0)
    },
  }
}

/**
 * Writes the block over the old one, in the same sectors. GRUB writes its tries there too and can not follow a file
 * that moved; and on FAT a rename is not atomic, but a write of one sector is.
 */
async function overwrite(path: string, block: Uint8Array): Promise<void> {
  await using file = await open(path, 'r+')
  await writeFully(file, block, 0)
  await file.datasync()
  const back = Buffer.alloc(BLOCK_BYTES)
  await readUpTo(file, back, 0)
  if (!back.equals(block)) throw new UserError(`${path} differs from what was written`, 'the disk is failing')
}
