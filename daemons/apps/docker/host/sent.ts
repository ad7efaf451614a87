import { type DockerCommand, runDocker } from '#lib/apps/images/host/command.ts'
import { factsOf, sentParts } from '#lib/apps/images/image.ts'
import type { HeldBody, LayersBody } from '#lib/apps/shapes.ts'
import { archCalled } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Docker } from './docker.ts'
import { ImageRecords, type WatchedApps } from './records.ts'

/** No revision names an image while its deploy still sends the others. It is kept this long, or until the next one. */
const GRACE_MS = 6 * 3_600_000

/** `SentImages` manages the images on this machine that came without a registry. */
export class SentImages {
  readonly #docker: Docker
  readonly #command: DockerCommand
  readonly #records: ImageRecords

  constructor(docker: Docker, command: DockerCommand, records = new ImageRecords()) {
    this.#docker = docker
    this.#command = command
    this.#records = records
  }

  async has(reference: string): Promise<boolean> {
    return (await this.#docker.inspectImage(reference)) !== undefined
  }

  /** Tells a sender what it can leave out. */
  async held({ reference, layers }: LayersBody): Promise<HeldBody> {
    await this.#keepForDeploy(reference)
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
    if (!this.#records.has(reference)) await this.#keepForDeploy(reference)
    await runDocker(this.#command, ['load', '--quiet'], { input })
    const details = await this.#docker.inspectImage(reference)
    try {
      if (details === undefined || !isGenuine(reference, details.Id))
        throw new UserError(`the archive is not that of ${reference}`)
      // Any machine keeps a copy for the others. The plan refuses an image of another architecture than the app's.
      factsOf(reference, details, archCalled(details.Architecture))
    } catch (error) {
      await this.#docker.removeImage(reference)
      throw error
    }
  }

  /** Removes those that their app has let go of. No registry has them, so they stay if etcd has only forgotten them. */
  async sweep(store: WatchedApps): Promise<void> {
    if (!(await this.#docker.isRunning())) return
    const sent = (await this.#docker.listImages()).flatMap(({ Id, RepoTags }) =>
      (RepoTags ?? []).filter(tag => isGenuine(tag, Id)),
    )
    for (const tag of sent) if (this.#records.isRemovable(tag, store)) await this.#docker.removeImage(tag)
    await this.#records.forget(one => sentParts(one) !== undefined && !sent.includes(one))
  }

  async #keepForDeploy(reference: string): Promise<void> {
    const app = sentParts(reference)?.app
    if (app !== undefined) await this.#records.add(reference, { app, ms: GRACE_MS })
  }
}

/** A user's own image may have a name of the same form, but not with the start of its ID as its tag. */
function isGenuine(reference: string, id: string): boolean {
  const parts = sentParts(reference)
  return parts !== undefined && id.startsWith(`sha256:${parts.id}`)
}
