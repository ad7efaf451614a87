// A plan's pull on another machine: the one that will run the image, or one of the app's architecture.

import type { ImageFacts } from '#lib/apps/revision.ts'
import { type Arch, OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { archOfMachine } from '#lib/fleet/architecture.ts'
import type { Images } from '../../docker/host/images.ts'
import { ImageUnavailable, PullFailed, PullStalled } from '../../docker/image.ts'
import type { FleetView } from '../../world.ts'
import { Refusal } from '../refusal.ts'
import { call, type Peer } from './call.ts'
import type { Route } from './server.ts'

interface Parts {
  machineId?: string
  images: Pick<Images, 'facts'> & Partial<Pick<Images, 'factsOfCopy'>>
  fleet: { look(): Promise<FleetView> }
  sites: { peer(machineId: string): Peer }
}

interface Wanted {
  app: string
  name: string
  arch: Arch
  /** The ID of the machine that will likely run the image. */
  puller?: string | undefined
  /** An image that the machine has is described without a pull. An older release pulls all the same. */
  takesCopy?: boolean
}

/** A plan treats the failures of a pull differently, so they travel as results. */
type Answer =
  | { facts: ImageFacts }
  | { isUnavailable: boolean; isStalled?: boolean; message: string; hint?: string | undefined }

/** `pullFor` looks an image up for an app's plan. @throws as `Images.facts`, and SiteAway */
export async function pullFor(
  { app, name, arch, puller, takesCopy }: Wanted,
  { machineId, images, fleet, sites }: Parts,
  progress: (line: string) => void,
  signal: AbortSignal,
): Promise<ImageFacts> {
  const pullOn = async (id: string): Promise<ImageFacts> => {
    const peer = { ...sites.peer(id), signal }
    const tell = (line: string): void => progress(`${line} (on ${peer.name})`)
    const answer = await call<Answer>(peer, `/v1/site/${app}/pull`, { name, takesCopy }, tell)
    if ('facts' in answer) return answer.facts
    if (answer.isStalled) throw new PullStalled(`${peer.name} ${answer.message}`, answer.hint)
    throw new (answer.isUnavailable ? ImageUnavailable : PullFailed)(answer.message, answer.hint)
  }
  if (puller !== undefined && puller !== machineId)
    try {
      return await pullOn(puller)
    } catch (error) {
      // A second stall would double the wait. Else that machine may be older, away, or without root's login.
      if (error instanceof PullStalled || signal.aborted) throw error
    }
  if (arch === OWN_ARCH)
    return (await copyOf(images, name, takesCopy)) ?? (await images.facts(name, progress, signal, app))
  // Docker keeps one platform of an image under its digest, so this machine cannot pull for another.
  const machine = (await fleet.look()).machines.values().find(one => archOfMachine(one) === arch)
  if (machine === undefined) throw new UserError(`no ${arch} machine is up to pull ${name}`)
  return await pullOn(machine.id)
}

/** `pullRoute` serves `pullFor` of other machines. */
export function pullRoute({ images }: Pick<Parts, 'images'>): Route {
  return {
    method: 'POST',
    path: '/v1/site/*/pull',
    async answer(exchange, app) {
      const { name, takesCopy } = ((await exchange.json()) ?? {}) as { name?: unknown; takesCopy?: unknown }
      if (typeof name !== 'string') throw new Refusal(400, 'the request lacks the name of an image')
      await exchange.lines(async (progress): Promise<Answer> => {
        try {
          const copy = await copyOf(images, name, takesCopy)
          return { facts: copy ?? (await images.facts(name, progress, exchange.signal, app)) }
        } catch (error) {
          if (!(error instanceof PullFailed)) throw error
          return {
            isUnavailable: error instanceof ImageUnavailable,
            ...(error instanceof PullStalled && { isStalled: true }),
            message: error.message,
            hint: error.hint,
          }
        }
      })
    },
  }
}

async function copyOf(
  images: Parts['images'],
  name: string,
  takesCopy: unknown,
): Promise<ImageFacts | undefined> {
  return takesCopy === true ? await images.factsOfCopy?.(name) : undefined
}
