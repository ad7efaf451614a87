// The nightly signing of the channel, which a wrong clock must not do.

import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import type { FixCheck, FixCheckOptions } from '../../../refresh/host/look.ts'
import { isStale } from '../../../refresh/warnings.ts'
import { isFuture } from '../../../release/clock.ts'
import { timeText } from '../../../release/time.ts'
import { doubtsClock } from '../decide.ts'
import type { NightlyIo } from './night.ts'

/** `sign` signs nothing if the clock is in doubt. `checkAndSign` then has to. */
export async function sign({ releases, emptyCache }: NightlyIo): Promise<'signed' | 'doubtful'> {
  await releases.dropDraft()
  if (doubtsClock(await releases.channel(), Date.now())) return 'doubtful'
  await releases.prolong().catch(async (error: unknown) => {
    if (errorCode(error) !== 'ENOSPC') throw error
    await emptyCache()
    await releases.prolong()
  })
  return 'signed'
}

/** `checkAndSign` signs if Debian's index confirms the date. @throws UserError if it does not */
export async function checkAndSign(
  { releases, builder: runner }: NightlyIo,
  options: FixCheckOptions,
): Promise<FixCheck> {
  const { created } = (await releases.channel())!
  const doubt = (why: string) =>
    new UserError(`the clock says ${timeText(Date.now())}, the channel was signed on ${created}, and ${why}`)
  const check = await releases.look(runner, options).catch((error: unknown) => {
    throw doubt(`the mirror does not confirm the date: ${describeFailure(error) ?? error}`)
  })
  const indexMs = check.contents.lock.date * 1000
  if (isStale(check.contents, Date.now()) || isFuture(indexMs, Date.now()))
    throw doubt(`Debian's index is of ${timeText(indexMs)}; set the clock`)
  await releases.prolong(true)
  return check
}
