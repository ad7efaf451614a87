// Reads a backup from whichever place has it sound: docs/backups.md, "Damage".

import { hasDrilled } from '#lib/apps/backup/drill.ts'
import { nameOf, type Stored, shortName } from '#lib/apps/backup/points.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import type { Repository } from '../restic/host/repository.ts'
import { catalogueOf, OFFSITE, olderThan, pointIn, type Source, sourcesOf } from './catalogue.ts'
import type { Context } from './context.ts'
import { holdPoints } from './holds.ts'
import type { Places, Site } from './places.ts'
import { reasonOf } from './work.ts'

/** A message names so many of the damaged files. */
const NAMED_MAX = 5

/** `Copy` is a backup in one place. */
export interface Copy extends Stored {
  repository: Repository
  place: string
}

/** `DamagedFiles` ends a read that has got all but some files. */
export class DamagedFiles extends UserError {
  readonly paths: readonly string[]

  constructor(paths: readonly string[]) {
    const more = paths.length > NAMED_MAX ? ` and ${paths.length - NAMED_MAX} more` : ''
    super(
      `${printable(paths.slice(0, NAMED_MAX).join(', '))}${more} ${paths.length > 1 ? 'are' : 'is'} damaged`,
    )
    this.paths = paths
  }
}

/** `PointReader` holds an app's backups until it is disposed of. It asks a further place only when the nearer have failed. */
export class PointReader {
  readonly #context: Context
  readonly #places: Places
  readonly #app: string
  readonly #name: string
  readonly #sites: readonly Site[]
  readonly #hold: AsyncDisposable

  private constructor(
    context: Context,
    places: Places,
    app: string,
    name: string,
    sites: readonly Site[],
    hold: AsyncDisposable,
  ) {
    this.#context = context
    this.#places = places
    this.#app = app
    this.#name = name
    this.#sites = sites
    this.#hold = hold
  }

  /** @param name the full name of the backup */
  static async open(context: Context, places: Places, app: string, name: string): Promise<PointReader> {
    const sites = await places.sites()
    return new PointReader(context, places, app, name, sites, await holdPoints(context, places, app, sites))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#hold[Symbol.asyncDispose]()
  }

  /**
   * Runs work on one copy after the other, until it succeeds.
   *
   * @param settle is the last resort, for the copy with the fewest `DamagedFiles`
   * @throws UserError with the reason of each place, and what to try next
   */
  async read<T>(
    work: (copy: Copy) => Promise<T>,
    { signal, settle }: { signal?: AbortSignal; settle?: ((copy: Copy) => Promise<T>) | undefined } = {},
  ): Promise<T> {
    const failures: { copy: Copy; error: UserError }[] = []
    let isChecked = false
    for await (const copy of this.#copies())
      try {
        return await work(copy)
      } catch (error) {
        signal?.throwIfAborted()
        if (!(error instanceof UserError) || this.#context.signal.aborted) throw error
        this.#context.log(`${this.#app}: backup ${copy.number} at ${copy.place}: ${error.message}`)
        failures.push({ copy, error })
        isChecked = (await this.#askForCheck(copy)) || isChecked
      }
    const [best] = failures
      .flatMap(({ copy, error }) =>
        error instanceof DamagedFiles ? { copy, count: error.paths.length } : [],
      )
      .sort((a, b) => a.count - b.count)
    if (best !== undefined && settle !== undefined) return await settle(best.copy)
    const catalogue = await catalogueOf(this.#context, this.#places, this.#app, this.#sites)
    const point = pointIn(catalogue, this.#app, this.#name)
    const reasons = failures.map(({ copy, error }) => `${copy.place}: ${reasonOf(error, this.#context)}`)
    const ways = [
      ...(isChecked
        ? [`a check begins and may heal it, so see fleetctl backups ${this.#app} in a few minutes`]
        : []),
      ...(best
        ? [
            `fleetctl restore ${this.#app} ${shortName(point, catalogue.points)} --allow-damaged restores the other files`,
          ]
        : []),
      ...olderThan(catalogue, this.#app, point),
    ]
    throw new UserError(
      `backup ${point.number} cannot be restored from any place (${[...reasons, ...catalogue.notes].join('; ')})`,
      ways.join('; ') || 'it is the oldest backup. Run the command again if the fault was a passing one',
    )
  }

  /** Copies that are known to be damaged come last. */
  async *#copies(): AsyncGenerator<Copy> {
    const sources = await sourcesOf(this.#context, this.#places, this.#app, this.#sites)
    const isOffsite = ({ name }: Source): number => Number(name === OFFSITE)
    // The real cluster may have given its backup the name of one of a drill. Then the real one is meant.
    if (hasDrilled(this.#context.records.get('settings'), this.#app))
      sources.sort((a, b) => isOffsite(b) - isOffsite(a))
    const damaged: Copy[] = []
    let tree: string | undefined
    for (const { name: place, repository } of sources) {
      const points = await repository.wholePoints().catch(() => undefined)
      const point = points?.find(one => nameOf(one) === this.#name && one.tree === (tree ?? one.tree))
      if (point === undefined) continue
      tree = point.tree
      if (point.isDamaged) damaged.push({ ...point, repository, place })
      else yield { ...point, repository, place }
    }
    yield* damaged
  }

  /** The daily check may need four weeks to come upon the damage. */
  async #askForCheck({ isDamaged }: Copy): Promise<boolean> {
    const { on } = this.#context.records.get(`home.${this.#app}`) ?? {}
    const keeper = this.#sites.find(({ id, state }) => id === on?.id && state === 'ready')
    // The restore goes on whatever the answer, and the daily check remains.
    if (keeper === undefined || isDamaged) return false
    return await this.#places.ask(keeper, this.#app, 'suspect').then(
      () => true,
      () => false,
    )
  }
}
