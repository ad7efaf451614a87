// Docker keeps one platform of an image under its digest, so a plan pulls on a machine of the app's architecture.

import type { ImageFacts } from '#lib/apps/revision.ts'
import { type Arch, OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { archOfMachine } from '#lib/fleet/architecture.ts'
import type { Images } from '../../docker/host/images.ts'
import { ImageUnavailable, PullFailed } from '../../docker/image.ts'
import type { FleetView } from '../../world.ts'
import { Refusal } from '../refusal.ts'
import { call, type Peer } from './call.ts'
import type { Route } from './server.ts'

interface Parts {
  images: Pick<Images, 'facts'>
  fleet: { look(): Promise<FleetView> }
  sites: { peer(machineId: string): Peer }
}

/** A plan treats the two failures of a pull differently, so they travel as results. */
type Answer = { facts: ImageFacts } | { isUnavailable: boolean; message: string; hint?: string | undefined }

/** `pullFor` looks an image up for an app's plan. @throws as `Images.facts`, and SiteAway */
export async function pullFor(
  { app, name, arch }: { app: string; name: string; arch: Arch },
  { images, fleet, sites }: Parts,
  progress: (line: string) => void,
  signal: AbortSignal,
): Promise<ImageFacts> {
  if (arch === OWN_ARCH) return await images.facts(name, progress, signal, app)
  const machine = (await fleet.look()).machines.values().find(one => archOfMachine(one) === arch)
  if (machine === undefined) throw new UserError(`no ${arch} machine is up to pull ${name}`)
  const peer = { ...sites.peer(machine.id), signal }
  const answer = await call<Answer>(peer, `/v1/site/${app}/pull`, { name }, progress)
  if ('facts' in answer) return answer.facts
  throw new (answer.isUnavailable ? ImageUnavailable : PullFailed)(answer.message, answer.hint)
}

/** `pullRoute` serves `pullFor` of other machines. */
export function pullRoute({ images }: Pick<Parts, 'images'>): Route {
  return {
    method: 'POST',
    path: '/v1/site/*/pull',
    async answer(exchange, app) {
      const { name } = ((await exchange.json()) ?? {}) as { name?: unknown }
      if (typeof name !== 'string') throw new Refusal(400, 'the request lacks the name of an image')
      await exchange.lines(async (progress): Promise<Answer> => {
        try {
          return { facts: await images.facts(name, progress, exchange.signal, app) }
        } catch (error) {
          if (!(error instanceof PullFailed)) throw error
          return {
            isUnavailable: error instanceof ImageUnavailable,
            message: error.message,
            hint: error.hint,
          }
        }
      })
    },
  }
}
