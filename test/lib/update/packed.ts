import { constants, zstdCompressSync } from 'node:zlib'
import { VERITY_BLOCK } from '../../../update-engine/slots/verity.ts'
import { blocksOf } from './machine.ts'

/** `textOf` returns 40 KiB that compress to about a half. The same number gives the same text. */
export function textOf(number: number): string {
  return blocksOf([0, 1, 2, 3, 4].map(block => 100_000 + number * 5 + block)).toString('hex')
}

/** `packedImage` lays texts out as erofs does: each in a zstd frame that ends at a block's end, among other blocks. */
export function packedImage(texts: readonly string[], params: Record<number, number> = {}): Buffer {
  const clusters = texts.flatMap((text, index) => {
    const frame = zstdCompressSync(text, { params: { [constants.ZSTD_c_compressionLevel]: 15, ...params } })
    const others = blocksOf(Array.from({ length: 12 }, (_, block) => index * 12 + block))
    return [Buffer.alloc(-frame.length & (VERITY_BLOCK - 1)), frame, others]
  })
  return Buffer.concat(clusters)
}
