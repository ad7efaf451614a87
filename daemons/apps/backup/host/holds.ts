// A reader holds what it reads: docs/protocols/apps-backup.md, "Removals".

import { randomBytes } from 'node:crypto'
import { KeyedTurns } from '#lib/turns.ts'
import type { Context } from './context.ts'
import type { Places, Site } from './places.ts'

/** A hold ends by itself after this long, since its reader may have died. */
const HOLD_MINUTES = 2
const RENEW_MINUTES = 0.5
/** A daemon that has just started learns of readers when they renew their holds. */
const UNKNOWN_MINUTES = 2 * RENEW_MINUTES

/** `ReadHolds` knows the readers of the repositories that this machine may prune. restic's locks would keep new backups out. */
export class ReadHolds {
  readonly #context: Context
  readonly #turns = new KeyedTurns()
  readonly #startedAt = performance.now()
  readonly #holds = new Map<string, { app: string; until: number }>()

  constructor(context: Context) {
    this.#context = context
  }

  /** Begins or renews a hold. It returns when a removal that has begun is over. */
  async hold(app: string, id: string): Promise<void> {
    const renew = () =>
      this.#holds.set(id, { app, until: performance.now() + HOLD_MINUTES * this.#context.minuteMs })
    // The first keeps the removals out that are waiting for their turn.
    renew()
    await this.#turns.take(app, async () => void (this.#holds.has(id) && renew()))
  }

  release(id: string): void {
    this.#holds.delete(id)
  }

  /** @param isSure leaves out readers that may exist. An idle daemon ends, so a user's command often meets a new one */
  isRead(app: string, isSure = false): boolean {
    const { store, minuteMs } = this.#context
    const now = performance.now()
    for (const [id, { until }] of this.#holds) if (until < now) this.#holds.delete(id)
    return (
      (!isSure && now - this.#startedAt < UNKNOWN_MINUTES * minuteMs) ||
      // The head covers the time between the steps of a transfer, and a machine whose release holds nothing.
      store.apps()?.get(app)?.head.transfer !== undefined ||
      this.#holds.values().some(hold => hold.app === app)
    )
  }

  /** Runs a removal. No hold begins meanwhile. */
  alone<T>(app: string, removal: () => Promise<T>): Promise<T> {
    return this.#turns.take(app, removal)
  }
}

/** `holdPoints` holds an app's backups on each machine that may remove some, until it is disposed of. */
export async function holdPoints(
  { records, minuteMs }: Context,
  places: Places,
  app: string,
  sites: readonly Site[],
): Promise<AsyncDisposable> {
  const [id, { on } = {}] = [randomBytes(8).toString('hex'), records.get(`home.${app}`)]
  const holders = sites.filter(
    site => site.state === 'ready' && (site.repositories.includes(app) || site.id === on?.id),
  )
  // A machine that does not answer must not stop a restore, which goes on to the next place if a read fails.
  const tell = (work: string) => Promise.allSettled(holders.map(site => places.ask(site, app, work, { id })))
  const timer = setInterval(() => void tell('hold'), RENEW_MINUTES * minuteMs)
  await tell('hold')
  return {
    async [Symbol.asyncDispose]() {
      clearInterval(timer)
      await tell('release')
    },
  }
}
