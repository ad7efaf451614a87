import { systemClock as clock } from '#lib/time/host/clock.ts'
import { allApps } from '../../api/host/apps.ts'
import { StoreAway } from '../../store/store.ts'
import type { Known } from '../claim.ts'
import { addressesOf } from '../health.ts'
import type { Stored } from '../status.ts'
import type { Context } from './context.ts'

const POLL_MS = 50
const COPY_MS_MAX = 20_000

/** `untilRead` returns when the watched copies are there, and also fit `isSo`. @throws StoreAway */
export async function untilRead(
  { store, folder, isTrial }: Context,
  isSo = (): boolean => true,
): Promise<void> {
  await allApps(store)
  for (
    const endAt = clock.now() + COPY_MS_MAX;
    !folder.isFresh || isTrial() === undefined || !isSo();
    await clock.sleep(POLL_MS)
  )
    if (clock.now() > endAt) throw new StoreAway('etcd does not answer')
}

/** `knownOf` returns what `claimOf` needs, as it would be with some more names. */
export async function knownOf(
  context: Context,
  { settings, addresses, state }: Stored,
  more: readonly string[] = [],
): Promise<Known> {
  return {
    addresses: new Set(addressesOf(addresses, await context.fleet.look()).values()),
    wanted: new Set([...(context.wanted(settings) ?? []), ...more]),
    names: state.names,
  }
}
