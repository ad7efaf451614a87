// The nightly signing of the channel, which a wrong clock must not do.

import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import type { Look, LookWish } from '../../../refresh/host/look.ts'
import { isStale } from '../../../refresh/warnings.ts'
import { isFuture } from '../../../release/clock.ts'
import { timeText } from '../../../release/time.ts'
import { doubtsClock } from '../decide.ts'
import type { Works } from './night.ts'

/** `sign` signs nothing if the clock is in doubt. `lookAndSign` then has to. */
export async function sign({ releases, emptyCache }: Works): Promise<'signed' | 'doubtful'> {
  await releases.dropDraft()
  if (doubtsClock(await releases.channel(), Date.now())) return 'doubtful'
  await releases.prolong().catch(async (error: unknown) => {
    if (errorCode(error) !== 'ENOSPC') throw error
    await emptyCache()
    await releases.prolong()
  })
  return 'signed'
}

/** `lookAndSign` signs if Debian's index confirms the date. @throws UserError if it does not */
export async function lookAndSign({ releases, builder }: Works, wish: LookWish): Promise<Look> {
  const { created } = (await releases.channel())!
  const doubt = (why: string) =>
    new UserError(`the clock says ${timeText(Date.now())}, the channel was signed on ${created}, and ${why}`)
  const look = await releases.look(builder, wish).catch((error: unknown) => {
    throw doubt(`the mirror does not confirm the date: ${describeFailure(error) ?? error}`)
  })
  const indexMs = look.contents.lock.date * 1000
  if (isStale(look.contents, Date.now()) || isFuture(indexMs, Date.now()))
    throw doubt(`Debian's index is of ${timeText(indexMs)}; set the clock`)
  await releases.prolong(true)
  return look
}
