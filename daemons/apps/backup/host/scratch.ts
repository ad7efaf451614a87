import { randomBytes } from 'node:crypto'
import { mkdir, rm, stat } from 'node:fs/promises'
import { posix } from 'node:path'
import { placeOf } from '#lib/apps/archive/manifest.ts'
import type { AppManifest } from '#lib/apps/backup/manifest.ts'
import { roomFor, type Stored } from '#lib/apps/backup/points.ts'
import { CROWDED_PART, spareBytes } from '#lib/apps/backup/schedule.ts'
import { namesIn } from '#lib/host/files.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context, Progress } from './context.ts'
import { BACKUPS_FOLDER } from './places.ts'
import { DamagedFiles } from './reader.ts'
import type { Shelf } from './shelf.ts'
import { RUN_FOLDER, runWorker } from './work.ts'

const SCRATCH_FOLDER = `${BACKUPS_FOLDER}/scratch`
/** A backup that was unpacked for an export is removed if nobody has fetched it by then. */
const UNUSED_MS_MAX = 10 * 60_000

export interface Unpacked extends AsyncDisposable {
  id: string
  /** As Docker sees it, without the root of a test. */
  folder: string
  manifest: AppManifest
}

/** `Scratch` is the temporary folder into which backups are unpacked for restore tests and exports. */
export class Scratch {
  readonly #context: Context
  readonly #shelf: Shelf
  readonly #inUse = new Set<string>()
  readonly #waiting = new Map<string, Unpacked>()

  constructor(context: Context, shelf: Shelf) {
    this.#context = context
    this.#shelf = shelf
  }

  /** A copy must not make this machine refuse backups. */
  async hasRoomFor(point: Stored): Promise<boolean> {
    return spareBytes(await this.#shelf.usage(), CROWDED_PART) > roomFor(point)
  }

  /** Returns a folder for passing files. */
  async temporary(): Promise<string> {
    await mkdir(this.#context.root + SCRATCH_FOLDER, { recursive: true, mode: 0o700 })
    return this.#context.root + SCRATCH_FOLDER
  }

  /** Unpacks all data of a backup, and reads it back against its hashes. */
  async unpack(repository: Repository, point: Stored, progress?: Progress): Promise<Unpacked> {
    const { root } = this.#context
    const [id, manifest] = [randomBytes(8).toString('hex'), await repository.manifest<AppManifest>(point.id)]
    const folder = `${SCRATCH_FOLDER}/${id}`
    const remove = async (): Promise<void> => {
      for (const path of [folder, `${RUN_FOLDER}/scratch-${id}`])
        await rm(root + path, { recursive: true, force: true })
      this.#inUse.delete(id)
    }
    this.#inUse.add(id)
    await this.temporary()
    const parts = manifest.data
      .map(placeOf)
      .map(place => ({ place, into: `${root}${folder}/${posix.dirname(place)}` }))
    const order = {
      kind: 'unpack' as const,
      access: repository.access,
      id: point.id,
      parts,
      isVerified: true,
      onDamage: 'report' as const,
    }
    try {
      const { lost } = await runWorker(this.#context, `scratch-${id}`, order, { progress })
      if (lost !== undefined) throw new DamagedFiles(lost)
    } catch (error) {
      await remove()
      throw error
    }
    return { id, folder, manifest, [Symbol.asyncDispose]: remove }
  }

  /** Keeps a backup for one call of `claim`. */
  offer(unpacked: Unpacked): void {
    this.#waiting.set(unpacked.id, unpacked)
    setTimeout(
      () =>
        void this.claim(unpacked.id)
          ?.[Symbol.asyncDispose]()
          .then(undefined, () => {}),
      UNUSED_MS_MAX,
    ).unref()
  }

  claim(id: string): Unpacked | undefined {
    const unpacked = this.#waiting.get(id)
    this.#waiting.delete(id)
    return unpacked
  }

  /** Removes what an earlier daemon has left. */
  async sweep(): Promise<void> {
    const folder = this.#context.root + SCRATCH_FOLDER
    for (const name of await namesIn(folder))
      if (!this.#inUse.has(name) && (await stat(`${folder}/${name}`)).birthtimeMs < performance.timeOrigin)
        await rm(`${folder}/${name}`, { recursive: true, force: true })
  }
}
