// A date that does not fit has two possible causes, this machine's clock and the signer's. Messages name both.
import type { Channel } from '../release/channel.ts'
import { UpdateError } from '../release/failure.ts'

/** Clocks may differ by this much. It covers a hardware clock in local time. */
export const CLOCK_TOLERANCE_MS = 86_400_000

/** `isFromFuture` tells whether a channel was signed after `now`, by more than clocks may differ. */
export function isFromFuture({ created }: Channel, now: number): boolean {
  return Date.parse(created) > now + CLOCK_TOLERANCE_MS
}

/** `checkCreated` refuses a channel from the future, whose number would lock out all that are signed until then. */
export function checkCreated(what: string, channel: Channel, now: number): void {
  if (!isFromFuture(channel, now)) return
  throw new UpdateError(
    'clock',
    `${what} is dated ${channel.created}, and this machine's clock says ${timeText(now)}`,
    `set this clock if it is behind; else the signer's was ahead: sign again with \`orlop channel ${channel.channel} --trust-clock\``,
  )
}

/** `expiredError` reports an expired document. The mirror's own time, if it gave one, chooses the advice. */
export function expiredError(
  what: string,
  expires: string,
  now: number,
  mirrorTime: number | undefined,
): UpdateError {
  const expired = `${what} expired on ${expires}`
  const renew = 'sign it again and copy it to the mirror'
  if (mirrorTime !== undefined && mirrorTime >= Date.parse(expires))
    return new UpdateError('expired', expired, renew)
  const hint =
    mirrorTime === undefined
      ? `set this clock if it is ahead; else ${renew}`
      : `the mirror's clock says ${timeText(mirrorTime)}, so this one is probably ahead: set it`
  return new UpdateError('expired', `${expired} by this machine's clock, which says ${timeText(now)}`, hint)
}

function timeText(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')
}
