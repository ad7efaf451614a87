import { open } from 'node:fs/promises'
import { JOURNAL } from '../../disk/host/disk.ts'
import { withDisk } from '../../disk/host/read.ts'
import { derivedUuid } from '../../disk/uuid.ts'
import { makeExt4, putExt4File } from '../../fs/ext4.ts'
import { writeFully } from '../../fs/host/sparse.ts'
import type { BuildContext } from '../../host/parts.ts'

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
  const disk = await open(image, 'r+')
  try {
    await writeFully(disk, Buffer.alloc(size), offset)
  } finally {
    await disk.close()
  }
  await makeExt4(tools, {
    ...{ image, offset, size, label: 'OEM', time: file.time, journal: JOURNAL.oem },
    uuid: derivedUuid(seed, `OEM with ${file.name}`),
    hashSeed: derivedUuid(seed, `hash seed of OEM with ${file.name}`),
  })
  await putExt4File(tools, { image, offset, ...file })
}
