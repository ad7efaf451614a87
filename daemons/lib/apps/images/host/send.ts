import { pipeline } from 'node:stream'
import { createGzip } from 'node:zlib'
import type { HeldBody, LayersBody } from '../../shapes.ts'
import type { SavedImage } from './saved.ts'

/** Higher levels cost twice the time for a few bytes in a hundred. */
const GZIP_LEVEL = 3
/** appd's status when Docker refuses an archive. */
const REFUSED = 422

/** `Receiver` is the API of another appd. */
export interface Receiver {
  ask(path: string, body: LayersBody): Promise<HeldBody>
  upload(path: string, bytes: AsyncIterable<Uint8Array>): Promise<unknown>
  /** Returns the status of an answer that an error stands for. */
  statusOf(error: unknown): number | undefined
}

export interface Sent {
  layers: number
  /** As they travelled, compressed. */
  bytes: number
}

/**
 * `sendImage` sends the layers that a machine lacks. It returns undefined if the machine has the image.
 *
 * @param progress gets the share of the archive that has gone, from 0 to 1
 */
export async function sendImage(
  image: SavedImage,
  reference: string,
  receiver: Receiver,
  progress: (share: number) => void = () => {},
): Promise<Sent | undefined> {
  const held = await receiver.ask('/v1/images/layers', { reference, layers: image.layers })
  if (held.hasImage) return undefined
  const send = async (skipped: number): Promise<Sent> => {
    let [read, bytes] = [0, 0]
    const plain = counted(image.archive(reference, skipped), length => {
      read += length
      progress(Math.min(1, read / (image.bytes(skipped) + 1)))
    })
    // The reader of the last stream gets any error.
    const packed = pipeline(plain, createGzip({ level: GZIP_LEVEL }), () => {})
    await receiver.upload(
      `/v1/images?reference=${encodeURIComponent(reference)}`,
      counted(packed, length => (bytes += length)),
    )
    return { layers: image.layers.length - skipped, bytes }
  }
  return await send(held.layers).catch(error => {
    // Somebody may have removed the lower layers meanwhile.
    if (held.layers === 0 || receiver.statusOf(error) !== REFUSED) throw error
    return send(0)
  })
}

async function* counted(chunks: AsyncIterable<Uint8Array>, count: (length: number) => void) {
  for await (const chunk of chunks) {
    count(chunk.length)
    yield chunk
  }
}
