import { mkdir, open, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { writeFully } from '#lib/host/files.ts'
import { JOURNAL } from '../../disk/host/disk.ts'
import { withDisk } from '../../disk/host/read.ts'
import { derivedUuid } from '../../disk/uuid.ts'
import { makeExt4, putExt4File } from '../../fs/ext4.ts'
import { readExactly } from '../../fs/host/sparse.ts'
import type { BuildContext } from '../../host/parts.ts'

export interface OemFile {
  /** Below the partition's top, with one folder at most. */
  path: string
  bytes: Uint8Array
  mode: number
}

const BLOCK_BYTES = 4096
/** `s_free_blocks_count_lo` in the superblock of ext4. */
const FREE_BLOCKS_OFFSET = 1024 + 12
/** For folders and extent trees. */
const SPARE_BLOCKS = 8

/**
 * Adds files to the OEM partition of a copy of the disk `like`.
 *
 * @param work a folder for copies of the files, and their time in seconds since the epoch
 * @throws UserError when they do not fit
 */
export async function addToOem(
  { image, like }: { image: string; like: string },
  files: readonly OemFile[],
  work: { folder: string; time: number },
  { tools }: Pick<BuildContext, 'tools'>,
): Promise<void> {
  const { offset, free } = await withDisk(like, tools, async disk => {
    const { offset } = disk.partition('OEM')
    return { offset, free: (await readExactly(disk.file, offset + FREE_BLOCKS_OFFSET, 4)).readUInt32LE() }
  })
  const needed = files.reduce((sum, { bytes }) => sum + Math.ceil(bytes.length / BLOCK_BYTES), SPARE_BLOCKS)
  const kib = (blocks: number) => `${(blocks * BLOCK_BYTES) / 1024} KiB`
  if (needed > free)
    throw new UserError(
      `the files for the OEM partition take ${kib(needed)}, and it has room for ${kib(free)}`,
      'compress the user data with gzip, or raise "sizes.oem" in image/recipe.json',
    )
  const folder = join(work.folder, 'oem')
  for (const { path, bytes, mode } of files) {
    await mkdir(dirname(join(folder, path)), { recursive: true })
    await writeFile(join(folder, path), bytes, { mode: 0o600 })
    await putExt4File(tools, { image, offset, folder, name: path, time: work.time, mode })
  }
}

/**
 * Replaces the OEM partition of a disk by one with a single file, and leaves everything else as it is.
 *
 * @param image the disk, whose partitions are those of `like`
 * @param file its folder on this host, its name in both places, and its time in seconds since the epoch
 */
export async function replaceOem(
  { image, like }: { image: string; like: string },
  file: { folder: string; name: string; time: number },
  { tools }: Pick<BuildContext, 'tools'>,
): Promise<void> {
  const { offset, size, seed } = await withDisk(like, tools, async disk => ({
    ...disk.partition('OEM'),
    seed: disk.gpt.diskUuid,
  }))
  {
    await using disk = await open(image, 'r+')
    await writeFully(disk, Buffer.alloc(size), offset)
  }
  await makeExt4(tools, {
    image,
    offset,
    size,
    label: 'OEM',
    time: file.time,
    journal: JOURNAL.oem,
    uuid: derivedUuid(seed, `OEM with ${file.name}`),
    hashSeed: derivedUuid(seed, `hash seed of OEM with ${file.name}`),
  })
  await putExt4File(tools, { image, offset, ...file })
}
