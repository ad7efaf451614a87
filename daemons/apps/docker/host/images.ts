import { addAbortListener } from 'node:events'
import { factsOf, majorsOf } from '#lib/apps/images/image.ts'
import { normalName, registryOf } from '#lib/apps/images/reference.ts'
import type { ImageFacts } from '#lib/apps/revision.ts'
import type { LoginBody } from '#lib/apps/shapes.ts'
import { OWN_ARCH } from '#lib/architecture.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import type { Clock } from '#lib/time/clock.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import { checkReference, PullFailed, PullStalled, pinned } from '../image.ts'
import type { PulledFacts } from '../marks.ts'
import type { ImageDetails } from '../shapes.ts'
import type { Docker } from './docker.ts'
import { pullImage } from './pull.ts'
import type { PulledImages } from './pulled.ts'

/** A unit restarts after 3 s, and registries limit the rate of pulls. The pause doubles with each failure. */
const BACKOFF_MS_MIN = 10_000
const BACKOFF_MS_MAX = 5 * 60_000
/**
 * For this long after a stall, a unit's start fails at once with the same words. A roll-out gives up at the third end
 * of a unit, and so costs one stall instead of three.
 */
const STALL_KEPT_MS = 30_000
/** Beyond this many images whose pull has failed, the oldest is forgotten. */
const BACKOFFS_MAX = 1_000

type Progress = (line: string) => void

export interface ImagesOptions {
  /** Without it, images are not marked, and so never removed. */
  pulled?: PulledImages
  /** Returns the cluster's login for a registry. */
  loginFor?(registry: string): Promise<LoginBody | undefined>
  clock?: Clock
}

interface Pull {
  digest: Promise<string>
  listeners: Set<Progress>
  /** Those that plan with the image. */
  apps: Set<string>
}

interface Backoff {
  reason: string
  pauseMs: number
  until: number
  stall?: { error: PullStalled; until: number }
  /** Aborts when the reason for the pause may be gone. */
  lifted: AbortController
}

/** `Images` pulls images. Callers share a pull, and one that has failed is repeated only after a pause. */
export class Images {
  readonly #docker: Docker
  readonly #command: readonly string[]
  readonly #options: ImagesOptions
  readonly #clock: Clock
  /** Both by `normalName`. */
  readonly #pulls = new Map<string, Pull>()
  readonly #backoffs = new Map<string, Backoff>()
  readonly #closed = new AbortController()

  constructor(docker: Docker, command: readonly string[] = ['docker'], options: ImagesOptions = {}) {
    this.#docker = docker
    this.#command = command
    this.#options = options
    this.#clock = options.clock ?? systemClock
  }

