import { type DockerCommand, runDocker } from '#lib/apps/images/host/command.ts'
import { factsOf, sentParts } from '#lib/apps/images/image.ts'
import type { HeldBody, LayersBody } from '#lib/apps/shapes.ts'
import { UserError } from '#lib/errors.ts'
import type { AppStore } from '../../store/store.ts'
import type { Docker } from './docker.ts'

/** No revision names an image while its deploy still sends the others. It is kept this long. */
const GRACE_MS = 6 * 3_600_000

/** `SentImages` looks after the images on this machine that came without a registry. */
export class SentImages {
  readonly #docker: Docker
  readonly #command: DockerCommand
  readonly #offeredAt = new Map<string, number>()
  /** By reference, the highest revision that was seen to name it. */
  readonly #namedBy = new Map<string, number>()

  constructor(docker: Docker, command: DockerCommand) {
    this.#docker = docker
    this.#command = command
  }

  async has(reference: string): Promise<boolean> {
    return (await this.#docker.inspectImage(reference)) !== undefined
  }

  /** Tells a sender what it can leave out. */
  async held({ reference, layers }: LayersBody): Promise<HeldBody> {
    this.#offeredAt.set(reference, performance.now())
    if (await this.has(reference)) return { hasImage: true, layers: layers.length }
    let most = 0
    for (const { Id } of await this.#docker.listImages()) {
      const own = (await this.#docker.inspectImage(Id))?.RootFS?.Layers ?? []
      const differs = layers.findIndex((layer, at) => layer !== own[at])
      most = Math.max(most, differs < 0 ? layers.length : differs)
    }
    return { hasImage: false, layers: most }
  }

  /** Docker checks each layer against the configuration, and this checks the configuration against the name. */
  async load(reference: string, input: AsyncIterable<Uint8Array>): Promise<void> {
    await runDocker(this.#command, ['load', '--quiet'], { input })
    this.#offeredAt.set(reference, performance.now())
    const details = await this.#docker.inspectImage(reference)
    try {
      if (details === undefined || !isGenuine(reference, details.Id))
        throw new UserError(`the archive is not that of ${reference}`)
      factsOf(reference, details)
    } catch (error) {
      await this.#docker.removeImage(reference)
      throw error
    }
  }

  /** Removes those that their app has let go of. No registry has them, so an etcd that forgot them is no reason. */
  async sweep(
    store: Pick<AppStore, 'apps' | 'unreadable'> & Partial<Pick<AppStore, 'wasUndeployed'>>,
  ): Promise<void> {
    if (!(await this.#docker.isRunning())) return
    const images = await this.#docker.listImages()
    const apps = store.apps()
    if (apps === undefined) return
    const revisions = [...apps.values().flatMap(app => app.revisions.values())]
    for (const { number, services } of revisions)
      for (const {
        image: { isSent, reference },
      } of services)
        if (isSent) this.#namedBy.set(reference, Math.max(number, this.#namedBy.get(reference) ?? 0))
    const named = new Set(revisions.flatMap(({ services }) => services.map(({ image }) => image.reference)))
    for (const [reference, at] of this.#offeredAt)
      if (named.has(reference) || performance.now() - at > GRACE_MS) this.#offeredAt.delete(reference)
    for (const { Id, RepoTags } of images)
      for (const tag of RepoTags ?? []) {
        if (!isGenuine(tag, Id) || store.unreadable().has(sentParts(tag)!.app)) continue
        if (named.has(tag) || this.#offeredAt.has(tag)) continue
        const { app } = sentParts(tag)!
        const last = apps.get(app)?.head.last
        const isDropped =
          last === undefined ? store.wasUndeployed?.(app) : last >= (this.#namedBy.get(tag) ?? 0)
        if (!isDropped) continue
        await this.#docker.removeImage(tag)
        this.#namedBy.delete(tag)
      }
  }
}

/** A user's own image may have a name of the same form, but not with the start of its ID as its tag. */
function isGenuine(reference: string, id: string): boolean {
  const parts = sentParts(reference)
  return parts !== undefined && id.startsWith(`sha256:${parts.id}`)
}
