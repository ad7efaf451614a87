import type { Head } from '#lib/apps/head.ts'
import type { Revision } from '#lib/apps/revision.ts'
import { headForDeploy, headForRollback, headForUndeploy } from '#lib/apps/rollout/begin.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import { AppStore } from '../../../daemons/apps/store/store.ts'
import { revisionOf } from '../../lib/apps/revisions.ts'
import type { Random } from '../../sim/world/random.ts'
import { Author } from './apps.ts'
import type { World } from './world.ts'

export const APP = 'shop'
export type Command = 'deploy' | 'rollback' | 'undeploy'

const THINK_MS_MAX = 30

/** `Clients` gives the users' commands, each by a connection of its own, as `appd` would carry them out. */
export class Clients {
  /** Commands that are under way. */
  pending = 0
  readonly #world: World
  readonly #random: Random
  readonly #author: Author
  readonly #accepted: (revision: Revision) => void
  /** Cuts the link of a client that is to die before it writes the head. */
  readonly #doomed = new Map<string, () => void>()
  #count = 0

  /** @param accepted hears of each deploy that was acknowledged */
  constructor(world: World, random: Random, accepted: (revision: Revision) => void) {
    this.#world = world
    this.#random = random
    this.#author = new Author(random.stream('author'))
    this.#accepted = accepted
  }

  /** A client is about to write the head. */
  writesHead(client: string): void {
    this.#doomed.get(client)?.()
    this.#doomed.delete(client)
  }

  /** Begins a command. It ends as time passes. */
  give(command: Command, isDoomed = false): void {
    const world = this.#world
    const name = `client ${++this.#count}`
    this.pending++
    this.#carryOut(name, command, isDoomed)
      .catch((error: unknown) => {
        if (error instanceof UserError) world.log(`${name} is refused: ${error.message}`)
        else world.failure ??= error
      })
      .finally(() => this.pending--)
  }

  async #carryOut(name: string, command: Command, isDoomed: boolean): Promise<void> {
    const world = this.#world
    const { clock, etcd } = world.fleet
    const { client, link } = etcd.connect(name)
    if (isDoomed)
      this.#doomed.set(name, () => {
        link.isCut = true
        world.faults.push('client-died')
        world.log(`FAULT ${name} dies`)
      })
    const store = new AppStore({ keys: client.keys, clock, log: world.log })
    const view = await this.#view()
    const app = await store.read(APP)
    await clock.sleep(this.#random.below(THINK_MS_MAX))
    const revision = command === 'deploy' ? this.#nextRevision(name, app) : undefined
    if (revision === undefined) world.log(`${name}: ${command}`)
    await store.write(APP, app, this.#headFor(command, app, revision, view), revision)
    if (revision !== undefined) this.#accepted(revision)
  }

  async #view(): Promise<FleetView> {
    const { hosts, now } = this.#world
    const appd = [...hosts.values()].find(({ appd, illUntil }) => appd !== undefined && illUntil <= now)?.appd
    const view = await appd?.fleet.list().catch(() => undefined)
    if (view === undefined) throw new UserError('no machine answers')
    return view
  }

  #nextRevision(name: string, app: AppState | undefined): Revision {
    const { services, summary } = this.#author.next()
    const number = (app?.head.last ?? 0) + 1
    const running = app?.revisions.get(app.head.good || app.head.target)
    this.#world.log(`${name}: deploy ${number}: ${summary}`)
    return revisionOf(services, { app: APP, number, running })
  }

  #headFor(
    command: Command,
    app: AppState | undefined,
    revision: Revision | undefined,
    view: FleetView,
  ): Head {
    if (revision !== undefined) return headForDeploy(app, revision, view, {})
    if (app === undefined) throw new UserError('the app is not deployed')
    if (command === 'rollback') return headForRollback(app, undefined, view)
    return headForUndeploy(app, this.#random.chance(0.5), view)
  }
}
