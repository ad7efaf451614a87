import { sentParts } from '#lib/apps/images/image.ts'
import { normalName, parseReference } from '#lib/apps/images/reference.ts'
import { KeyedTurns } from '#lib/turns.ts'
import { pinned } from '../image.ts'
import { adoptable, markedIn, markOf, mayMark } from '../marks.ts'
import type { Docker } from './docker.ts'
import type { ImageRecords, WatchedApps } from './records.ts'

/** `PulledImages` marks the images that appd pulls, and removes them when no app needs them any more. */
export class PulledImages {
  readonly #docker: Docker
  readonly #records: ImageRecords
  readonly #planMs: number
  /** By repository. Work on one takes turns, or it would take the names of an unfinished pull for the user's. */
  readonly #turns = new KeyedTurns()

  /** @param planMs how long an image is kept for a plan that is not deployed */
  constructor(docker: Docker, records: ImageRecords, planMs: number) {
    this.#docker = docker
    this.#records = records
    this.#planMs = planMs
  }

  /**
   * Runs a pull, and leaves the machine's tags as they were, but for a mark. So a tag is always the user's, even one
   * that is pulled later.
   *
   * @param pull returns the digest
   * @param apps those whose plans have asked for the image by the end of the pull
   */
  withMark(name: string, pull: () => Promise<string>, apps: ReadonlySet<string>): Promise<string> {
    const docker = this.#docker
    return this.#inTurn(name, async () => {
      const before = await docker.listImages()
      const digest = await pull()
      const reference = normalName(pinned(name, digest))
      const id = (await docker.inspectImage(reference))?.Id
      const known = before.find(({ Id }) => Id === id)
      if (id === undefined || !mayMark(reference, known)) return digest
      await this.#mark(reference)
      if (!name.includes('@')) {
        const tag = normalName(name)
        const tagged = before.find(({ RepoTags }) => RepoTags?.includes(tag))
        if (tagged === undefined) await docker.removeImage(tag)
        else if (tagged.Id !== id) await docker.tagImage(tagged.Id, tag)
      }
      for (const app of apps) await this.keepForPlan(app, reference)
      return digest
    })
  }

  /** Keeps an image for an app's next revision. One that is not appd's needs no claim. */
  async keepForPlan(app: string, name: string): Promise<void> {
    const reference = normalName(name)
    if (sentParts(reference) === undefined && this.#records.has(reference))
      await this.#records.add(reference, { app, ms: this.#planMs })
  }

  /** Marks what an older appd has pulled for kept revisions, and removes the marks that no app needs. */
  async sweep(store: WatchedApps): Promise<void> {
    const docker = this.#docker
    if (!(await docker.isRunning())) return
    const images = await docker.listImages()
    const marked = markedIn(images)
    await this.#records.forget(one => !sentParts(one) && !marked.includes(one) && this.#isFree(one))
    // A pull may take an hour, so its repository waits for a later sweep.
    for (const reference of marked)
      if (this.#isFree(reference) && this.#records.isRemovable(reference, store))
        await this.#inTurn(reference, () => docker.removeImage(markOf(reference)))
    const services = [...(store.apps()?.values() ?? [])].flatMap(({ revisions }) =>
      [...revisions.values()].flatMap(revision => revision.services),
    )
    for (const reference of adoptable(images, services))
      if (this.#isFree(reference)) await this.#inTurn(reference, () => this.#mark(reference))
  }

  /** The record comes first, so that a crash leaves no mark without one. */
  async #mark(reference: string): Promise<void> {
    await this.#records.add(reference)
    await this.#docker.tagImage(reference, markOf(reference))
  }

  #isFree(name: string): boolean {
    return !this.#turns.isBusy(parseReference(name).repository)
  }

  async #inTurn<T>(name: string, work: () => Promise<T>): Promise<T> {
    return await this.#turns.take(parseReference(name).repository, work)
  }
}
