import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { errorCode } from '#lib/errors.ts'
import { headerBlock } from '#lib/http/header.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { type ByteRange, parseRange } from '../range.ts'

export interface Sent {
  status: number
  bytes: number
}

/** Names that begin with a dot are refused, because such files are still being written. */
const PATH = /^(?:\/[A-Za-z0-9_-][A-Za-z0-9._-]*)+$/
/** The most bytes held in memory for one response. */
const PIECE_BYTES = 256 * 1024
/** A client that takes nothing for so long is gone. */
const STALLED_MS = 60_000

/** Answers with a file of a release folder, or a part of it. Undefined, and nothing is answered, when there is none. */
export async function answerFile(
  folder: string,
  request: Request,
  response: Response,
): Promise<Sent | undefined> {
  const path = request.decodedPath
  await using file = PATH.test(path) ? await openFile(join(folder, path)) : undefined
  if (file === undefined || !(await file.stat()).isFile()) return undefined
  return await sendFile(file, request, response)
}

async function sendFile(file: FileHandle, request: Request, response: Response): Promise<Sent> {
  const { size, ino, mtimeNs } = await file.stat({ bigint: true })
  const length = Number(size)
  // Release files are replaced, never modified in place, so new content gets a new tag.
  const tag = `"${ino.toString(16)}-${mtimeNs.toString(16)}"`
  // Documents may get further signatures; what they name never changes.
  const isDocument = request.decodedPath.endsWith('.json')
  const headers = headerBlock([
    ['ETag', tag],
    ['Accept-Ranges', 'bytes'],
    ['Cache-Control', isDocument ? 'max-age=60' : 'max-age=31536000, immutable'],
    ['Content-Type', isDocument ? 'application/json' : 'application/octet-stream'],
  ])
  if (request.header('if-none-match') === tag) {
    response.end(304, headers)
    return { status: 304, bytes: 0 }
  }
  const condition = request.header('if-range')
  const isSame = condition === undefined || condition === tag
  const range = isSame ? parseRange(request.header('range'), length) : undefined
  if (range === 'unsatisfiable') {
    response.end(416, headers + headerBlock([['Content-Range', `bytes */${length}`]]))
    return { status: 416, bytes: 0 }
  }
  const { start, end } = range ?? { start: 0, end: length }
  const status = range === undefined ? 200 : 206
  const place =
    range === undefined ? '' : headerBlock([['Content-Range', `bytes ${start}-${end - 1}/${length}`]])
  response.start(status, headers + place, end - start)
  const bytes = request.method === 'HEAD' ? 0 : await sendBody(file, { start, end }, response)
  if (bytes < end - start && request.method !== 'HEAD') response.abort()
  else response.finish()
  return { status, bytes }
}

/**
 * Sends no faster than the client reads. Gives the bytes that were sent: fewer when it went away, or the file shrank.
 */
async function sendBody(file: FileHandle, { start, end }: ByteRange, response: Response): Promise<number> {
  let at = start
  while (at < end && !response.isGone) {
    const piece = Buffer.allocUnsafeSlow(Math.min(PIECE_BYTES, end - at))
    const { bytesRead } = await file.read(piece, 0, piece.length, at)
    if (bytesRead === 0) break
    at += bytesRead
    if (!response.write(piece.subarray(0, bytesRead)) && !(await hasRoom(response))) break
  }
  return at - start
}

function hasRoom(response: Response): Promise<boolean> {
  return new Promise(resolve => {
    const done = (isThere: boolean): void => {
      clearTimeout(timer)
      response.onDrain = response.onClose = undefined
      resolve(isThere)
    }
    const timer = setTimeout(() => done(false), STALLED_MS)
    response.onDrain = () => done(true)
    response.onClose = () => done(false)
  })
}

async function openFile(path: string): Promise<FileHandle | undefined> {
  try {
    return await open(path, 'r')
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'ELOOP'].includes(errorCode(error) ?? '')) return undefined
    throw error
  }
}
