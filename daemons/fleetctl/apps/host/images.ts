// The images that this computer builds or has, and sends to the cluster.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { SavedImage } from '#lib/apps/images/host/saved.ts'
import { type Receiver, sendImage } from '#lib/apps/images/host/send.ts'
import { factsOf, PLATFORM, sentName } from '#lib/apps/images/image.ts'
import type { ImageFacts } from '#lib/apps/revision.ts'
import { imagesOf } from '#lib/apps/translate/needs.ts'
import { describeFailure } from '#lib/errors.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { linesText } from '../text.ts'
import { type Appd, AppdError } from './appd.ts'
import type { ReadProject } from './project.ts'

const PROGRESS_MS = 5_000

/** `OwnImages` holds the images of one deploy on disk, from the plan until they are sent. */
export class OwnImages {
  readonly #io: Context['io']
  readonly #saved = new Map<string, { image: SavedImage; reference: string }>()

  constructor(io: Context['io']) {
    this.#io = io
  }

  /**
   * Builds or finds the images that a plan asks for.
   *
   * @param unsent by service, the refusal that stands if this computer has no such image
   */
  async gather(
    { project, compose }: ReadProject,
    unsent: Readonly<Record<string, string>>,
  ): Promise<{ images: Record<string, ImageFacts>; refusals: string[] }> {
    const { env } = this.#io
    const needs = imagesOf(project.compose).filter(({ service }) => Object.hasOwn(unsent, service))
    const built = needs.filter(({ isBuilt }) => isBuilt).map(({ service }) => service)
    if (built.length > 0) await this.#build(compose, built)
    const [images, refusals] = [new Map<string, ImageFacts>(), [] as string[]]
    for (const { service, name, isBuilt } of needs) {
      const own = name || `${project.name}-${service}`
      try {
        const image = await SavedImage.save({ words: ['docker'], env }, own, env.TMPDIR || '/var/tmp')
        const reference = sentName(project.name, service, image.id)
        this.#saved.set(service, { image, reference })
        images.set(service, { ...factsOf(own, image.config), reference })
      } catch (error) {
        const why = describeFailure(error)
        if (why === undefined) throw error
        const isAbsent = !isBuilt && /no such image|does not exist|cannot run|connect/i.test(why)
        refusals.push(
          isAbsent ? unsent[service]! : `services.${service}.${isBuilt ? 'build' : 'image'}: ${why}`,
        )
      }
    }
    return { images: Object.fromEntries(images), refusals }
  }

  /** Sends the layers that the cluster lacks. */
  async send(appd: Appd): Promise<void> {
    const receiver: Receiver = {
      ask: (path, body) => appd.json('POST', path, body),
      upload: (path, bytes) => appd.lines(path, bytes),
      statusOf: error => (error instanceof AppdError ? error.code : undefined),
    }
    for (const [service, { image, reference }] of this.#saved) {
      let toldAt = performance.now()
      const sent = await sendImage(image, reference, receiver, share => {
        if (performance.now() - toldAt < PROGRESS_MS) return
        toldAt = performance.now()
        this.#io.err(`${service}: sending its image, ${Math.floor(share * 100)}%\n`)
      }).catch(error => {
        if (!(error instanceof Failure)) throw error
        throw new Failure(`${service}: its image was not sent: ${error.message}. Nothing was changed`)
      })
      if (sent === undefined) continue
      const size =
        sent.bytes < 1e6 ? `${Math.ceil(sent.bytes / 1e3)} kB` : `${(sent.bytes / 1e6).toFixed(1)} MB`
      this.#io.out(`${service}: image sent, ${sent.layers} of ${image.layers.length} layers, ${size}\n`)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { image } of this.#saved.values()) await image[Symbol.asyncDispose]()
  }

  /** A build has no limit of time: the user sees its output, and can end it. */
  async #build([program, ...words]: readonly string[], services: readonly string[]): Promise<void> {
    this.#io.err(`building ${services.join(', ')}\n`)
    const child = spawn(program!, [...words, 'build', ...services], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...this.#io.env, PWD: process.cwd(), DOCKER_DEFAULT_PLATFORM: PLATFORM },
    })
    for (const input of [child.stdout, child.stderr])
      createInterface({ input }).on('line', line => line.trim() && this.#io.err(linesText([`  ${line}`])))
    const [status] = await once(child, 'close')
    if (status !== 0)
      throw new Failure(`Compose could not build ${services.join(', ')} (see above). Nothing was changed`)
  }
}
