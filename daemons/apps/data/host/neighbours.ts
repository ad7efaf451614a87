// The data of the other apps on this machine, by where its files really are.

import { volumeOf } from '#lib/apps/archive/manifest.ts'
import { isOnlyRead, mountsOf } from '#lib/apps/mounted.ts'
import { type Datum, keyOf, type Revision } from '#lib/apps/revision.ts'
import { isWithin, overlaps } from '#lib/apps/translate/paths.ts'
import { UserError } from '#lib/errors.ts'
import { Turns } from '#lib/turns.ts'
import { APP_LABEL, folderOf } from '../volumes.ts'
import type { DataOptions } from './data.ts'
import { hasMounts, realPathOf } from './disk.ts'
import { keysOf, Ledgers } from './ledgers.ts'
import { holdsAnything } from './unpack.ts'

/** `Holding` is a datum that an app has on this machine, or is about to get. */
export interface Holding {
  app: string
  key: string
  /** Without links. Absent for a volume that is missing, or that only Docker mounts. */
  path: string | undefined
}

/** `Neighbours` keeps the apps of one machine out of each other's data. */
export class Neighbours {
  readonly #options: DataOptions
  readonly #ledgers: Ledgers
  readonly #pathOf: (key: string) => Promise<string | undefined>
  readonly #turns = new Turns()
  /** By app, the data that is being made or adopted, and may not be in its ledger yet. */
  readonly #coming = new Map<string, string[]>()

  constructor(options: DataOptions, pathOf: (key: string) => Promise<string | undefined>) {
    this.#options = options
    this.#ledgers = new Ledgers(options.root)
    this.#pathOf = pathOf
  }

  /** Runs a check of the other apps' data, and the step that relies on it, while no other app claims any. */
  alone<T>(work: () => Promise<T>): Promise<T> {
    return this.#turns.take(work)
  }

  /** Returns the data of all other apps. It rejects if a ledger is damaged, since that app may have any. */
  async of(self: string): Promise<Holding[]> {
    const holdings: Holding[] = []
    for (const app of new Set([...this.#coming.keys(), ...(await this.#ledgers.apps())])) {
      if (app === self) continue
      // An app is released after it has written its ledger, so this order misses nothing.
      const [coming, ledger] = [this.#coming.get(app) ?? [], await this.#ledgers.read(app)]
      const unpacked = ledger.unpacked?.parts.map(({ key }) => key) ?? []
      for (const key of new Set([...coming, ...keysOf(ledger), ...unpacked])) {
        const path = await this.#pathOf(key)
        holdings.push({ app, key, path: path && (await realPathOf(path)) })
      }
    }
    return holdings
  }

  /** Returns those of an app's keys whose files another app has too. */
  async sharedOf(app: string, keys: readonly string[]): Promise<string[]> {
    const shared: string[] = []
    const others = keys.length === 0 ? [] : await this.of(app)
    for (const key of keys)
      if ((await meeting(others, key, await this.#pathOf(key))).length > 0) shared.push(key)
    return shared
  }

  /**
   * Rejects if an app would begin to write what another writes; else the data counts as its own until `release`. The
   * plan sees neither links, nor a deploy of the same moment, nor data of which etcd has no record. Call it in `alone`.
   */
  async claim(revision: Revision, fresh: readonly Datum[]): Promise<void> {
    const { app } = revision
    const [own, mounts] = [keysOf(await this.#ledgers.read(app)), mountsOf(revision)]
    const unasked = fresh.filter(
      datum =>
        !(datum.isShared || (datum.kind === 'volume' && datum.isExternal)) &&
        !own.some(key => isWithin(keyOf(datum), key)) &&
        mounts.some(({ key, isWritable }) => key === keyOf(datum) && isWritable),
    )
    const others = unasked.length === 0 ? [] : await this.of(app)
    const writers = others.filter(one => !this.#isOnlyRead(one.app, one.key))
    for (const datum of unasked) {
      const key = keyOf(datum)
      const [met] = await meeting(writers, key, await this.placeOf(datum))
      const other = met?.app ?? (await this.#ownerByLabel(datum))
      if (other !== undefined && other !== app)
        throw new UserError(
          `${key} is data of the app ${other} on ${this.#options.machine.name}`,
          `name other data, or add --share ${volumeOf(key) ?? key} to let both apps write it`,
        )
    }
    this.#coming.set(app, fresh.map(keyOf))
  }

  release(app: string): void {
    this.#coming.delete(app)
  }

  /** Returns where the files of a datum lie or would lie; undefined for a volume that only Docker mounts. */
  async placeOf(datum: Datum): Promise<string | undefined> {
    const { root, volumes } = this.#options
    if (datum.kind !== 'volume') return root + datum.path
    const Mountpoint = `${root}/var/lib/docker/volumes/${datum.name}/_data`
    return folderOf(
      (await volumes.inspectVolume(datum.name)) ?? { Mountpoint, Options: datum.options ?? null },
    )
  }

  #isOnlyRead(app: string, key: string): boolean {
    const state = this.#options.apps?.()?.get(app)
    const revisions = state ? [state.head.good, state.head.target].map(one => state.revisions.get(one)) : []
    return isOnlyRead(revisions.flatMap(mountsOf), key)
  }

  /** A volume still names its app when that app's ledger is lost. An empty one is what a move has left behind. */
  async #ownerByLabel(datum: Datum): Promise<string | undefined> {
    const volume = datum.kind === 'volume' ? await this.#options.volumes.inspectVolume(datum.name) : undefined
    const [owner, folder] = [volume?.Labels?.[APP_LABEL], volume && folderOf(volume)]
    if (owner === undefined || this.#isOnlyRead(owner, keyOf(datum))) return undefined
    return folder === undefined || (await holdsAnything(folder)) ? owner : undefined
  }
}

/** `meeting` returns the holdings that have files in common with a datum, also by a link or a volume's `device`. */
export async function meeting(
  holdings: readonly Holding[],
  key: string,
  path: string | undefined,
): Promise<Holding[]> {
  const real = path && (await realPathOf(path))
  return holdings.filter(one => overlaps(one.key, key) || (real && one.path && overlaps(one.path, real)))
}

/** `isInUse` tells whether a disk is mounted in a folder, or another app has data in it. */
export async function isInUse(folder: string, others: readonly Holding[]): Promise<boolean> {
  const real = await realPathOf(folder)
  return others.some(({ path }) => path !== undefined && isWithin(path, real)) || (await hasMounts(folder))
}
