import { mkdir, readFile, rmdir } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { isThere, readIfThere } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { withoutSecrets } from '#lib/http/download.ts'
import { decodeInstallList, type InstallList } from '../pieces.ts'
import { fetchFile, isAddress } from './fetch.ts'

/** The initrd leaves the install list here when the system runs from memory. */
const LIST = '/run/orlop/install.json'
/** The disc or stick of `orlop build --format iso`, and the file on it. */
const MEDIUM = { device: '/dev/disk/by-label/ORLOP', file: 'orlop/install.zst' }
const MOUNT_POINT = '/run/orlop/medium'

/** Reads the install list of the running system. @throws UserError when it runs from a disk */
export async function readOwnList(path = LIST): Promise<InstallList> {
  const bytes = await readIfThere(path)
  if (bytes !== undefined) return decodeInstallList(bytes, path)
  throw new UserError(
    'this system does not run from memory',
    'start the machine from the network or from the disc of Orlop, and install from there',
  )
}

export interface Place {
  name: string
  read(): Promise<Buffer>
}

/**
 * Finds the file with the pieces: the one that is named, on the server that is named, on the disc, or where the kernel
 * came from.
 *
 * @throws UserError when there is no such place
 */
export async function findPieces(
  { file }: InstallList,
  { base, file: named }: { base: string | undefined; file: string | undefined },
  hasMedium: () => Promise<boolean> = async () => await isThere(MEDIUM.device),
): Promise<Place> {
  if (named !== undefined) return { name: named, read: () => readFile(named) }
  if (base !== undefined) {
    if (!isAddress(base)) throw new UserError(`invalid URL '${base}'`, 'write it as http://10.0.0.2:8080')
    const url = `${base.replace(/\/+$/, '')}/${file.name}`
    return { name: withoutSecrets(url), read: () => fetchFile(url, file.size) }
  }
  if (await hasMedium()) return { name: 'the medium', read: readMedium }
  throw new UserError(
    `there is no ${file.name} here`,
    'name the folder that the kernel was loaded from, as -b http://10.0.0.2:8080',
  )
}

async function readMedium(): Promise<Buffer> {
  await mkdir(MOUNT_POINT, { recursive: true })
  await runTool('mount', ['-o', 'ro,nodev,nosuid,noexec', MEDIUM.device, MOUNT_POINT])
  try {
    return await readFile(join(MOUNT_POINT, MEDIUM.file))
  } finally {
    await runTool('umount', [MOUNT_POINT])
    await rmdir(MOUNT_POINT)
  }
}
