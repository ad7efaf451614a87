// Finds the volume of a path. It needs no privilege, so appd can ask it for a plan.

import { realpath, stat } from 'node:fs/promises'
import { isThere, namesIn, readIfThere, unlessAbsent } from '#lib/host/files.ts'
import { realPathOf } from '../../../data/host/disk.ts'
import { SECTOR_BYTES } from '../extents.ts'
import { type Mount, mountOf, placeOn, upperPathOf } from '../mounts.ts'
import { STATE, type Volume, volumeOf } from '../volumes.ts'
import { readMounts } from './devices.ts'

export type VolumeLookup = { kind: 'volume'; volume: Volume } | { kind: 'none'; why: string }

/** `locate` returns the real path of a file, or for one below /etc its path in the overlay's upper layer. */
export async function locate(mounts: readonly Mount[], real: string): Promise<string> {
  const upper = upperPathOf(mounts, real)
  return upper !== undefined && (await isThere(upper)) ? upper : real
}

/** `findVolume` returns the volume whose snapshot would have all of a path, which need not exist yet. */
export async function findVolume(path: string): Promise<VolumeLookup> {
  const none = (why: string): VolumeLookup => ({ kind: 'none', why: `${path} ${why}` })
  const [mounts, real] = [await readMounts(), await realPathOf(path)]
  const place = (await isThere(real)) ? await locate(mounts, real) : (upperPathOf(mounts, real) ?? real)
  const mount = mountOf(mounts, place)
  const volume = mount && (await volumeOn(mounts, mount.device))
  if (mount === undefined || volume === undefined)
    return none('is not all on STATE or on an ext4 disk that has snapshots')
  if (placeOn(mounts, mount.device, place).kind !== 'held') return none(`is not all on ${volume.name}`)
  return { kind: 'volume', volume }
}

/** `volumeOn` names a data disk by the mount of its top, which is what its owner knows it by. */
export async function volumeOn(mounts: readonly Mount[], device: string): Promise<Volume | undefined> {
  const origin = await nameOf(`/sys/dev/block/${device}`)
  if (origin === undefined) return undefined
  const [top] = mounts
    .filter(mount => mount.device === device && mountOf(mounts, mount.target) === mount)
    .sort((a, b) => a.root.length - b.root.length || a.target.length - b.target.length)
  return top && volumeOf(origin, top.target)
}

/** `borrowedBytes` returns the room that a snapshot has taken from the file system of a path, and will give back. */
export async function borrowedBytes(path: string): Promise<number> {
  const store = await unlessAbsent(stat(`${STATE.folder}/snapshot.cow`))
  if (store?.dev === (await stat(path)).dev) return store.blocks * SECTOR_BYTES
  // A data disk's store has no name, so its device tells its size.
  const device = mountOf(await readMounts(), await realpath(path))?.device
  const volume = volumeOf((await nameOf(`/sys/dev/block/${device}`)) ?? '', path)
  if (volume === undefined || volume === STATE) return 0
  for (const name of await namesIn('/sys/block'))
    if ((await nameOf(`/sys/block/${name}`)) === volume.cow)
      return Number((await readIfThere(`/sys/block/${name}/size`)) ?? 0) * SECTOR_BYTES
  return 0
}

async function nameOf(sysFolder: string): Promise<string | undefined> {
  return (await readIfThere(`${sysFolder}/dm/name`))?.toString().trim()
}
