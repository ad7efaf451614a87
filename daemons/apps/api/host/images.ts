// Sent images on their way from the client, and between machines: docs/protocols/apps.md, "Sent images".

import { json } from 'node:stream/consumers'
import { finished } from 'node:stream/promises'
import type { DockerCommand } from '#lib/apps/images/host/command.ts'
import { SavedImage } from '#lib/apps/images/host/saved.ts'
import { type Receiver, sendImage } from '#lib/apps/images/host/send.ts'
import { sentParts } from '#lib/apps/images/image.ts'
import type { HeldBody, LayersBody } from '#lib/apps/shapes.ts'
import { UserError } from '#lib/errors.ts'
import type { Clock } from '#lib/time/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import { Turns } from '#lib/turns.ts'
import type { SentImages } from '../../docker/host/sent.ts'
import type { AppStore } from '../../store/store.ts'
import type { FleetView } from '../../world.ts'
import { failureOf, Refusal } from '../refusal.ts'
import { call, open, type Peer } from './call.ts'
import type { Route } from './server.ts'

/** Docker's storage driver takes no more. */
const LAYERS_MAX = 128
const LACKS = 404

export interface CourierOptions {
  root: string
  machineId: string
  images: SentImages
  command: DockerCommand
  fleet: { look(): Promise<FleetView> }
  peer(machineId: string): Peer
  log(line: string): void
}

/** `Courier` copies sent images between this machine and the others. */
export class Courier {
  readonly #options: CourierOptions
  readonly #fetches = new Map<string, Promise<void>>()
  /** Each image is written to disk first, so they go one at a time. */
  readonly #turns = new Turns()

  constructor(options: CourierOptions) {
    this.#options = options
  }

  /** Gets an image from any machine that has it. @throws UserError */
  async fetch(reference: string, progress: (line: string) => void): Promise<void> {
    if (await this.#options.images.has(reference)) return
    progress(`fetching ${reference} from another machine`)
    if (!this.#fetches.has(reference))
      this.#fetches.set(
        reference,
        this.#fetch(reference).finally(() => this.#fetches.delete(reference)),
      )
    await this.#fetches.get(reference)
  }

  /** Gives a second machine the image, if the cluster has one, so that a roll-out outlives any machine. */
  async secure(reference: string, progress: (line: string) => void): Promise<void> {
    await this.fetch(reference, progress)
    const failures = []
    for (const { id, name } of await this.#others()) {
      const failure = await reasonOf(
        this.send(reference, id, () => progress(`copying ${reference} to ${name}`)),
      )
      if (failure === undefined) return
      failures.push(`${name}: ${failure.message}`)
    }
    if (failures.length > 0) throw new UserError(`no second machine takes ${reference} (${failures[0]})`)
  }

  async send(reference: string, machineId: string, begins: () => void = () => {}): Promise<void> {
    const { root, images, command, fleet, peer, log } = this.#options
    if (!(await images.has(reference))) throw new Refusal(LACKS, 'it lacks the image')
    await fleet.look()
    const to = peer(machineId)
    const receiver = receiverOf(to)
    const send = async (): Promise<void> => {
      if ((await receiver.ask('/v1/images/layers', { reference, layers: [] })).hasImage) return
      begins()
      await using image = await SavedImage.save(command, reference, `${root}/var/tmp`)
      const sent = await sendImage(image, reference, receiver)
      if (sent) log(`sent ${reference} to ${to.name}: ${sent.layers} of ${image.layers.length} layers`)
    }
    await this.#turns.take(send)
  }

  /** Fetches the images of all revisions in use, so that a unit can start here when their other machines are gone. */
  async keep(store: AppStore, clock: Clock, roundMs: number, signal: AbortSignal): Promise<void> {
    const wakeup = new Wakeup()
    const wanted = (): string[] =>
      [...(store.apps()?.values() ?? [])]
        .filter(({ head }) => head.phase !== 'removing')
        .flatMap(({ head, revisions }) =>
          [head.target, head.good].flatMap(number => revisions.get(number)?.services ?? []),
        )
        .flatMap(({ image }) => (image.isSent ? image.reference : []))
    let [references, troubles] = [[] as string[], new Set<string>()]
    const end = store.onChange(() => wanted().every(one => references.includes(one)) || wakeup.request())
    for (; !signal.aborted; await wakeup.wait(clock, roundMs, signal)) {
      references = wanted()
      const lines = new Set<string>()
      for (const reference of new Set(references)) {
        const failure = await reasonOf(this.fetch(reference, () => {}))
        if (failure !== undefined) lines.add(failure.message)
      }
      for (const line of lines.difference(troubles)) if (!signal.aborted) this.#options.log(line)
      troubles = lines
    }
    end()
  }

  async #fetch(reference: string): Promise<void> {
    const { machineId, peer, images } = this.#options
    let trouble = ''
    for (const { id, name } of await this.#others()) {
      const failure = await reasonOf(
        (async () => call(peer(id), '/v1/site/image', { reference, machineId }))(),
      )
      if (await images.has(reference)) return
      if (failure !== undefined && failure.code !== LACKS) trouble ||= `${name}: ${failure.message}`
    }
    throw trouble === ''
      ? new UserError(`no machine that is up has ${reference}`, 'deploy again, which sends it')
      : new UserError(`cannot fetch ${reference} from ${trouble}`)
  }

