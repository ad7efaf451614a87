import { createHash } from 'node:crypto'
import { SnapshotRequestSchema, SnapshotResponseSchema } from '#lib/etcd/v3/generated/maintenance_pb.js'
import type { Call, Method } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import type { SnapshotExport } from '../member/service-v3.ts'
import { asRoot } from './access.ts'
import type { RpcContext } from './context.ts'
import { decode, encode, headerOf } from './method.ts'

const BLOB_BYTES_MAX = 32 * 1024

/** `snapshotMethod` streams a backup, and then its SHA-256. */
export function snapshotMethod(context: RpcContext, version: string): Method {
  return {
    takes: 'one',
    run(bytes, call) {
      decode(SnapshotRequestSchema, bytes)
      asRoot(context, call, () => {
        const header = headerOf(context)
        context.v3.exportSnapshot(backup => {
          if (backup instanceof Status) call.end(backup)
          else if (call.isOver) backup.close()
          else
            stream(backup, call, (blob, remaining) =>
              encode(SnapshotResponseSchema, { header, remainingBytes: BigInt(remaining), blob, version }),
            )
        })
      })
    },
  }
}

/** `stream` reads the next piece from the disk only when the client has taken the last one. */
function stream(
  backup: SnapshotExport,
  call: Call,
  responseOf: (blob: Uint8Array, remaining: number) => Uint8Array,
): void {
  const hash = createHash('sha256')
  let remaining = backup.totalBytes
  let isReading = false
  const take = (piece: Uint8Array | Status | undefined): void => {
    isReading = false
    if (call.isOver || !(piece instanceof Uint8Array)) {
      backup.close()
      if (piece === undefined) call.send(responseOf(hash.digest(), 0))
      call.end(piece instanceof Status ? piece : undefined)
      return
    }
    hash.update(piece)
    for (let at = 0; at < piece.length; at += BLOB_BYTES_MAX) {
      const blob = piece.subarray(at, at + BLOB_BYTES_MAX)
      remaining -= blob.length
      call.send(responseOf(blob, remaining))
    }
    readOn()
  }
  const readOn = (): void => {
    if (isReading || call.isFull || call.isOver) return
    isReading = true
    backup.next(take)
  }
  call.onDrain = readOn
  call.onCancel = () => {
    if (!isReading) backup.close()
  }
  readOn()
}
