import { withDigest, withPull } from '#lib/apps/auto-update/asking.ts'
import { type Checks, decodeChecks, encodeChecks, NO_CHECKS } from '#lib/apps/auto-update/checks.ts'
import { usesOf } from '#lib/apps/auto-update/uses.ts'
import { normalName, parseReference } from '#lib/apps/images/reference.ts'
import type { ImageFacts } from '#lib/apps/revision.ts'
import { shortHash } from '#lib/apps/rollout/tried.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { Clock } from '#lib/time/clock.ts'
import { isOvertaken } from '../store/changes.ts'
import { askEtcd, StoreAway } from '../store/store.ts'

const CHECKS_KEY = '/_orlop/images'
/** Only two leaders at once compete for the key. */
const TRIES_MAX = 3

/** `CheckStore` reads and writes what the cluster knows about the tags of its apps. */
export class CheckStore {
  readonly #keys: KeyStore
  readonly #clock: Clock
  readonly #now: () => number

  /** @param now the wall clock */
  constructor(keys: KeyStore, clock: Clock, now: () => number) {
    this.#keys = keys
    this.#clock = clock
    this.#now = now
  }

  /** @throws StoreAway */
  async read(): Promise<Checks> {
    return decodeChecks((await this.#get()).value)
  }

  /** Writes what `changed` makes of the present value, and returns that. It may be called again. @throws StoreAway */
  async change(changed: (checks: Checks) => Checks): Promise<Checks> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const { value, modifiedIndex: prevIndex } = await this.#get()
      const checks = changed(decodeChecks(value, this.#now()))
      const text = encodeChecks(checks)
      if (text === (value || encodeChecks(NO_CHECKS))) return checks
      const condition = prevIndex === 0 ? { prevExist: false } : { prevIndex }
      const written = await askEtcd(this.#clock, late =>
        this.#keys.set(CHECKS_KEY, text, condition, late).catch(error => {
          if (!isOvertaken(error)) throw error
        }),
      )
      if (written !== undefined) return checks
    }
    throw new StoreAway(`${CHECKS_KEY} keeps changing`)
  }

  /** Ends the notice of a newer image, if a person's pull has shown that only another architecture has one. */
  async notePull(app: AppState | undefined, name: string, { id, reference }: ImageFacts): Promise<void> {
    const use = app && usesOf(app, this.#now()).find(one => one.name === normalName(name))
    const { digest } = parseReference(reference)
    if (id === undefined || id !== use?.image.facts?.id || shortHash(digest) === use.digest) return
    const verdict = { app: use.app.name, running: use.digest, digest: shortHash(digest) }
    const noted = (old: Checks) => withPull(withDigest(old, use.name, digest, this.#now()), use.name, verdict)
    // The notice only informs, so the plan goes on without this.
    await this.change(noted).catch(() => {})
  }

  #get(): Promise<{ value: string; modifiedIndex: number }> {
    return askEtcd(this.#clock, late =>
      this.#keys.get(CHECKS_KEY, { quorum: true }, late).then(
        ({ node }) => node,
        error =>
          hasCode(error, ErrorCode.keyNotFound) ? { value: '', modifiedIndex: 0 } : Promise.reject(error),
      ),
    )
  }
}
