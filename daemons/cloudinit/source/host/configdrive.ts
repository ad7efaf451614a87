import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { textOf } from '#lib/text/decode.ts'
import { complaint, type Runner } from '../../apply/host/machine.ts'
import type { Card } from '../cards.ts'
import { DRIVE_METADATA, DRIVE_NETWORK, DRIVE_USER_DATA, parseDriveMetadata } from '../configdrive.ts'
import { type Converted, convertInterfaces } from '../netconf.ts'
import { convertNetworkData } from '../networkdata.ts'
import { METADATA_BYTES_MAX, readInside, USER_DATA_BYTES_MAX } from './files.ts'
import {
  newReading,
  type Reading,
  readPart,
  readUserData,
  takeMetadata,
  takeNetwork,
  warnerOf,
} from './reading.ts'

const MOUNT_POINT = '/run/orlop/configdrive'
/** Programs and device files on the drive are not trusted. */
const MOUNT_OPTIONS = 'ro,nosuid,nodev,noexec'
const DISK_TYPES = 'iso9660,udf,vfat'
const SHARE_OPTIONS = 'trans=virtio,version=9p2000.L'

/** Reads a config drive that is mounted, or a folder like it. */
export async function readConfigDrive(
  folder: string,
  place = folder,
  cards: readonly Card[] = [],
): Promise<Reading> {
  const reading = newReading(place)
  await readUserData(reading, () => readInside(folder, DRIVE_USER_DATA, USER_DATA_BYTES_MAX))
  const metadata = await readPart(reading, async () => {
    const bytes = await readInside(folder, DRIVE_METADATA, METADATA_BYTES_MAX)
    return bytes === undefined
      ? undefined
      : parseDriveMetadata(textOf(bytes, DRIVE_METADATA), warnerOf(reading))
  })
  // The metadata names the file of the network.
  if (reading.problems.length > 0 && metadata === undefined) reading.hasNetworkProblem = true
  const { networkPath, ...rest } = metadata ?? { keys: [] }
  if (metadata !== undefined) takeMetadata(reading, rest)
  if (networkPath === undefined)
    await readNetwork(reading, folder, DRIVE_NETWORK, text => convertNetworkData(text, warnerOf(reading)))
  else await readNetwork(reading, folder, networkPath, text => convertInterfaces(text, cards))
  return reading
}

/** The metadata may name a file in the syntax of Debian; one in OpenStack's own may be there in any case. */
async function readNetwork(
  reading: Reading,
  folder: string,
  path: string,
  convert: (text: string) => Converted,
): Promise<void> {
  await takeNetwork(reading, async () => {
    const bytes = await readInside(folder, path, METADATA_BYTES_MAX)
    if (bytes === undefined && path === DRIVE_NETWORK) return undefined
    if (bytes === undefined) throw new UserError(`${path}: is not on the drive`)
    return [path, convert(textOf(bytes, path))]
  })
}

export interface Drive {
  /** Device, or tag of a 9p share. */
  source: string
  isShare: boolean
  /** The file system, if known. A UDF disc may also mount as iso9660, and then has other files. */
  type?: string
  /** The drive's name in messages. */
  what: string
}

/**
 * Mounts a drive read-only, reads, and unmounts it again.
 *
 * @throws UserError when it cannot be mounted
 */
export async function readMounted<Result>(
  drive: Drive,
  root: string,
  run: Runner,
  read: (folder: string) => Promise<Result>,
): Promise<Result> {
  const folder = join(root, MOUNT_POINT)
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const { source, isShare, what } = drive
  const type = isShare ? '9p' : (drive.type ?? DISK_TYPES)
  const options = isShare ? `${MOUNT_OPTIONS},${SHARE_OPTIONS}` : MOUNT_OPTIONS
  const mounted = await run('mount', ['-t', type, '-o', options, source, folder])
  if (mounted.status !== 0)
    throw new UserError(`${what} ${source}: cannot be mounted as ${type}: ${complaint(mounted)}`)
  try {
    return await read(folder)
  } finally {
    const unmounted = await run('umount', [folder])
    // If the mount is busy, a lazy unmount removes it once it is no longer in use.
    if (unmounted.status !== 0) await run('umount', ['--lazy', folder])
  }
}
