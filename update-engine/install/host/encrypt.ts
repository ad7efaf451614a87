import { chmod, mkdir, mkdtemp, open, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { readFully } from '#lib/host/files.ts'
import { tryTool } from '#lib/host/run.ts'
import { type InstallList, PIECE_BYTES, pieceSize } from '../pieces.ts'
import { isZeros, sha256 } from '../unpack.ts'
import { FOLDER, foldersAbove, type StateFile, stateOf } from './state.ts'

const MAKE = '/usr/lib/orlop/encryption/make'

/**
 * `encryptState` replaces the STATE of an image by an encrypted one with these files. It does so in memory, so that
 * the disk never holds them in the clear, and a TPM that fails does so before the first write.
 *
 * @param pieces those of the image that are not empty; the ones of STATE are replaced
 * @param options `program` replaces the image's script, for tests
 * @throws UserError when the machine has no TPM, or its variant no cryptsetup
 */
export async function encryptState(
  list: InstallList,
  pieces: Map<number, Buffer>,
  files: readonly StateFile[],
  { isUnattended, program = MAKE }: { isUnattended: boolean; program?: string | undefined },
): Promise<{ list: InstallList; recoveryKey: string }> {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-install-'))
  try {
    const [image, tree] = [join(folder, 'state'), join(folder, 'files')]
    await layOut(tree, files)
    await using file = await open(image, 'wx+', 0o600)
    await file.truncate(list.state.size)
    const made = await tryTool(program, [image, tree, ...(isUnattended ? ['--unattended'] : [])])
    if (made.status !== 0)
      throw new UserError(
        `cannot encrypt STATE: ${made.stderr.split('\n').at(-1)}`,
        'nothing was written; it takes the default image or metal, and a TPM 2.0 that is enabled in the firmware',
      )
    const sums = [...list.pieces]
    const { first, last } = stateOf(list)
    const piece = Buffer.alloc(PIECE_BYTES)
    for (let index = first; index <= last; index++) {
      // The first and the last piece may hold the neighbours of STATE too.
      const bytes = piece.fill(0).subarray(0, pieceSize(list, index))
      pieces.get(index)?.copy(bytes)
      const at = index * PIECE_BYTES - list.state.offset
      await readFully(file, bytes.subarray(Math.max(-at, 0), list.state.size - at), Math.max(at, 0))
      sums[index] = isZeros(bytes) ? undefined : sha256(bytes)
      if (sums[index] === undefined) pieces.delete(index)
      else pieces.set(index, Buffer.from(bytes))
    }
    return { list: { ...list, pieces: sums }, recoveryKey: made.stdout.toString().trim() }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** `layOut` sets each mode, because the caller's umask must not reach the machine's /var and /etc. */
async function layOut(tree: string, files: readonly StateFile[]): Promise<void> {
  for (const folder of new Set(['', ...files.flatMap(({ path }) => foldersAbove(join(FOLDER, path)))])) {
    await mkdir(join(tree, folder))
    await chmod(join(tree, folder), 0o755)
  }
  for (const { path, bytes, mode } of files) {
    await writeFile(join(tree, FOLDER, path), bytes)
    await chmod(join(tree, FOLDER, path), mode)
  }
}
