import type { Chunk } from '../../update-engine/release/chunks.ts'

/** A run of consecutive blocks of an image. */
export interface Piece {
  start: number
  blocks: number
}

/**
 * `lackingPieces` lists the pieces of an image that the known chunks do not cover. It merges nearby pieces, across
 * wider gaps if needed, so that there are at most `piecesMax`.
 *
 * @param known hashes of chunks, in hex
 */
export function lackingPieces(
  chunks: readonly Chunk[],
  known: ReadonlySet<string>,
  piecesMax: number,
): Piece[] {
  const pieces: Piece[] = []
  let at = 0
  for (const { blocks, sha256 } of chunks) {
    if (!known.has(sha256.toString('hex'))) pieces.push({ start: at, blocks })
    at += blocks
  }
  for (let gapMax = 0; ; gapMax = gapMax * 2 + 1) {
    const joined = join(pieces, gapMax)
    if (joined.length <= Math.max(1, piecesMax)) return joined
  }
}

function join(pieces: readonly Piece[], gapMax: number): Piece[] {
  const joined: Piece[] = []
  for (const { start, blocks } of pieces) {
    const last = joined.at(-1)
    if (last !== undefined && start - (last.start + last.blocks) <= gapMax)
      last.blocks = start + blocks - last.start
    else joined.push({ start, blocks })
  }
  return joined
}
