// The leader's work on the images of apps: docs/protocols/apps.md, "Updates of images".

import {
  type Failed,
  nextAsk,
  withAsk,
  withDigest,
  withFailure,
  withoutUnused,
  withPull,
} from '#lib/apps/auto-update/asking.ts'
import type { Checks } from '#lib/apps/auto-update/checks.ts'
import {
  clusterWaitsFor,
  type Machines,
  type Scene,
  standingOf,
  updatingApp,
} from '#lib/apps/auto-update/standing.ts'
import { imageBodies, isReportDue } from '#lib/apps/auto-update/status.ts'
import { planUpdate } from '#lib/apps/auto-update/update.ts'
import { type Use, usesOf } from '#lib/apps/auto-update/uses.ts'
import { parseReference } from '#lib/apps/images/reference.ts'
import type { ImageFacts } from '#lib/apps/revision.ts'
import { shortHash } from '#lib/apps/rollout/tried.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import type { Clock } from '#lib/time/clock.ts'
import { isRateLimited, isTagUnknown } from '../docker/image.ts'
import { type AppStore, HeadChanged } from '../store/store.ts'
import { type Fleet, SiteAway } from '../world.ts'
import type { CheckStore } from './store.ts'

/** Slow registries then give the updates a turn. */
const ASKS_PER_POLL_MAX = 5

export interface UpdaterOptions {
  store: Pick<AppStore, 'apps' | 'read' | 'write'>
  checks: CheckStore
  fleet: Pick<Fleet, 'view'>
  /** Asks the registry which digest a tag has. */
  digestOf(name: string): Promise<string>
  /** Pulls an image where it will run. For a name with a digest, a copy that is there will do. */
  pull(use: Use, name: string): Promise<ImageFacts>
  machines(): Promise<Machines>
  hasBackups(app: string): boolean
  /** It only saves work: each write is conditional. */
  isLeading(): boolean
  /** Returns undefined until that is known. */
  isTrial(): boolean | undefined
  clock: Clock
  /** The time between two polls. */
  pollMs: number
  /** The wall clock, which may be set. */
  now(): number
  log(line: string): void
}

/** `Updater` asks for newer images and begins the updates that are due, while this machine leads the roll-outs. */
export class Updater {
  readonly #options: UpdaterOptions

