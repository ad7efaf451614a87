// The product's follower, receiver and overlay without a cluster: one database, and a backup machine behind a socket.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describeFailure } from '#lib/errors.ts'
import { ApiServer } from '../../../daemons/apps/api/host/server.ts'
import { Refusal } from '../../../daemons/apps/api/refusal.ts'
import type { AppFiles } from '../../../daemons/apps/backup/follow/host/database.ts'
import { Follower } from '../../../daemons/apps/backup/follow/host/follower.ts'
import { layLog } from '../../../daemons/apps/backup/follow/host/overlay.ts'
import { fetchFrames, logRoutes } from '../../../daemons/apps/backup/follow/host/routes.ts'
import { LogStore, type StoredLog } from '../../../daemons/apps/backup/follow/host/store.ts'
import { until } from '../../fleet/lib/live.ts'

export const PLACE = 'volume shop_db'
const WAIT_MS_MAX = 60_000

/** `filesOf` returns the data of an app whose one volume is this folder. */
export function filesOf(folder: string): AppFiles {
  return { paths: new Map([[PLACE, folder]]), mounts: [] }
}

/** `Rig` has the backup machine, and counts backups as a home does. */
export class Rig {
  readonly folder: string
  password = 'a secret'
  /** The number of the last backup that was begun. */
  begun = 0
  /** While it is set, the backup machine refuses with these words. */
  refusal: string | undefined
  /** Why streams have broken off. */
  readonly breaks: string[] = []
  /** The stacks of bugs. */
  readonly bugs: string[] = []
  store!: LogStore
  follower: Follower | undefined
  #server!: ApiServer

  private constructor(folder: string) {
    this.folder = folder
  }

  static async open(parent = tmpdir()): Promise<Rig> {
    const rig = new Rig(await mkdtemp(join(parent, 'follow-')))
    await rig.startReceiver()
    return rig
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.follower?.stop()
    await this.stopReceiver()
    await rm(this.folder, { recursive: true, force: true })
  }

  /** Starts the backup machine's daemon, which remembers nothing. */
  async startReceiver(): Promise<void> {
    const admit = (): void => {
      if (this.refusal !== undefined) throw new Refusal(409, this.refusal)
    }
    const [folder, password] = [`${this.folder}/logs`, () => this.password]
    this.store = new LogStore({ folder, password, requireRoom: async () => {} })
    const routes = logRoutes({ store: this.store, admit, signal: new AbortController().signal })
    this.#server = new ApiServer(routes, line => this.bugs.push(line))
    await this.#server.listen({ path: this.#peer().socketPath })
  }

  stopReceiver(): Promise<void> {
    return this.#server.close(0)
  }

  follow(files: AppFiles, place = PLACE): Follower {
    this.follower = new Follower({
      app: 'shop',
      place,
      generation: 0,
      target: { peer: this.#peer(), homeId: 'home', password: this.password },
      files: () => files,
      begun: () => this.begun,
      reasonOf: error => describeFailure(error) ?? (error as Error).message,
      onChange: why => why && this.breaks.push(why),
    })
    return this.follower
  }

  /** Waits until the backup machine has all that was written before now, in a stream that `isSo`. */
  async caughtUp(isSo: (after: number) => boolean = () => true): Promise<void> {
    const now = Date.now()
    await until(() => {
      const { state } = this.follower!
      return state.kind === 'following' && state.isReceived && state.time > now && isSo(state.stream.after)
    }, WAIT_MS_MAX).catch(() =>
      Promise.reject(new Error(JSON.stringify([this.follower!.state, this.breaks]))),
    )
  }

  /** Lays the log over a copy that was made as this backup, as another machine would. */
  async restore(files: AppFiles, number = this.begun): Promise<StoredLog | undefined> {
    const point = { generation: 0, number }
    const [log] = await this.store.logsFor('shop', point)
    const order = log && { app: 'shop', password: this.password, stream: log.stream, point }
    if (order) await layLog(files, log.stream.place, fetchFrames(this.#peer(), order))
    return log
  }

  #peer() {
    return { name: 'core-03', socketPath: `${this.folder}/appd.sock` }
  }
}
