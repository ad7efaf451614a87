// A read-only view of STATE or a data disk at one instant, while the machine goes on. docs/protocols/state-snapshot.md

import { statfsSync } from 'node:fs'
import { type FileHandle, mkdir, open, realpath, rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { isThere, unlessAbsent } from '#lib/host/files.ts'
import { lockFile } from '#lib/host/flock.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { Turns } from '#lib/turns.ts'
import { chooseSize, declined, FREE_BYTES_MIN } from '../extents.ts'
import { mountOf, placeOn } from '../mounts.ts'
import { isValidStatus, linearTable, originTable, snapshotTable } from '../tables.ts'
import { STATE, type Volume, volumeOf } from '../volumes.ts'
import { createDevice, type Device, dmsetup, listDevices, readMounts, readOrigin } from './devices.ts'
import { makeDiskStore, removeDiskStore } from './disk-store.ts'
import { isStoreUnlinked, makeStore, removeStore } from './store.ts'
import { locate, volumeOn } from './volumes.ts'

/** grow-state leaves this mark when it finds a snapshot. */
const POSTPONED_FILE = '/run/orlop/grow-state.postponed'
/** grow-state holds the lock for a moment at each start of Docker. */
const LOCK_SECONDS = 5
const ROOM_POLL_MS = 500

/** `StateSnapshot` holds the lock and the room until it is disposed of. */
export interface StateSnapshot extends AsyncDisposable {
  /** `holds` tells whether a path exists on the volume, with nothing else mounted at or below it. */
  holds(path: string): Promise<boolean>
  /** `take` is the instant, and mounts the snapshot. Writes to the volume wait for one flush. @throws UserError */
  take(): Promise<void>
  /** `pathOf` says where a path is in the mounted snapshot. @throws UserError if it is not there */
  pathOf(path: string): Promise<string>
  /** `isValid` tells whether all that was read so far is of the instant. Ask it after the last read. */
  isValid(): Promise<boolean>
}

/**
 * `prepareSnapshot` does all that can be done before the instant. On any doubt it declines, and leaves nothing behind.
 *
 * @param folder where `take` mounts the snapshot; it is made if it is missing
 */
export async function prepareSnapshot(
  folder: string,
  volume: Volume = STATE,
): Promise<{ kind: 'ready'; snapshot: StateSnapshot } | { kind: 'declined'; why: string }> {
  let lock: FileHandle | undefined
  try {
    lock = await takeLock(volume)
    await removeDevices(volume)
    return { kind: 'ready', snapshot: new Snapshot(volume, folder, lock, await makeDevices(volume)) }
  } catch (error) {
    // The first failure is the one to tell. What a second one leaves is safe, and the next clean-up reports it.
    if (lock !== undefined) await finish(volume, lock).catch(() => undefined)
    const why = describeFailure(error)
    if (why === undefined) throw error
    return declined(why)
  }
}

/**
 * `removeSnapshot` removes whatever a killed process has left, at any step and on any volume.
 *
 * @throws UserError if a living process has a snapshot, or a volume is growing. The others are cleaned first.
 */
export async function removeSnapshot(): Promise<void> {
  const [volumes, mounts] = [[STATE], await readMounts()]
  // A store keeps its file system, and so its origin, also when that is no longer mounted anywhere.
  for (const [name, { number }] of await listDevices()) {
    const volume = (await volumeOn(mounts, number)) ?? volumeOf(name, name)
    if (volume !== undefined && volume !== STATE) volumes.push(volume)
  }
  await all(volumes.map(async volume => await finish(volume, await takeLock(volume))))
}

/** `takeTogether` takes several snapshots side by side. They are of one instant if nothing writes meanwhile. */
export async function takeTogether(snapshots: readonly StateSnapshot[]): Promise<void> {
  await all(snapshots.map(snapshot => snapshot.take()))
}

/** `all` throws the first failure, but only when no work is left running. */
async function all(works: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(works)
  await Promise.all(works)
}

interface Devices {
  origin: Device
  snapshot: Device
}

class Snapshot implements StateSnapshot {
  readonly #volume: Volume
  readonly #lock: FileHandle
  readonly #devices: Devices
  readonly #timer: NodeJS.Timeout
  #folder: string
  #phase: 'ready' | 'taken' | 'released' | 'disposed' = 'ready'
  /** Steps run one at a time, so that the watch on the room never removes a device under another step. */
  readonly #turns = new Turns()

  constructor(volume: Volume, folder: string, lock: FileHandle, devices: Devices) {
    this.#volume = volume
    this.#folder = resolve(folder)
    this.#lock = lock
    this.#devices = devices
    // A release that fails here is repeated, and reported, by the disposal.
    const watch = (): void => {
      // Only this process keeps the blocks of an unlinked store, and it may be killed.
      if (!hasRoom(volume) || (volume === STATE && isStoreUnlinked()))
        this.#turns.take(() => this.#release()).catch(() => undefined)
    }
    this.#timer = setInterval(watch, ROOM_POLL_MS).unref()
  }

  async holds(path: string): Promise<boolean> {
    return (await this.#place(path)).kind === 'held'
  }

  take(): Promise<void> {
    return this.#turns.take(async () => {
      const volume = this.#volume
      if (this.#phase === 'released') throw new UserError(`${volume.name} has no room left for the snapshot`)
      if (this.#phase !== 'ready') throw new Error(`the snapshot is ${this.#phase} already`)
      await mkdir(this.#folder, { recursive: true, mode: 0o700 })
      this.#folder = await realpath(this.#folder)
      // The freeze has to flush only what is written after this.
      await runTool('sync', ['--file-system', volume.folder])
      await dmsetup(['resume', volume.origin]).catch(async (error: unknown) => {
        // The kernel leaves the device suspended if it refuses the new table.
        await releaseStore(volume)
        throw error
      })
      const { node } = this.#devices.snapshot
      // Whoever has read the device before the instant has left older blocks in its cache.
      await runTool('blockdev', ['--flushbufs', node])
      // The freeze has emptied the journal.
      await runTool('mount', ['-t', 'ext4', '-o', 'ro,noload,nodev,nosuid', node, this.#folder])
      this.#phase = 'taken'
    })
  }

  async pathOf(path: string): Promise<string> {
    const place = await this.#place(path)
    if (place.kind !== 'held') throw new UserError(`${path} is not all on ${this.#volume.name}`)
    const inside = resolve(this.#folder, `.${place.path}`)
    // A link that was on the way at the instant could lead out of the snapshot.
    if (this.#phase !== 'ready' && (await unlessAbsent(realpath(inside))) !== inside)
      throw new UserError(`${path} is not in the snapshot of ${this.#volume.name}`)
    return inside
  }

  isValid(): Promise<boolean> {
    return this.#turns.take(
      async () =>
        this.#phase === 'taken' &&
        // Under a linear table the snapshot changes with the volume, and its status does not tell.
        (await readOrigin(this.#volume.origin)).kind === 'snapshot-origin' &&
        isValidStatus(await dmsetup(['status', this.#volume.snapshot])),
    )
  }

  [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer)
    return this.#turns.take(async () => {
      if (this.#phase === 'disposed') return
      this.#phase = 'disposed'
      await finish(this.#volume, this.#lock)
    })
  }

  async #place(path: string): Promise<ReturnType<typeof placeOn>> {
    const real = await unlessAbsent(realpath(path))
    if (real === undefined) return { kind: 'elsewhere' }
    const mounts = await readMounts()
    return placeOn(mounts, this.#devices.origin.number, await locate(mounts, real))
  }

  /** The machine's own data matters more than a copy of it. The mounts stay, and give errors. */
  async #release(): Promise<void> {
    if (this.#phase === 'released' || this.#phase === 'disposed') return
    this.#phase = 'released'
    await releaseStore(this.#volume)
  }
}

async function takeLock({ name, lockFile: path }: Volume): Promise<FileHandle> {
  const lock = await open(path, 'a')
  try {
    if (await lockFile(lock, LOCK_SECONDS, path)) return lock
    throw new UserError(`${name} has a snapshot in use, or is growing`, 'try again when that has ended')
  } catch (error) {
    await lock.close()
    throw error
  }
}

/** ext4 answers from memory, also while it is frozen. A thread for that would cost more than the call. */
function freeBytes({ folder }: Volume): number {
  const { bavail, bsize } = statfsSync(folder)
  return bavail * bsize
}

/** Room that cannot be measured counts as none: the snapshot is given up, and the two passes serve. */
function hasRoom(volume: Volume): boolean {
  try {
    return freeBytes(volume) >= FREE_BYTES_MIN
  } catch {
    return false
  }
}

/** `makeDevices` ends with the origin's next table loaded. Nothing is copied to the store until that is resumed. */
async function makeDevices(volume: Volume): Promise<Devices> {
  const devices = await listDevices()
  const origin = devices.get(volume.origin)
  const mount = mountOf(await readMounts(), volume.folder)
  if (origin === undefined || mount?.device !== origin.number)
    throw new UserError(`${volume.name} is not mounted through the device ${volume.origin}`)
  if (devices.has(volume.snapshot)) throw new UserError('a program still has files of the last snapshot open')
  const table = await readOrigin(volume.origin)
  if (table.kind !== 'linear') throw new UserError(`the device ${volume.origin} has an unknown table`)
  const size = chooseSize(freeBytes(volume), volume.name)
  if (size.kind === 'declined') throw new UserError(size.why)
  const cow = await (volume === STATE
    ? makeStore(table.backing, size.bytes)
    : makeDiskStore(volume, table.backing, size.bytes))
  // On a writable device even a read-only mount would delete the files that were unlinked but open.
  const snapshot = await createDevice(volume.snapshot, snapshotTable(table.backing, cow.number), [
    '--readonly',
  ])
  await dmsetup(['reload', volume.origin], originTable(table.backing))
  return { origin, snapshot }
}

/** `finish` removes the snapshot, gives up the lock, and lets STATE grow if it was asked to meanwhile. */
async function finish(volume: Volume, lock: FileHandle): Promise<void> {
  try {
    await removeDevices(volume)
  } finally {
    await lock.close()
  }
  if (volume !== STATE || !(await isThere(POSTPONED_FILE))) return
  await rm(POSTPONED_FILE, { force: true })
  await tryTool('systemctl', ['--no-block', 'restart', 'orlop-state-grow.service'])
}

async function removeDevices(volume: Volume): Promise<void> {
  const snapshot = (await listDevices()).get(volume.snapshot)
  if (snapshot !== undefined) {
    const mounts = await readMounts()
    // A mount that stays does not hold up the rest, so a failure is ignored.
    for (const mount of mounts.toReversed())
      if (mount.device === snapshot.number && mountOf(mounts, mount.target) === mount)
        await tryTool('umount', ['--lazy', mount.target])
  }
  await releaseStore(volume)
}

/** `releaseStore` ends the copying and frees the room, also while somebody has the snapshot open. */
async function releaseStore(volume: Volume): Promise<void> {
  const devices = await listDevices()
  const table = devices.has(volume.origin) ? await readOrigin(volume.origin) : ({ kind: 'unknown' } as const)
  // Either may be left without the other: the origin is switched last, and a person may have removed the snapshot.
  if (devices.has(volume.snapshot) || table.kind === 'snapshot-origin') {
    if (table.kind === 'unknown') throw new UserError(`the device ${volume.origin} has an unknown table`)
    // A linear table is loaded again too: another may wait behind it, or the device may be suspended.
    await dmsetup(['reload', volume.origin], linearTable(table.backing))
    await dmsetup(['resume', '--nolockfs', volume.origin])
    await closeSnapshot(volume, table.backing.sectors)
  }
  await (volume === STATE ? removeStore() : removeDiskStore(volume))
}

/** `closeSnapshot` loads a table of errors, which lets go of the store and gives a reader no block of a later time. */
async function closeSnapshot(volume: Volume, sectors: number): Promise<void> {
  try {
    await dmsetup(['reload', '--readonly', volume.snapshot], `0 ${sectors} error\n`)
    await dmsetup(['resume', '--nolockfs', volume.snapshot])
    await dmsetup(['remove', '--deferred', volume.snapshot])
  } catch (error) {
    // A removal that was deferred earlier acts as soon as the last reader has gone.
    if ((await listDevices()).has(volume.snapshot)) throw error
  }
}
