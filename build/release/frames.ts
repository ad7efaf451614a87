import { unpackFrame } from '../../update-engine/release/patch.ts'

const MAGIC = Buffer.from('28b52ffd', 'hex')
const BLOCK_HEAD_BYTES = 3
const REPEATED_BYTE = 1

/** `Stretch` holds one zstd frame with its content, or the bytes between two frames. */
export interface Stretch {
  at: number
  bytes: Buffer
  plain?: Buffer
}

/** `splitFrames` cuts bytes into whole zstd frames and the rest. It needs to know nothing of the file system. */
export function* splitFrames(bytes: Buffer): Generator<Stretch> {
  let done = 0
  for (let at = bytes.indexOf(MAGIC); at >= 0; at = bytes.indexOf(MAGIC, Math.max(done, at + 1))) {
    const frame = frameAt(bytes, at)
    const plain = frame && unpackFrame(frame)
    if (frame === undefined || plain === undefined) continue
    if (at > done) yield { at: done, bytes: bytes.subarray(done, at) }
    yield { at, bytes: frame, plain }
    done = at + frame.length
  }
  if (done < bytes.length) yield { at: done, bytes: bytes.subarray(done) }
}

/** `frameAt` follows the block headers to the end of a frame (RFC 8878, 3.1.1). */
function frameAt(bytes: Buffer, start: number): Buffer | undefined {
  const flags = bytes[start + MAGIC.length] ?? 0
  const isSingleSegment = (flags & 0x20) !== 0
  const windowBytes = isSingleSegment ? 0 : 1
  const dictionaryBytes = [0, 1, 2, 4][flags & 3]!
  const sizeBytes = [isSingleSegment ? 1 : 0, 2, 4, 8][flags >> 6]!
  const checksumBytes = (flags & 4) === 0 ? 0 : 4
  let at = start + MAGIC.length + 1 + windowBytes + dictionaryBytes + sizeBytes
  while (at + BLOCK_HEAD_BYTES <= bytes.length) {
    const head = bytes.readUIntLE(at, BLOCK_HEAD_BYTES)
    at += BLOCK_HEAD_BYTES + (((head >> 1) & 3) === REPEATED_BYTE ? 1 : head >> 3)
    const isLast = (head & 1) !== 0
    if (isLast)
      return at + checksumBytes <= bytes.length ? bytes.subarray(start, at + checksumBytes) : undefined
  }
  return undefined
}
