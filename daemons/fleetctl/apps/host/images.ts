// The images that this computer builds or has, and sends to the cluster.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { SavedImage } from '#lib/apps/images/host/saved.ts'
import { type Receiver, sendImage } from '#lib/apps/images/host/send.ts'
import { factsOf, platformOf, sentName } from '#lib/apps/images/image.ts'
import type { ImageFacts } from '#lib/apps/revision.ts'
import type { PlanBody, WantedImage } from '#lib/apps/shapes.ts'
import { own } from '#lib/apps/translate/field.ts'
import { type ProjectImage, projectImagesOf } from '#lib/apps/translate/images.ts'
import type { Arch } from '#lib/architecture.ts'
import { describeFailure } from '#lib/errors.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { linesText } from '../text.ts'
import { type Appd, AppdError } from './appd.ts'
import type { ReadProject } from './project.ts'

const PROGRESS_MS = 5_000
/** The computer lacks the image, or a Docker that runs. */
const ABSENT = /no such image|does not exist|cannot run|connect/i

export interface Gathered {
  images: Record<string, ImageFacts>
  refusals: string[]
  notes: string[]
}

/** `OwnImages` holds the images of one deploy on disk, from the plan until they are sent. */
export class OwnImages {
  readonly #io: Context['io']
  /** By the first service that runs each. */
  readonly #saved = new Map<string, SavedImage>()
  /** By service, the image that it is to run, and the name that this computer gives it. */
  readonly #uses = new Map<string, { image: SavedImage; reference: string }>()
  /** Of the app's machines, which this computer's need not be. */
  #arch: Arch | undefined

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
    wanted: PlanBody['wanted'] = {},
    arch?: Arch,
  ): Promise<Gathered> {
    this.#arch = arch
    const asked = projectImagesOf(project).flatMap(image => {
      const service = image.services.find(one => Object.hasOwn(unsent, one))
      if (service === undefined) return []
      // An older appd pulls no service with `build`, whether or not its sources are here.
      const builders = image.missingDockerfile === undefined ? image.builders : [service]
      const want = own(wanted, service) ?? { isBuilt: builders.length > 0 }
      return { image, want, refusal: unsent[service]!, builders: want.isBuilt ? builders : [] }
    })
    const built = asked.flatMap(({ builders }) => builders)
    if (built.length > 0) await this.#build(compose, built)
    const gathered: Gathered = { images: {}, refusals: [], notes: [] }
    for (const { image, want, refusal } of asked) {
      const found = await this.#find(project.name, image, want, refusal)
      if ('refusal' in found) {
        gathered.refusals.push(found.refusal)
        continue
      }
      for (const service of image.services) gathered.images[service] = found.facts
      if (want.reason !== undefined) gathered.notes.push(`${want.reason}; ${found.instead}`)
    }
    return gathered
  }

  async #find(
    app: string,
    { name, services }: ProjectImage,
    { isBuilt, reason, running }: WantedImage,
    refusal: string,
  ): Promise<{ facts: ImageFacts; instead: string } | { refusal: string }> {
    const { env } = this.#io
    const first = services[0]!
    try {
      const image = await SavedImage.save(
        { words: ['docker'], env },
        name,
        env.TMPDIR || '/var/tmp',
        this.#arch,
      )
      this.#saved.set(first, image)
      const facts = { ...factsOf(name, image.config, this.#arch), reference: sentName(app, first, image.id) }
      for (const service of services) this.#uses.set(service, { image, reference: facts.reference })
      return { facts, instead: isBuilt ? 'it is built here instead' : "this computer's copy is used instead" }
    } catch (error) {
      const why = describeFailure(error)
      if (why === undefined) throw error
      const isAbsent = !isBuilt && ABSENT.test(why)
      const isForeign = this.#saved.has(first)
      if (running !== undefined && (isAbsent || isForeign))
        return { facts: running, instead: 'the image that runs stays' }
      if (isAbsent) return { refusal }
      if (reason !== undefined) return { refusal: `${refusal}. This computer's copy is of no use: ${why}` }
      return { refusal: `services.${first}.${isBuilt ? 'build' : 'image'}: ${why}` }
    }
  }

  /**
   * Sends the layers that the cluster lacks.
   *
   * @param planned by service. The plan may have kept the name under which a service runs the same image already
   */
  async send(appd: Appd, planned: Readonly<Record<string, ImageFacts>> = {}): Promise<void> {
    const receiver: Receiver = {
      ask: (path, body) => appd.json('POST', path, body),
      upload: (path, bytes) => appd.lines(path, bytes),
      statusOf: error => (error instanceof AppdError ? error.code : undefined),
    }
    const done = new Set<string>()
    for (const [service, { image, reference: given }] of this.#uses) {
      const reference = own(planned, service)?.reference ?? given
      if (done.has(reference)) continue
      done.add(reference)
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
    for (const image of this.#saved.values()) await image[Symbol.asyncDispose]()
  }

  /** A build has no limit of time: the user sees its output, and can end it. */
  async #build([program, ...words]: readonly string[], services: readonly string[]): Promise<void> {
    this.#io.err(`building ${services.join(', ')}\n`)
    const child = spawn(program!, [...words, 'build', ...services], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...this.#io.env, PWD: process.cwd(), DOCKER_DEFAULT_PLATFORM: platformOf(this.#arch) },
    })
    for (const input of [child.stdout, child.stderr])
      createInterface({ input }).on('line', line => line.trim() && this.#io.err(linesText([`  ${line}`])))
    const [status] = await once(child, 'close')
    if (status !== 0)
      throw new Failure(`Compose could not build ${services.join(', ')} (see above). Nothing was changed`)
  }
}
