// Data that a restore or a move has set aside: docs/protocols/apps-backup.md, "Old data".

import { nameOf } from '#lib/apps/backup/points.ts'
import type { Replacement } from '../../data/host/replace.ts'
import { catalogueOf } from './catalogue.ts'
import type { Context } from './context.ts'
import { DAY_MINUTES } from './keeper.ts'
import type { Places } from './places.ts'
import { PointReader } from './reader.ts'
import { reasonOf } from './work.ts'

/** A backup that was read longer ago proves nothing, and is read again after a day. */
const FRESH_MINUTES = 10

/**
 * `OldData` lets old data be deleted only when its backup has been read back. A backup stores nothing that its repository
 * seems to have, so one that was made a minute ago may share damage that is weeks old.
 */
export class OldData {
  readonly #context: Context
  readonly #places: Places
  readonly #replacement: Replacement
  /** By app and generation: whether the backup was sound, and when it was read. */
  readonly #reads = new Map<string, { isSound: boolean; at: number }>()

  constructor(context: Context, places: Places, replacement: Replacement) {
    this.#context = context
    this.#places = places
    this.#replacement = replacement
  }

  /** Tells whether the backup of some old data has failed to be read. */
  isDoubted(app: string, generation: number): boolean {
    return this.#reads.get(`${app} ${generation}`)?.isSound === false
  }

  /** Reads the backups of old data that could be deleted otherwise. */
  async verify(): Promise<void> {
    const { store, records, minuteMs } = this.#context
    for (const app of await this.#replacement.apps()) {
      const { phase, generation = 0 } = store.apps()?.get(app)?.head ?? {}
      if (phase !== 'running' || (records.get(`home.${app}`)?.last?.generation ?? -1) < generation) continue
      for (const old of await this.#held(app)) {
        const last = this.#reads.get(`${app} ${old}`)
        if (last !== undefined && performance.now() - last.at < DAY_MINUTES * minuteMs) continue
        this.#reads.set(`${app} ${old}`, { isSound: await this.#isSound(app, old), at: performance.now() })
      }
    }
  }

  /** Does the chores of each app's data. */
  async reconcile(): Promise<void> {
    const { store, records, minuteMs } = this.#context
    for (const app of await this.#replacement.apps()) {
      const isSound = (generation: number): boolean => {
        const read = this.#reads.get(`${app} ${generation}`)
        return read?.isSound === true && performance.now() - read.at < FRESH_MINUTES * minuteMs
      }
      const { generation = -1 } = records.get(`home.${app}`)?.last ?? {}
      await this.#replacement.tend(app, () => store.apps()?.get(app)?.head, generation, isSound)
    }
  }

  async #held(app: string): Promise<number[]> {
    const all = await this.#replacement.oldData(app)
    return [...new Set(all.flatMap(({ isHeld, generation }) => (isHeld ? generation : [])))]
  }

  async #isSound(app: string, generation: number): Promise<boolean> {
    try {
      const { points } = await catalogueOf(this.#context, this.#places, app, await this.#places.sites())
      const point = points.find(
        one => one.generation === generation && ['restore', 'move'].includes(one.cause),
      )
      if (point === undefined) return false
      await using reader = await PointReader.open(this.#context, this.#places, app, nameOf(point))
      await reader.read(({ repository, id }) => repository.readBack(id))
      return true
    } catch (error) {
      this.#context.log(`${app}: its old data stays: ${reasonOf(error, this.#context)}`)
      return false
    }
  }
}
