import type { Key, KeyRange } from './types.ts'

/** `AFTER_ALL` sorts behind every key, whose characters are all below 256. */
const AFTER_ALL = '\u0100'

/** `endOf` returns the exclusive end of a range, in a form that can be compared with keys. */
export function endOf({ key, rangeEnd }: KeyRange): Key {
  if (rangeEnd === '') return `${key}\0`
  return rangeEnd === '\0' ? AFTER_ALL : rangeEnd
}

/** `lowerBound` returns the place of the first item of a sorted list that is not below `item`. */
export function lowerBound<T extends Key | number>(sorted: readonly T[], item: T): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (sorted[middle]! < item) low = middle + 1
    else high = middle
  }
  return low
}
