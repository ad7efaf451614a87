import { basename } from 'node:path'
import { promisify } from 'node:util'
import { constants, zstdCompress } from 'node:zlib'
import { replaceFile } from '#lib/host/durable.ts'
import {
  encodeInstallList,
  type InstallList,
  originOf,
  PIECE_BYTES,
  pieceSize,
} from '../../../update-engine/install/pieces.ts'
import { isZeros, sha256 } from '../../../update-engine/install/unpack.ts'
import type { SlotContent } from '../../disk/host/disk.ts'
import { withDisk } from '../../disk/host/read.ts'
import { readExactly } from '../../fs/host/sparse.ts'
import type { BuildContext } from '../../host/parts.ts'

/** Most of it is compressed already: the kernel and its initrd. */
const ZSTD_LEVEL = 9

/**
 * Writes what a machine that runs from memory needs to put its system on a disk: the pieces of the image that it lacks,
 * in one file. @returns the list of all pieces, which it trusts
 */
export async function writeInstallFile(
  out: string,
  { raw, slot }: { raw: string; slot: SlotContent },
  { tools, signal }: Pick<BuildContext, 'tools' | 'signal'>,
): Promise<string> {
  return await withDisk(raw, tools, async disk => {
    const { size } = await disk.file.stat()
    const root = { offset: disk.partition('ROOT-A').offset, size: slot.root.size }
    const pieces: InstallList['pieces'] = []
    const fetched: Buffer[] = []
    for (let index = 0; index * PIECE_BYTES < size; index++) {
      signal?.throwIfAborted()
      const piece = await readExactly(disk.file, index * PIECE_BYTES, pieceSize({ size }, index))
      pieces.push(isZeros(piece) ? undefined : sha256(piece))
      if (originOf({ pieces, root }, index) === 'file') fetched.push(piece)
    }
    const packed = await promisify(zstdCompress)(Buffer.concat(fetched), {
      params: { [constants.ZSTD_c_compressionLevel]: ZSTD_LEVEL, [constants.ZSTD_c_checksumFlag]: 1 },
    })
    await replaceFile(out, packed)
    const file = { name: basename(out), size: packed.length, sha256: sha256(packed) }
    const state = disk.partition('STATE')
    return encodeInstallList({ version: slot.version, size, root, state, file, pieces })
  })
}
