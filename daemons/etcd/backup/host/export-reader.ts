import { crc32 } from 'node:zlib'
import { UserError } from '#lib/errors.ts'
import type { DiskError } from '../../env.ts'
import { ContentsReader } from '../../member/contents.ts'
import type { StateMachine } from '../../member/machine.ts'
import { decodeExportHead, EXPORT_HEAD_BYTES, exportBytes } from '../../member/v3/export.ts'
import type { Frozen, HostedStore } from '../../mvcc/hosted.ts'
import type { Mark } from '../../wal/record.ts'
import { answerOf } from './target.ts'

/** An `ExportSource` is the stream of `V3Service.exportSnapshot`. Bytes after its end are not read. */
export interface ExportSource {
  /** The file's name, for messages. */
  name: string
  bytes: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

export interface Loaded extends Mark {
  sizeBytes: number
}

/**
 * `loadExport` reads an export into an empty state machine, whose store gets the segments.
 *
 * @throws UserError for an export that is damaged, cut off or of another version
 */
export async function loadExport({ name, bytes }: ExportSource, machine: StateMachine): Promise<Loaded> {
  const input = new Input(bytes)
  try {
    return await load(input, machine)
  } catch (error) {
    const { code, message } = error as DiskError
    const isDamage = error instanceof UserError || code === 'ECORRUPT' || code === 'EVERSION'
    throw isDamage ? new UserError(`cannot use the snapshot ${name}: ${message}`) : error
  } finally {
    await input.close()
  }
}

async function load(input: Input, machine: StateMachine): Promise<Loaded> {
  const head = decodeExportHead(Buffer.concat(await collect(input.upTo(EXPORT_HEAD_BYTES))))
  // The checksum comes first, so that damage is never parsed.
  const pieces = await collect(input.exactly(head.contentsBytes))
  if (pieces.reduce((crc, piece) => crc32(piece, crc), 0) !== head.contentsCrc)
    throw new UserError('its v2 keys or its users are damaged')
  const reader = new ContentsReader()
  for (const piece of pieces) reader.push(piece)
  const contents = reader.finish()
  const imported =
    head.storeBytes === 0 ? undefined : await receive(input.exactly(head.storeBytes), machine.v3.store)
  machine.restore({ ...contents, imported })
  imported?.release()
  return { term: head.term, index: head.index, sizeBytes: exportBytes(head) }
}

async function receive(pieces: AsyncIterable<Uint8Array>, store: HostedStore): Promise<Frozen> {
  const target = store.receive()
  try {
    for await (const piece of pieces) await answerOf<void>(done => target.write(piece, done))
  } catch (error) {
    target.abort()
    throw error
  }
  return await answerOf(done => target.finish(done))
}

async function collect(pieces: AsyncIterable<Uint8Array>): Promise<Uint8Array[]> {
  const all: Uint8Array[] = []
  for await (const piece of pieces) all.push(piece)
  return all
}

/** `Input` cuts a stream into sections of given lengths. */
class Input {
  readonly #source: AsyncIterator<Uint8Array> | Iterator<Uint8Array>
  #rest: Uint8Array = new Uint8Array(0)

  constructor(bytes: ExportSource['bytes']) {
    this.#source = Symbol.asyncIterator in bytes ? bytes[Symbol.asyncIterator]() : bytes[Symbol.iterator]()
  }

  /** `upTo` returns the number of bytes that were missing. */
  async *upTo(length: number): AsyncGenerator<Uint8Array, number> {
    let left = length
    while (left > 0) {
      if (this.#rest.length === 0) {
        const next = await this.#source.next()
        if (next.done === true) break
        this.#rest = next.value
      }
      const piece = this.#rest.subarray(0, left)
      this.#rest = this.#rest.subarray(piece.length)
      left -= piece.length
      yield piece
    }
    return left
  }

  async *exactly(length: number): AsyncGenerator<Uint8Array> {
    if ((yield* this.upTo(length)) > 0) throw new UserError('it is cut off')
  }

  async close(): Promise<void> {
    await this.#source.return?.()
  }
}
