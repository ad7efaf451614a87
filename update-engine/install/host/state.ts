import { mkdtemp, open, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { readFully, writeFully } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { type InstallList, PIECE_BYTES, pieceSize } from '../pieces.ts'
import { isZeros, sha256 } from '../unpack.ts'

/** A file that the machine shall find at its first start. */
export interface StateFile {
  /** On the STATE partition. */
  path: string
  bytes: Uint8Array
  mode: number
}

/** On first boot, the initrd copies this folder's contents over the folders that it fills, and then removes it. */
export const FOLDER = 'install'
/** Words that debugfs takes without quotes. */
const PATH = /^[A-Za-z0-9._@:+/-]+$/

/**
 * Puts files into the STATE partition of an image before it is written: on the disk nothing has to be mounted, which a
 * kernel that still knows old partitions would refuse.
 *
 * @param pieces those of the image that are not empty; they are replaced where the files change them
 * @returns the list with the hashes of the changed pieces
 */
export async function addToState(
  list: InstallList,
  pieces: Map<number, Buffer>,
  files: readonly StateFile[],
): Promise<InstallList> {
  if (files.length === 0) return list
  const folder = await mkdtemp(join(tmpdir(), 'orlop-install-'))
  try {
    const image = join(folder, 'disk')
    const { first, last } = stateOf(list)
    await writeSparse(image, list.size, pieces, first, last)
    await putFiles(`${image}?offset=${list.state.offset}`, files, folder)
    return await readChanged(image, list, pieces, first, last)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** `stateOf` returns the first and the last piece that STATE touches. */
export function stateOf({ state }: InstallList): { first: number; last: number } {
  return {
    first: Math.floor(state.offset / PIECE_BYTES),
    last: Math.ceil((state.offset + state.size) / PIECE_BYTES) - 1,
  }
}

async function writeSparse(
  path: string,
  size: number,
  pieces: ReadonlyMap<number, Buffer>,
  first: number,
  last: number,
): Promise<void> {
  await using file = await open(path, 'wx', 0o600)
  await file.truncate(size)
  for (let index = first; index <= last; index++) {
    const piece = pieces.get(index)
    if (piece !== undefined) await writeFully(file, piece, index * PIECE_BYTES)
  }
}

async function putFiles(device: string, files: readonly StateFile[], folder: string): Promise<void> {
  const commands: string[] = []
  const made = new Set<string>()
  for (const [index, { path, bytes, mode }] of files.entries()) {
    if (!PATH.test(path))
      throw new UserError(`${path}: the name has unsupported characters`, 'rename the file')
    const target = `${FOLDER}/${path}`
    for (const above of foldersAbove(target)) if (!made.has(above)) commands.push(`mkdir ${above}`)
    for (const above of foldersAbove(target)) made.add(above)
    const copy = join(folder, `file${index}`)
    await writeFile(copy, bytes, { mode: 0o600 })
    commands.push(`write ${copy} ${target}`)
    const fields = { mode: `0100${mode.toString(8)}`, uid: '0', gid: '0' }
    for (const [field, value] of Object.entries(fields))
      commands.push(`set_inode_field ${target} ${field} ${value}`)
  }
  await runTool('debugfs', ['-w', '-f', '-', device], { input: `${commands.join('\n')}\n` })
  // The files are read back, because the exit status of debugfs does not show whether a command failed.
  for (const { path, bytes } of files) {
    const back = await runTool('debugfs', ['-R', `cat ${FOLDER}/${path}`, device])
    if (!back.equals(bytes)) throw new UserError(`debugfs did not write ${path}`)
  }
}

/** `foldersAbove` lists the folders of a relative path, from the top down. */
export function foldersAbove(path: string): string[] {
  const above = dirname(path)
  return above === '.' ? [] : [...foldersAbove(above), above]
}

async function readChanged(
  image: string,
  list: InstallList,
  pieces: Map<number, Buffer>,
  first: number,
  last: number,
): Promise<InstallList> {
  const sums = [...list.pieces]
  await using file = await open(image, 'r')
  for (let index = first; index <= last; index++) {
    const piece = Buffer.alloc(pieceSize(list, index))
    await readFully(file, piece, index * PIECE_BYTES)
    if (sums[index] === undefined && isZeros(piece)) continue
    sums[index] = sha256(piece)
    pieces.set(index, piece)
  }
  return { ...list, pieces: sums }
}
