import type { Slot } from '../files/segment.ts'
import type { Records } from '../records.ts'
import type { WatchEvent, WatchRequest } from '../types.ts'

/** One answer has the events of at most so many revisions. */
export const BATCH_REVISIONS_MAX = 1000

/** A `Style` has the options that decide which events a watch gets, as bits. Watches of one style share events. */
export type Style = number
const STYLE = { noPut: 1, noDelete: 2, prevKv: 4 }

/** `styleOf` packs the options of a request. */
export function styleOf({ noPut, noDelete, prevKv }: WatchRequest): Style {
  return (noPut ? STYLE.noPut : 0) | (noDelete ? STYLE.noDelete : 0) | (prevKv ? STYLE.prevKv : 0)
}

/** `eventOf` returns undefined for a record that is filtered out. Events up to `compactRevision` have no `prevKv`. */
export function eventOf(
  records: Records,
  slot: Slot,
  style: Style,
  compactRevision: number,
): WatchEvent | undefined {
  if ((style & (records.isPut(slot) ? STYLE.noPut : STYLE.noDelete)) !== 0) return undefined
  const previous = records.previous(slot)
  const hasPrevious =
    (style & STYLE.prevKv) !== 0 && records.isPut(previous) && records.mod(slot) > compactRevision
  return { kv: records.keyValue(slot), prevKv: hasPrevious ? records.keyValue(previous) : undefined }
}

/** `eventsFrom` drops the events before a revision. It returns the same array if there are none, so that it stays shared. */
export function eventsFrom(events: readonly WatchEvent[], revision: number): readonly WatchEvent[] {
  if (events.length === 0 || events[0]!.kv.modRevision >= revision) return events
  return events.filter(({ kv }) => kv.modRevision >= revision)
}
