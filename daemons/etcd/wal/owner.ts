import type { Disk } from '../member/env.ts'
import { frameBytes } from './frame.ts'
import { History } from './history.ts'
import { NO_MARK } from './open.ts'
import { HEAD_BODY_BYTES, type Identity, readBody } from './record.ts'
import { readSegment } from './segment-reader.ts'

/** `readOwner` reads the ids in the head of a segment. It answers undefined on any failure, which `openLog` explains. */
export function readOwner(disk: Disk, path: string, done: (owner: Identity | undefined) => void): void {
  disk.open(path, { create: false }, (error, file) => {
    if (error !== undefined) return done(undefined)
    const history = new History(NO_MARK)
    readSegment({
      file,
      size: frameBytes(HEAD_BODY_BYTES),
      chain: undefined,
      onBody: (bytes, start, end) => readBody(bytes, start, end, history),
      onEnd: () => file.close(() => done(history.identity)),
    })
  })
}
