// A read-only view of STATE at one instant, while the machine goes on. docs/protocols/state-snapshot.md

import { statfsSync } from 'node:fs'
import { type FileHandle, mkdir, open, realpath, rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { isThere, unlessAbsent } from '#lib/host/files.ts'
import { lockFile } from '#lib/host/flock.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { Turns } from '#lib/turns.ts'
import { chooseSize, declined, FREE_BYTES_MIN } from '../extents.ts'
import { mountOf, placeOn, upperPathOf } from '../mounts.ts'
import { isValidStatus, linearTable, originTable, snapshotTable } from '../tables.ts'
import {
  createDevice,
  type Device,
  dmsetup,
  listDevices,
  ORIGIN,
  readMounts,
  readOrigin,
  SNAPSHOT,
} from './devices.ts'
import { isStoreUnlinked, makeStore, removeStore } from './store.ts'

const STATE = '/state'
const LOCK_FILE = '/run/orlop/grow-state.lock'
/** grow-state leaves this mark when it finds a snapshot. */
const POSTPONED_FILE = '/run/orlop/grow-state.postponed'
/** grow-state holds the lock for a moment at each start of Docker. */
const LOCK_SECONDS = 5
const ROOM_POLL_MS = 500

/** `StateSnapshot` holds the lock and the room until it is disposed of. */
export interface StateSnapshot extends AsyncDisposable {
  /** `holds` tells whether a path exists on STATE, with nothing else mounted at or below it. */
  holds(path: string): Promise<boolean>
  /** `take` is the instant, and mounts the snapshot. Writes to STATE wait for one flush. @throws UserError */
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
): Promise<{ kind: 'ready'; snapshot: StateSnapshot } | { kind: 'declined'; why: string }> {
  let lock: FileHandle | undefined
  try {
    lock = await takeLock()
    await removeDevices()
    return { kind: 'ready', snapshot: new Snapshot(folder, lock, await makeDevices()) }
  } catch (error) {
    // The first failure is the one to tell. What a second one leaves is safe, and the next clean-up reports it.
    if (lock !== undefined) await finish(lock).catch(() => undefined)
    const why = describeFailure(error)
    if (why === undefined) throw error
    return declined(why)
  }
}

/**
 * `removeSnapshot` removes whatever a killed process has left, at any step.
 *
 * @throws UserError if a living process has a snapshot, or STATE is growing
 */
export async function removeSnapshot(): Promise<void> {
  await finish(await takeLock())
}

interface Devices {
  origin: Device
  snapshot: Device
}

class Snapshot implements StateSnapshot {
  readonly #lock: FileHandle
  readonly #devices: Devices
  readonly #timer: NodeJS.Timeout
  #folder: string
  #phase: 'ready' | 'taken' | 'released' | 'disposed' = 'ready'
  /** Steps run one at a time, so that the watch on the room never removes a device under another step. */
  readonly #turns = new Turns()

  constructor(folder: string, lock: FileHandle, devices: Devices) {
    this.#folder = resolve(folder)
    this.#lock = lock
    this.#devices = devices
    // A release that fails here is repeated, and reported, by the disposal.
    const watch = (): void => {
      // Only this process keeps the blocks of an unlinked store, and it may be killed.
      if (!hasRoom() || isStoreUnlinked()) this.#turns.take(() => this.#release()).catch(() => undefined)
    }
    this.#timer = setInterval(watch, ROOM_POLL_MS).unref()
  }

  async holds(path: string): Promise<boolean> {
    return (await this.#place(path)).kind === 'held'
  }

  take(): Promise<void> {
    return this.#turns.take(async () => {
      if (this.#phase === 'released') throw new UserError('STATE has no room left for the snapshot')
      if (this.#phase !== 'ready') throw new Error(`the snapshot is ${this.#phase} already`)
      await mkdir(this.#folder, { recursive: true, mode: 0o700 })
      this.#folder = await realpath(this.#folder)
      // The freeze has to flush only what is written after this.
      await runTool('sync', ['--file-system', STATE])
      await dmsetup(['resume', ORIGIN]).catch(async (error: unknown) => {
        // The kernel leaves the device suspended if it refuses the new table.
        await releaseStore()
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
    if (place.kind !== 'held') throw new UserError(`${path} is not all on STATE`)
    const inside = resolve(this.#folder, `.${place.path}`)
    // A link that was on the way at the instant could lead out of the snapshot.
    if (this.#phase !== 'ready' && (await unlessAbsent(realpath(inside))) !== inside)
      throw new UserError(`${path} is not in the snapshot of STATE`)
    return inside
  }

  isValid(): Promise<boolean> {
    return this.#turns.take(
      async () =>
        this.#phase === 'taken' &&
        // Under a linear table the snapshot changes with STATE, and its status does not tell.
        (await readOrigin()).kind === 'snapshot-origin' &&
        isValidStatus(await dmsetup(['status', SNAPSHOT])),
    )
  }

  [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer)
    return this.#turns.take(async () => {
      if (this.#phase === 'disposed') return
      this.#phase = 'disposed'
      await finish(this.#lock)
    })
  }

  async #place(path: string): Promise<ReturnType<typeof placeOn>> {
    const real = await unlessAbsent(realpath(path))
    if (real === undefined) return { kind: 'elsewhere' }
    const mounts = await readMounts()
    const upper = upperPathOf(mounts, real)
    const isUpper = upper !== undefined && (await isThere(upper))
    return placeOn(mounts, this.#devices.origin.number, isUpper ? upper : real)
  }

  /** The machine's own data matters more than a copy of it. The mounts stay, and give errors. */
  async #release(): Promise<void> {
    if (this.#phase === 'released' || this.#phase === 'disposed') return
    this.#phase = 'released'
    await releaseStore()
  }
}

async function takeLock(): Promise<FileHandle> {
  const lock = await open(LOCK_FILE, 'a')
  try {
    if (await lockFile(lock, LOCK_SECONDS, LOCK_FILE)) return lock
    throw new UserError('STATE has a snapshot in use, or is growing', 'try again when that has ended')
  } catch (error) {
    await lock.close()
    throw error
  }
}

/** ext4 answers from memory, also while it is frozen. A thread for that would cost more than the call. */
function freeBytes(): number {
  const { bavail, bsize } = statfsSync(STATE)
  return bavail * bsize
}

/** Room that cannot be measured counts as none: the snapshot is given up, and the two passes serve. */
function hasRoom(): boolean {
  try {
    return freeBytes() >= FREE_BYTES_MIN
  } catch {
    return false
  }
}

/** `makeDevices` ends with the origin's next table loaded. Nothing is copied to the store until that is resumed. */
async function makeDevices(): Promise<Devices> {
  const devices = await listDevices()
  const origin = devices.get(ORIGIN)
  const mount = mountOf(await readMounts(), STATE)
  if (origin === undefined || mount?.device !== origin.number)
    throw new UserError(`STATE is not mounted through the device ${ORIGIN}`)
  if (devices.has(SNAPSHOT)) throw new UserError('a program still has files of the last snapshot open')
  const table = await readOrigin()
  if (table.kind !== 'linear') throw new UserError(`the device ${ORIGIN} has an unknown table`)
  const size = chooseSize(freeBytes())
  if (size.kind === 'declined') throw new UserError(size.why)
  const cow = await makeStore(table.backing, size.bytes)
  // On a writable device even a read-only mount would delete the files that were unlinked but open.
  const snapshot = await createDevice(SNAPSHOT, snapshotTable(table.backing, cow.number), ['--readonly'])
  await dmsetup(['reload', ORIGIN], originTable(table.backing))
  return { origin, snapshot }
}

/** `finish` removes the snapshot, gives up the lock, and lets STATE grow if it was asked to meanwhile. */
async function finish(lock: FileHandle): Promise<void> {
  try {
    await removeDevices()
  } finally {
    await lock.close()
  }
  if (!(await isThere(POSTPONED_FILE))) return
  await rm(POSTPONED_FILE, { force: true })
  await tryTool('systemctl', ['--no-block', 'restart', 'orlop-state-grow.service'])
}

async function removeDevices(): Promise<void> {
  const snapshot = (await listDevices()).get(SNAPSHOT)
  if (snapshot !== undefined) {
    const mounts = await readMounts()
    // A mount that stays does not hold up the rest, so a failure is ignored.
    for (const mount of mounts.toReversed())
      if (mount.device === snapshot.number && mountOf(mounts, mount.target) === mount)
        await tryTool('umount', ['--lazy', mount.target])
  }
  await releaseStore()
}

/** `releaseStore` ends the copying and frees the room, also while somebody has the snapshot open. */
async function releaseStore(): Promise<void> {
  const devices = await listDevices()
  const table = devices.has(ORIGIN) ? await readOrigin() : ({ kind: 'unknown' } as const)
  // Either may be left without the other: the origin is switched last, and a person may have removed the snapshot.
  if (devices.has(SNAPSHOT) || table.kind === 'snapshot-origin') {
    if (table.kind === 'unknown') throw new UserError(`the device ${ORIGIN} has an unknown table`)
    // A linear table is loaded again too: another may wait behind it, or the device may be suspended.
    await dmsetup(['reload', ORIGIN], linearTable(table.backing))
    await dmsetup(['resume', '--nolockfs', ORIGIN])
    await closeSnapshot(table.backing.sectors)
  }
  await removeStore()
}

/** `closeSnapshot` loads a table of errors, which lets go of the store and gives a reader no block of a later time. */
async function closeSnapshot(sectors: number): Promise<void> {
  try {
    await dmsetup(['reload', '--readonly', SNAPSHOT], `0 ${sectors} error\n`)
    await dmsetup(['resume', '--nolockfs', SNAPSHOT])
    await dmsetup(['remove', '--deferred', SNAPSHOT])
  } catch (error) {
    // A removal that was deferred earlier acts as soon as the last reader has gone.
    if ((await listDevices()).has(SNAPSHOT)) throw error
  }
}
