import { UserError } from '#lib/errors.ts'

/**
 * `readStdin` reads the standard input to its end. /dev/stdin cannot be opened when it is a socket, as it is for the
 * children of many programs.
 */
export async function readStdin(bytesMax: number): Promise<Buffer> {
  const pieces: Buffer[] = []
  let bytes = 0
  for await (const piece of process.stdin as AsyncIterable<Buffer>) {
    bytes += piece.length
    if (bytes > bytesMax) throw new UserError(`the input is larger than the limit of ${bytesMax} bytes`)
    pieces.push(piece)
  }
  return Buffer.concat(pieces)
}
