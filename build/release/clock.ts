import { UserError } from '#lib/errors.ts'
import type { Channel } from '../../update-engine/release/channel.ts'
import { DAY_MS, timeText } from './time.ts'

/** The clocks of the signing host and of the web server may differ by this much. */
const SKEW_MS_MAX = 3_600_000
/** Channels that expired longer ago than this point to a wrong clock. */
const EXPIRED_MS_MAX = 7 * DAY_MS

/** Tells whether a time lies so far ahead that machines refuse a channel that was signed then. */
export function isFuture(timeMs: number, nowMs: number): boolean {
  return timeMs > nowMs + DAY_MS
}

/** @throws UserError when the channel was signed in the future: one of the two clocks was wrong */
export function checkNotBehind({ channel, created }: Channel, nowMs: number): void {
  if (!isFuture(Date.parse(created), nowMs)) return
  throw new UserError(
    `channel ${channel} was signed on ${created}, and this host's clock says ${timeText(nowMs)}`,
    'set the clock; if it is right, add --trust-clock, and see "A wrong clock" in docs/releases.md',
  )
}

/** @throws UserError when this host's clock differs from that of the host that it publishes to */
export function checkSkew(nowMs: number, otherMs: number, other: string): void {
  if (Math.abs(nowMs - otherMs) <= SKEW_MS_MAX) return
  throw new UserError(
    `this host's clock says ${timeText(nowMs)}, and that of ${other} says ${timeText(otherMs)}`,
    "set the clock that is wrong; if this host's is right, --trust-clock signs anyway",
  )
}

/**
 * Finds a clock that is far ahead where the web server cannot tell, as on one host: daily signing lets no channel expire.
 *
 * @throws UserError when even the latest of the published channels expired long ago
 */
export function checkNotAhead(published: readonly Channel[], nowMs: number): void {
  const latest = published.toSorted((a, b) => Date.parse(a.expires) - Date.parse(b.expires)).at(-1)
  if (latest === undefined || nowMs <= Date.parse(latest.expires) + EXPIRED_MS_MAX) return
  throw new UserError(
    `channel ${latest.channel} was last signed on ${latest.created}, and this host's clock says ${timeText(nowMs)}`,
    'set the clock; if it is right, add --trust-clock this once',
  )
}