  constructor(options: UpdaterOptions) {
    this.#options = options
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, pollMs, log } = this.#options
    let trouble = ''
    for (await clock.sleep(pollMs, signal); !signal.aborted; await clock.sleep(pollMs, signal))
      try {
        await this.#reconcile()
        trouble = ''
      } catch (error) {
        // A person was faster, and the next poll sees what they did.
        if (error instanceof HeadChanged) continue
        const line = describeFailure(error) ?? String((error as Error)?.stack ?? error)
        if (line !== trouble && !signal.aborted) log(`auto-update: ${line}`)
        trouble = line
      }
  }

  async #reconcile(): Promise<void> {
    if (this.#uses().length === 0) return
    const { checks: store, now } = this.#options
    const checks = await this.#askAll()
    const scene = this.#sceneOf(checks)
    if (scene === undefined) return
    const due = this.#uses().flatMap(use => {
      const standing = standingOf(use, scene)
      return standing.kind === 'due' ? { use, since: standing.since } : []
    })
    // The image that has waited longest goes first, so that a short window does not always go to the same ones.
    const [first] = due.sort((a, b) => a.since - b.since)
    const other = first && updatingApp(this.#apps(), checks, now())
    const waitsFor = other ? `the update of ${other}` : first && (await this.#clusterWaitsFor())
    if (waitsFor !== checks.waitsFor)
      await store.change(({ waitsFor: _, ...old }) => ({ ...old, ...(waitsFor && { waitsFor }) }))
    if (first !== undefined && waitsFor === undefined) await this.#update(first.use)
  }

  /** Makes the requests that are due, and returns all that is known then. */
  async #askAll(): Promise<Checks> {
    const { checks, digestOf, now } = this.#options
    for (let asks = 0; ; asks++) {
      let asked: string | undefined
      const known = await checks.change(old => {
        const uses = this.#uses()
        const tidy = uses.length === 0 ? old : withoutUnused(old, uses, now())
        asked = asks < ASKS_PER_POLL_MAX ? nextAsk(tidy, uses, now()) : undefined
        return asked === undefined ? this.#withReport(tidy) : withAsk(tidy, asked, now())
      })
      if (asked === undefined) return known
      const name = asked
      const answer = await digestOf(name).catch(failedBy)
      await checks.change(old =>
        typeof answer === 'string'
          ? withDigest(old, name, answer, now())
          : withFailure(old, name, 'ask', answer, now()),
      )
    }
  }

  /** Pulls by the tag, so that a digest that was withdrawn since the last request is never installed. */
  async #update(use: Use): Promise<void> {
    const { store, checks, now, log } = this.#options
    const { app, name, image } = use
    const pulled = await this.#pull(use).catch(failedBy)
    if ('why' in pulled) {
      log(`${app.name}: ${image.name} is not updated: ${pulled.why}`)
      return void (await checks.change(old => withFailure(old, name, 'pull', pulled, now())))
    }
    const { digest } = parseReference(pulled.next.reference)
    const seen = await checks.change(old => withPull(withDigest(old, name, digest, now()), name, undefined))

    // A pull takes long, so all is judged again. The head's index stands for the app.
    const isFree = (await this.#clusterWaitsFor()) === undefined
    const isSame = (await store.read(app.name))?.index === app.index
    const scene = this.#sceneOf(seen)
    if (!isFree || !isSame || scene === undefined || standingOf(use, scene).kind !== 'due') return
    const update = planUpdate(use, pulled.old, pulled.next, scene.view, now())
    if (update.kind !== 'ready') {
      const why = update.kind === 'held' && { why: update.why }
      const verdict = { app: app.name, running: use.digest, digest: shortHash(digest), ...why }
      log(`${app.name}: ${image.name} ${why ? `is held, because ${why.why}` : 'has changed only for others'}`)
      return void (await checks.change(old => withPull(old, name, verdict)))
    }

    // The turn keeps a leader that has not yet heard of its successor from updating a second app.
    let hasTurn = false
    await checks.change(old => {
      hasTurn = updatingApp(this.#apps(), old, now()) === undefined
      return hasTurn ? { ...old, turn: { app: app.name, at: now() } } : old
    })
    if (!hasTurn) return
    await store.write(app.name, app, update.head, update.revision)
    log(`${app.name}: updating to ${pulled.next.reference}, as revision ${update.revision.number}`)
    await checks.change(({ turn: _, ...old }) => old)
  }

  /** The facts that an older release has stored lack the image's ID and major version. */
  async #pull(use: Use): Promise<{ old: ImageFacts; next: ImageFacts }> {
    const { pull } = this.#options
    const { name, reference, facts } = use.image
    // A registry that has dropped the old digest still has the tag, so its words must not be read as the tag's.
    const lacking = () =>
      Promise.reject(
        new UserError(
          `the running ${name} cannot be read, to compare it`,
          `run fleetctl redeploy ${use.app.name}`,
        ),
      )
    const old = facts?.majors
      ? facts
      : await pull(use, reference).catch(error =>
          failedBy(error).isGone ? lacking() : Promise.reject(error),
        )
    return { old, next: await pull(use, name) }
  }

  #withReport(checks: Checks): Checks {
    const scene = this.#sceneOf(checks)
    if (scene === undefined) return checks
    const images = this.#apps().flatMap(app => imageBodies(app, scene))
    return isReportDue(images, checks.reportedAt, scene.now) ? { ...checks, reportedAt: scene.now } : checks
  }

  async #clusterWaitsFor(): Promise<string | undefined> {
    const machines = await this.#options.machines()
    const view = this.#options.fleet.view()
    return view === undefined ? 'fleet to answer' : clusterWaitsFor(machines, view)
  }

  /** Returns undefined unless this machine may act. A trial of a recovery must stay as it was recovered. */
  #sceneOf(checks: Checks): Scene | undefined {
    const { fleet, hasBackups, now } = this.#options
    const view = fleet.view()
    return view && this.#mayAct() ? { checks, view, hasBackups, now: now() } : undefined
  }

  #mayAct(): boolean {
    const { store, isLeading, isTrial } = this.#options
    return isLeading() && isTrial() === false && store.apps() !== undefined
  }

  #apps(): AppState[] {
    return [...(this.#options.store.apps()?.values() ?? [])]
  }

  #uses(): Use[] {
    return this.#mayAct() ? this.#apps().flatMap(app => usesOf(app, this.#options.now())) : []
  }
}

function failedBy(error: unknown): Failed {
  const why = error instanceof SiteAway ? error.message : describeFailure(error)
  if (why === undefined) throw error
  return { why, isLimited: isRateLimited(why), isGone: isTagUnknown(why) }
}