  /**
   * Looks a name up in its registry, and pulls the image. A person has asked for that, so it does not back off.
   *
   * @param app the image is kept for its plan
   * @throws UserError if the cluster cannot use it
   */
  async facts(name: string, progress: Progress, signal?: AbortSignal, app?: string): Promise<ImageFacts> {
    const reference = pinned(name, await this.#pull(name, progress, signal, { isMarked: true, app }))
    const details = await this.#docker.inspectImage(reference)
    if (details === undefined) throw new UserError(`${name} was removed just after its pull`, 'try again')
    this.#lift(normalName(reference))
    return pulledFacts(reference, details)
  }

  /** Returns the facts of an image that this machine has. Its registry may have dropped it since. */
  async factsOfCopy(reference: string): Promise<ImageFacts | undefined> {
    const details = await this.#docker.inspectImage(reference)
    return details && pulledFacts(reference, details)
  }

  /** Asks the registry for the digest of a tag, with the cluster's login. @throws UserError */
  async digestOf(name: string): Promise<string> {
    return await this.#docker.digestOf(name, await this.#options.loginFor?.(registryOf(name)))
  }

  /** Pulls the image unless Docker has it, so that a restart needs no registry. After a failure it first waits. */
  async fetch(reference: string, progress: Progress, signal?: AbortSignal): Promise<void> {
    if (await this.has(reference)) return
    const { stall } = this.#backoffs.get(normalName(reference)) ?? {}
    if (stall !== undefined && this.#clock.now() < stall.until) throw stall.error
    if (this.isBackingOff(reference)) {
      const { reason, until, lifted } = this.#backoffs.get(normalName(reference))!
      const ms = until - this.#clock.now()
      progress(`${reason}; next try in ${Math.ceil(ms / 1000)} s`)
      const ends = [lifted.signal, this.#closed.signal, ...(signal ? [signal] : [])]
      await this.#clock.sleep(ms, AbortSignal.any(ends))
      if (await this.has(reference)) return
    }
    // A container that names its image by a tag needs that tag, which a mark would replace.
    await this.#pull(reference, progress, signal, { isMarked: reference.includes('@') })
  }

  async has(reference: string): Promise<boolean> {
    return (await this.#docker.inspectImage(reference)) !== undefined
  }

  isBackingOff(reference: string): boolean {
    return (this.#backoffs.get(normalName(reference))?.until ?? 0) > this.#clock.now()
  }

  /** Keeps an image that a plan uses without pulling it. */
  async keepForPlan(app: string, reference: string): Promise<void> {
    await this.#options.pulled?.keepForPlan(app, reference)
  }

  /** Ends all pauses, as after a new login. */
  retryNow(): void {
    for (const key of [...this.#backoffs.keys()]) this.#lift(key)
  }

  /** Ends all pulls. */
  close(): void {
    this.#closed.abort()
  }

  /** The signal ends only the waiting: the pull goes on for other callers, and for the next try. */
  async #pull(
    reference: string,
    progress: Progress,
    signal: AbortSignal | undefined,
    { isMarked, app }: { isMarked: boolean; app?: string | undefined },
  ): Promise<string> {
    checkReference(reference)
    signal?.throwIfAborted()
    const pull = this.#pulls.get(normalName(reference)) ?? this.#begin(reference, isMarked)
    const aborted = Promise.withResolvers<never>()
    using _ = signal && addAbortListener(signal, () => aborted.reject(signal.reason))
    if (app !== undefined) pull.apps.add(app)
    pull.listeners.add(progress)
    try {
      return await Promise.race([pull.digest, aborted.promise])
    } finally {
      pull.listeners.delete(progress)
    }
  }

  #begin(reference: string, isMarked: boolean): Pull {
    const { pulled, loginFor } = this.#options
    const key = normalName(reference)
    const [listeners, apps] = [new Set<Progress>(), new Set<string>()]
    const run = async (): Promise<string> =>
      await pullImage(reference, {
        docker: this.#docker,
        command: this.#command,
        login: await loginFor?.(registryOf(reference)),
        progress(line) {
          for (const listener of listeners) listener(line)
        },
        signal: this.#closed.signal,
      })
    const digest = isMarked && pulled !== undefined ? pulled.withMark(reference, run, apps) : run()
    const pull = { digest, listeners, apps }
    this.#pulls.set(key, pull)
    void digest
      .then(
        () => this.#lift(key),
        error => error instanceof PullFailed && this.#backOff(key, error),
      )
      .finally(() => this.#pulls.delete(key))
    return pull
  }

  #backOff(key: string, error: PullFailed): void {
    const last = this.#backoffs.get(key)
    const pauseMs = last === undefined ? BACKOFF_MS_MIN : Math.min(2 * last.pauseMs, BACKOFF_MS_MAX)
    const lifted = last?.lifted ?? new AbortController()
    const [reason, now] = [describeFailure(error)!, this.#clock.now()]
    const stall = error instanceof PullStalled && { stall: { error, until: now + STALL_KEPT_MS } }
    this.#backoffs.set(key, { reason, pauseMs, until: now + pauseMs, lifted, ...stall })
    if (this.#backoffs.size > BACKOFFS_MAX) this.#lift(this.#backoffs.keys().next().value!)
  }

  #lift(key: string): void {
    this.#backoffs.get(key)?.lifted.abort()
    this.#backoffs.delete(key)
  }
}

function pulledFacts(reference: string, details: ImageDetails): PulledFacts {
  return {
    ...factsOf(reference, details, OWN_ARCH),
    orlopLabels: Object.keys(details.Config?.Labels ?? {}).filter(label => /^orlop\./i.test(label)),
    id: details.Id,
    majors: majorsOf(details),
    pulledAt: Date.now(),
    bytes: details.Size ?? 0,
  }
}
