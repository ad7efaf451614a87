import { crc32 } from 'node:zlib'
import { UserError } from '#lib/errors.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type { Env } from '../../env.ts'
import type { StoreExport } from '../../mvcc/hosted.ts'
import type { Mark } from '../../wal/record.ts'
import { ContentsWriter } from '../contents.ts'
import type { StateMachine } from '../machine.ts'
import type { SnapshotExport } from '../service-v3.ts'
import { Sessions } from '../sessions.ts'

/*
 * A backup of the whole state as one stream (docs/protocols/etcd.md, "Backups"). Numbers are little-endian.
 *
 *   "orlop etcd snapshot 1\n" │ term 8 │ index 8 │ length of the contents 8 │ length of the store 8 │ CRC-32 of the
 *   contents 4 │ CRC-32 of all before 4 │ contents, as in a snapshot file │ the store's export │ zeros
 */
const FAMILY = 'orlop etcd snapshot '
export const EXPORT_MAGIC = `${FAMILY}1\n`
const NUMBERS = ['term', 'index', 'contentsBytes', 'storeBytes'] as const
const CHECKS_AT = EXPORT_MAGIC.length + 8 * NUMBERS.length
export const EXPORT_HEAD_BYTES = CHECKS_AT + 8
/** The original's `etcdctl snapshot save` refuses a file whose data is not a multiple of this. */
const BLOCK_BYTES = 512

export interface ExportHead extends Mark {
  contentsBytes: number
  /** 0 if the store is empty. */
  storeBytes: number
  contentsCrc: number
}

/** `exportBytes` returns the length of a whole export, with its padding. */
export function exportBytes({ contentsBytes, storeBytes }: ExportHead): number {
  return Math.ceil((EXPORT_HEAD_BYTES + contentsBytes + storeBytes) / BLOCK_BYTES) * BLOCK_BYTES
}

/** @throws UserError with the reason alone, for bytes that are not the head of an export of this version */
export function decodeExportHead(bytes: Buffer): ExportHead {
  const text = bytes.toString('latin1', 0, EXPORT_MAGIC.length)
  if (!text.startsWith(FAMILY)) throw new UserError('it is not a snapshot of this etcd')
  if (bytes.length < EXPORT_HEAD_BYTES) throw new UserError('it is cut off')
  if (text !== EXPORT_MAGIC) throw new UserError('it is of a newer version of etcd')
  if (crc32(bytes.subarray(0, CHECKS_AT + 4)) !== bytes.readUInt32LE(CHECKS_AT + 4))
    throw new UserError('its head is damaged')
  const head = {
    term: 0,
    index: 0,
    contentsBytes: 0,
    storeBytes: 0,
    contentsCrc: bytes.readUInt32LE(CHECKS_AT),
  }
  for (const [at, name] of NUMBERS.entries())
    head[name] = Number(bytes.readBigUInt64LE(EXPORT_MAGIC.length + 8 * at))
  return head
}

/** `encodeExportHead` returns the first bytes of an export. */
export function encodeExportHead(head: ExportHead): Buffer {
  const bytes = Buffer.alloc(EXPORT_HEAD_BYTES)
  let at = bytes.write(EXPORT_MAGIC, 'latin1')
  for (const name of NUMBERS) at = bytes.writeBigUInt64LE(BigInt(head[name]), at)
  at = bytes.writeUInt32LE(head.contentsCrc, at)
  bytes.writeUInt32LE(crc32(bytes.subarray(0, at)), at)
  return bytes
}

/**
 * `startExport` captures the state of this moment. The length must be known first, so the v2 keys are written to
 * memory, one chunk a turn. The segments are read as the caller asks for them.
 */
export function startExport(
  machine: StateMachine,
  mark: Mark,
  env: Pick<Env, 'setTimer'>,
  done: (result: SnapshotExport) => void,
): void {
  const capture = machine.v3.capture()
  const store = capture?.frozen?.export()
  capture?.frozen?.release()
  const writer = new ContentsWriter(new Sessions(), machine.store, capture?.part)
  const contents: Uint8Array[] = []
  let contentsCrc = 0
  const step = (): void => {
    const { done: isWritten, value } = writer.next()
    if (isWritten === true) {
      const head = { ...mark, contentsBytes: writer.bytes, storeBytes: store?.totalBytes ?? 0, contentsCrc }
      done(new Export(head, contents, store, env))
      return
    }
    contents.push(value)
    contentsCrc = crc32(value, contentsCrc)
    env.setTimer(0, step)
  }
  env.setTimer(0, step)
}

class Export implements SnapshotExport {
  readonly totalBytes: number
  readonly #env: Pick<Env, 'setTimer'>
  /** The pieces in memory that come next, the first one last. */
  #pieces: Uint8Array[]
  #store: StoreExport | undefined
  #padding: Uint8Array | undefined

  constructor(
    head: ExportHead,
    contents: Uint8Array[],
    store: StoreExport | undefined,
    env: Pick<Env, 'setTimer'>,
  ) {
    this.totalBytes = exportBytes(head)
    this.#env = env
    this.#pieces = [encodeExportHead(head), ...contents].reverse()
    this.#store = store
    const paddingBytes = this.totalBytes - EXPORT_HEAD_BYTES - head.contentsBytes - head.storeBytes
    this.#padding = paddingBytes > 0 ? new Uint8Array(paddingBytes) : undefined
  }

  next(done: (piece: Uint8Array | undefined | Status) => void): void {
    const store = this.#store
    if (this.#pieces.length > 0 || store === undefined) {
      const piece = this.#pieces.pop() ?? this.#takePadding()
      this.#env.setTimer(0, () => done(piece))
      return
    }
    store.next((error, piece) => {
      if (error !== undefined) return done(new Status(CODE.internal, `etcdserver: ${error.message}`))
      if (piece === undefined) this.close()
      done(piece ?? this.#takePadding())
    })
  }

  close(): void {
    this.#pieces = []
    this.#store?.close()
    this.#store = undefined
  }

  #takePadding(): Uint8Array | undefined {
    const padding = this.#padding
    this.#padding = undefined
    return padding
  }
}
