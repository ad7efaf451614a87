import { json } from 'node:stream/consumers'
import type { Home } from '#lib/apps/head.ts'
import { UserError } from '#lib/errors.ts'
import type { FleetView } from '../../world.ts'
import { Refusal } from '../refusal.ts'
import { open } from './call.ts'
import type { Sites } from './sites.ts'

/** The question may have to start the other machine's appd. */
const LEDGER_MS_MAX = 90_000

/** `holdersOf` names the machines with a ledger of an app. One that is up and silent may have the data, so the plan stops. */
export async function holdersOf(
  { fleet, sites }: { fleet: { look(): Promise<FleetView> }; sites: Sites },
  app: string,
): Promise<string[]> {
  const ask = async ({ id, name }: Home): Promise<string[]> => {
    try {
      const peer = { ...sites.peer(id), signal: AbortSignal.timeout(LEDGER_MS_MAX) }
      const { hasData } = (await json(await open(peer, 'GET', `/v1/site/${app}/ledger`))) as {
        hasData: boolean
      }
      return hasData ? [name] : []
    } catch (error) {
      // An older release lacks the route.
      if (error instanceof Refusal && error.status === 404) return []
      throw new UserError(
        `cannot tell whether ${name} has data of ${app}: ${(error as Error).message}`,
        'deploy again, or add --home MACHINE',
      )
    }
  }
  return (await Promise.all((await fleet.look()).machines.values().map(ask))).flat().sort()
}
