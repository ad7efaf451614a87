import { UserError } from '#lib/errors.ts'
import type { Apps } from '../../../daemons/locksmith/core/apps.ts'
import type { Random } from '../../sim/world/random.ts'
import type { SimCluster } from './cluster.ts'
import type { Life } from './life.ts'

const SECOND = 1000
/** appd ends a drain that is not asked for again. */
const SILENCE_MS_MAX = 5 * 60 * SECOND

/** `SimApps` is a machine's appd. It has one service that comes back after a restart, and one that never runs. */
export class SimApps {
  readonly #cluster: SimCluster
  readonly #random: Random
  #servesAt = 0
  #drain: { overAt: number; askedAt: number; hasLeft: boolean } | undefined

  constructor(cluster: SimCluster, random: Random) {
    this.#cluster = cluster
    this.#random = random
  }

  get serves(): boolean {
    return this.#cluster.clock.now() >= this.#servesAt
  }

  /** The proxy has finished its requests. */
  get hasLeft(): boolean {
    return this.#present()?.hasLeft === true
  }

  /** No instance is left to move. */
  get isDrained(): boolean {
    return this.#cluster.clock.now() >= (this.#present()?.overAt ?? Number.POSITIVE_INFINITY)
  }

  down(): void {
    this.#drain = undefined
    this.#servesAt = Number.POSITIVE_INFINITY
  }

  /** The machine is healthy again. Returns how long its service needs to start. */
  start(): number {
    const ms = this.#random.between(5, 400) * SECOND
    this.#servesAt = this.#cluster.clock.now() + ms
    return ms
  }

  /** Returns the client of one process of locksmith. */
  of(life: Life): Apps {
    const { clock } = this.#cluster
    const renew = () => {
      const fresh = { overAt: clock.now() + this.#random.below(200) * SECOND, hasLeft: false }
      this.#drain = { ...(this.#present() ?? fresh), askedAt: clock.now() }
      return this.#drain
    }
    return {
      areDeployed: () => life.pass(() => true),
      serving: () =>
        life.pass(() => ({
          services: {
            'shop.db': { ready: Number(this.serves), wanted: 1 },
            'broken.web': { ready: 0, wanted: 1 },
          },
          proxy: { isInstalled: true, state: 'serves' },
        })),
      drain: () =>
        life.pass(() => {
          if (this.#random.chance(0.1)) throw new UserError('appd does not answer')
          return renew().overAt > clock.now() ? 'shop.web' : ''
        }),
      leave: () => life.pass(() => void Object.assign(renew(), { hasLeft: true })),
      stay: () =>
        life.pass(() => {
          this.#drain = undefined
        }),
    }
  }

  #present() {
    return this.#drain && this.#cluster.clock.now() - this.#drain.askedAt <= SILENCE_MS_MAX
      ? this.#drain
      : undefined
  }
}
