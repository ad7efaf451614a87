import { open, realpath } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import type { Disk } from '../disks.ts'
import { decodeTable, type Entry } from '../gpt.ts'
import { judgeKept, type Named } from '../keep.ts'
import { HEAD_BYTES } from '../write.ts'
import type { StorageStep } from './config.ts'
import { readFully } from './target.ts'

const BOOT_DISK = '/dev/disk/by-id/coreos-boot-disk'

/** `findKept` returns the partitions of a disk that a configuration names. @throws UserError if one cannot be kept */
export async function findKept(
  disk: Disk,
  steps: readonly StorageStep[] | 'unknown',
  imageBytes: number,
): Promise<Entry[]> {
  const named = steps === 'unknown' ? steps : await namedOn(disk, steps)
  if (named !== 'unknown' && named.length === 0) return []
  const verdict = judgeKept(await readTable(disk), named, disk, imageBytes)
  if (verdict.action === 'install') return verdict.kept
  throw new UserError(
    `${disk.path}: ${verdict.why}`,
    'nothing was written; copy the data elsewhere, then erase the disk with wipefs --all',
  )
}

async function readTable(disk: Disk): Promise<ReturnType<typeof decodeTable>> {
  await using file = await open(disk.path, 'r')
  const primary = decodeTable(await readFully(file, 0, HEAD_BYTES), 'primary', disk)
  // A backup alone is left over from a table that was erased or replaced by an MBR.
  if (primary !== 'damaged') return primary
  const backup = decodeTable(await readFully(file, disk.size - HEAD_BYTES, HEAD_BYTES), 'backup', disk)
  return backup === 'none' ? primary : backup
}

async function namedOn({ path, parts }: Disk, steps: readonly StorageStep[]): Promise<Named[]> {
  const resolve = async (name: string) => (await unlessAbsent(realpath(name))) ?? name
  const named: Named[] = []
  const elsewhere = new Set<string>()
  for (const { device = '', partitions } of steps) {
    if (partitions === undefined) continue
    if (device === BOOT_DISK || (await resolve(device)) === path)
      named.push(...partitions.filter(one => one.present))
    else for (const { label } of partitions) elsewhere.add(`/dev/disk/by-partlabel/${label}`)
  }
  // A file system, array or volume may be on a partition that was made by hand.
  for (const name of steps.flatMap(({ device, devices }) => device ?? devices ?? [])) {
    const node = await resolve(name)
    if (name.startsWith(`${BOOT_DISK}-part`) || (parts.includes(node) && !elsewhere.has(name)))
      named.push({ number: Number(/\d*$/.exec(node)![0]) })
  }
  return named
}
