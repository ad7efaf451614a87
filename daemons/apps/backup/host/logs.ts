// The backup machine's part in following PostgreSQL's log: docs/protocols/apps-follow.md.

import { sizeText } from '#lib/apps/backup/points.ts'
import { CROWDED_PART, spareBytes } from '#lib/apps/backup/schedule.ts'
import type { Route } from '../../api/host/server.ts'
import { Refusal } from '../../api/refusal.ts'
import { logRoutes } from '../follow/host/routes.ts'
import { LogStore } from '../follow/host/store.ts'
import type { Context } from './context.ts'
import type { Keeper } from './keeper.ts'
import { LOGS_FOLDER } from './places.ts'
import type { Shelf } from './shelf.ts'

/** A home asks for a point at an eighth of this, so it is reached only while points fail. */
const LOG_BYTES_MAX = 8 * 2 ** 30
const NO_ROOM = 507

/** `Logs` receives the logs of the apps whose backup machine this is, and drops what their points have. */
export class Logs {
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

  /** It also serves a former backup machine, which keeps its log until the next point is on the new one. */
  async look(): Promise<void> {
    const { records } = this.#context
    const { remover, inUse } = this.#keeper
    for (const app of await this.store.apps()) {
      const newest = records.get(`home.${app}`)?.last
      if (newest !== undefined && !inUse.has(app) && !remover.holds.isRead(app))
        await this.store.prune(app, newest)
    }
  }

  /** A log must not make this machine refuse points. */
  async #requireRoom(app: string): Promise<void> {
    const { name } = this.#context.machine
    if (spareBytes(await this.#shelf.usage(), CROWDED_PART) <= 0)
      throw new Refusal(NO_ROOM, `${name} has too little room for the log`)
    if ((await this.store.bytesOf(app)) > LOG_BYTES_MAX)
      throw new Refusal(
        NO_ROOM,
        `${name} has ${sizeText(LOG_BYTES_MAX)} of log, and takes more after a point`,
      )
  }
}