  /** Each machine begins with its successor, so that they do not all ask the same one. */
  async #others(): Promise<{ id: string; name: string }[]> {
    const { machineId, fleet } = this.#options
    const all = [...(await fleet.look()).machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
    return [...all.filter(({ id }) => id > machineId), ...all.filter(({ id }) => id < machineId)]
  }
}

/** `imageRoutes` serves `sendImage`, and the other machines' `Courier`. */
export function imageRoutes(images: SentImages, courier: Courier): Route[] {
  return [
    {
      method: 'POST',
      path: '/v1/images/layers',
      async answer(exchange) {
        const { reference, layers } = ((await exchange.json()) ?? {}) as Partial<LayersBody>
        if (!Array.isArray(layers) || layers.length > LAYERS_MAX)
          throw new Refusal(400, `an image has a list of at most ${LAYERS_MAX} layers`)
        exchange.send(await images.held({ reference: checked(reference), layers }))
      },
    },
    {
      method: 'POST',
      path: '/v1/images',
      async answer(exchange) {
        const reference = checked(exchange.query.get('reference'))
        await exchange.lines(async () => {
          // A sender that is cut off while it sends would not read why.
          await images
            .load(reference, exchange.bytes())
            .finally(() => finished(exchange.request.resume()).catch(() => {}))
          return {}
        })
      },
    },
    {
      method: 'POST',
      path: '/v1/site/image',
      async answer(exchange) {
        const { reference, machineId } = ((await exchange.json()) ?? {}) as Record<string, unknown>
        await exchange.lines(() => courier.send(checked(reference), String(machineId)).then(() => ({})))
      },
    },
  ]
}

function receiverOf(peer: Peer): Receiver {
  return {
    ask: async (path, body) => (await json(await open(peer, 'POST', path, body))) as HeldBody,
    upload: (path, bytes) => call(peer, path, bytes),
    statusOf: error => failureOf(error)?.code,
  }
}

function checked(reference: unknown): string {
  if (typeof reference === 'string' && sentParts(reference) !== undefined) return reference
  throw new Refusal(400, 'a sent image is named localhost/APP/SERVICE:ID')
}

/** `reasonOf` returns why some work has failed, or undefined if it has not. */
function reasonOf(work: Promise<unknown>): Promise<{ code: number; message: string } | undefined> {
  return work.then(
    () => undefined,
    error => failureOf(error) ?? { code: 500, message: String(error?.message ?? error) },
  )
}
