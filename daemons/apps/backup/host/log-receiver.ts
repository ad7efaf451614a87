// The backup machine's part in following PostgreSQL's log: docs/protocols/apps-follow.md.

import { nameOf, sizeText } from '#lib/apps/backup/points.ts'
import { CROWDED_PART, spareBytes } from '#lib/apps/backup/schedule.ts'
import type { Route } from '../../api/host/server.ts'
import { Refusal } from '../../api/refusal.ts'
import type { PointName } from '../follow/files.ts'
import { NO_ROOM } from '../follow/frames.ts'
import { logRoutes } from '../follow/host/routes.ts'
import { LogStore, type StoredLog } from '../follow/host/store.ts'
import type { Context } from './context.ts'
import type { Keeper } from './keeper.ts'
import { LOGS_FOLDER } from './places.ts'
import type { Shelf } from './shelf.ts'

/** A home asks for a backup at an eighth of this, so it is reached only while backups fail. */
const LOG_BYTES_MAX = 8 * 2 ** 30
/** A home sends a frame each second. */
const SILENCE_MS_MAX = 10_000

/** `LogReceiver` receives the logs of the apps whose backup machine this is, and drops what their backups have. */
export class LogReceiver {
  readonly store: LogStore
  readonly #context: Context
  readonly #keeper: Keeper
  readonly #shelf: Shelf

  constructor(context: Context, keeper: Keeper, shelf: Shelf) {
    this.#context = context
    this.#keeper = keeper
    this.#shelf = shelf
    this.store = new LogStore({
      folder: context.root + LOGS_FOLDER,
      password: () => context.records.get('settings')?.password ?? '',
      requireRoom: app => this.#requireRoom(app),
    })
  }

  routes(): Route[] {
    const { store, records, machine, signal } = this.#context
    const admit = (app: string, homeId: string): void => {
      const { on, home } = records.get(`home.${app}`) ?? {}
      if (on?.id !== machine.id) throw new Refusal(409, `${machine.name} is not the backup machine of ${app}`)
      // The head names a new home before that has written the record.
      if ((store.apps()?.get(app)?.head.home ?? home)?.id !== homeId)
        throw new Refusal(409, `${app} has another home now`)
    }
    return logRoutes({ store: this.store, admit, signal })
  }

  /** Says how far the log brings a backup. That of an older backup may lack its start, unless a transfer has held it. */
  async offer(app: string, point: PointName): Promise<StoredLog[]> {
    const { records, store } = this.#context
    const { generation = 0, number = 0 } = records.get(`home.${app}`)?.last ?? {}
    const isOlder = (point.generation - generation || point.number - number) < 0
    return isOlder && store.apps()?.get(app)?.head.transfer === undefined
      ? []
      : await this.store.logsFor(app, point)
  }

  /** It also serves a former backup machine, which keeps its log until the next backup is on the new one. */
  async reconcile(): Promise<void> {
    const { records } = this.#context
    const { remover, inUse } = this.#keeper
    for (const app of this.#keeper.apps()) await this.#watchSilence(app)
    for (const app of await this.store.apps()) {
      const newest = records.get(`home.${app}`)?.last
      if (newest !== undefined && !inUse.has(app) && !remover.holds.isRead(app))
        await this.store.prune(app, newest)
    }
  }

  /** A home that is dead, or whose appd hangs, cannot take back its word that the log follows. */
  async #watchSilence(app: string): Promise<void> {
    const { records, fleet } = this.#context
    const [{ log = [], last, home } = {}, { silence }] = [
      records.get(`home.${app}`),
      this.#keeper.recordOf(app),
    ]
    const silent = log.filter(
      ({ state, place }) => state === 'following' && this.store.silenceOf(app, place) > SILENCE_MS_MAX,
    )
    if (silent.length === 0 || last === undefined)
      return silence && (await this.#keeper.note(app, { silence: undefined }))
    const [point, isHomeUp] = [nameOf(last), fleet.view()?.machines.has(home!.id) ?? false]
    if (silence?.point === point) return await this.#keeper.note(app, { silence: { ...silence, isHomeUp } })
    const logs = await this.store.logsFor(app, last)
    const at = Math.min(
      ...silent.map(({ place }) => logs.find(({ stream }) => stream.place === place)?.time ?? 0),
    )
    await this.#keeper.note(app, { silence: { point, ...(at > 0 && { at }), isHomeUp } })
  }

  /** A log must not make this machine refuse backups. */
  async #requireRoom(app: string): Promise<void> {
    const { name } = this.#context.machine
    if (spareBytes(await this.#shelf.usage(), CROWDED_PART) <= 0)
      throw new Refusal(NO_ROOM, `${name} has too little room for the log`)
    if ((await this.store.bytesOf(app)) > LOG_BYTES_MAX)
      throw new Refusal(
        NO_ROOM,
        `${name} has ${sizeText(LOG_BYTES_MAX)} of log, and takes more after the next backup`,
      )
  }
}
