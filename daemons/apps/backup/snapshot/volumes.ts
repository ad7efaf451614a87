// The file systems that can have a snapshot, and the names of their devices. docs/protocols/state-snapshot.md, "Devices"

/** mount.ext4 names a data disk's device so, followed by the kernel's name for the disk. */
const DATA_PREFIX = 'orlop-data-'

/** `Volume` is STATE, or a data disk that is mounted through a device of the mapper. */
export interface Volume {
  /** For messages: `STATE`, or a mount point. */
  name: string
  /** A folder of its file system. */
  folder: string
  origin: string
  cow: string
  snapshot: string
  /** Whoever grows it takes this lock too. */
  lockFile: string
}

/** The initrd, grow-state and 54-orlop-state.rules know these names too. */
export const STATE: Volume = {
  name: 'STATE',
  folder: '/state',
  origin: 'orlop-origin',
  cow: 'orlop-cow',
  snapshot: 'orlop-snapshot',
  lockFile: '/run/orlop/grow-state.lock',
}

/**
 * `volumeOf` returns the volume that is mounted through the mapper's device of this name, if that is one of ours.
 *
 * @param folder where a data disk is mounted
 */
export function volumeOf(origin: string, folder: string): Volume | undefined {
  if (origin === STATE.origin) return STATE
  if (!origin.startsWith(DATA_PREFIX)) return undefined
  const disk = origin.slice(DATA_PREFIX.length)
  return {
    name: folder,
    folder,
    origin,
    cow: `${STATE.cow}-${disk}`,
    snapshot: `${STATE.snapshot}-${disk}`,
    lockFile: `/run/orlop/disks/${disk}.snapshot`,
  }
}
