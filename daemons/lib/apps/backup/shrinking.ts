// A volume that was emptied gives sound backups of nothing, and a database that starts on it passes its test.

import { nameOf, sizeText } from './points.ts'
import type { HomeRecord } from './records.ts'

/** Smaller data changes by half in normal use, so it counts only when it becomes empty. */
const BYTES_MIN = 16 << 20
/** After this long, the owner is taken to have meant it. */
const DAYS_MAX = 7

/** `shrinkOf` compares the sizes of a new backup with the last ones. It returns the record's next `shrunk`. */
export function shrinkOf(
  { last, generation, sizes: before = {}, shrunk }: HomeRecord,
  sizes: Readonly<Record<string, number>>,
  now: number,
  minuteMs: number,
): HomeRecord['shrunk'] {
  // A restore has brought other data.
  if (last?.generation !== generation) return undefined
  const hasLost = (key: string, was: number): boolean =>
    Object.hasOwn(sizes, key) && sizes[key]! < was / 2 && (was >= BYTES_MIN || sizes[key] === 0)
  const isOpen =
    shrunk !== undefined &&
    Math.abs(now - shrunk.since) < DAYS_MAX * 24 * 60 * minuteMs &&
    Object.hasOwn(sizes, shrunk.key) &&
    sizes[shrunk.key]! < shrunk.bytes / 2
  if (isOpen) return shrunk
  const [key, bytes] = Object.entries(before).find(([key, was]) => hasLost(key, was)) ?? []
  if (key === undefined || bytes === undefined) return undefined
  const fate = sizes[key] === 0 ? 'is empty now' : `has ${sizeText(sizes[key]!)} now`
  const why = `${key} had ${sizeText(bytes)} in backup ${last.number}, and ${fate}`
  return { since: now, why, key, bytes, point: nameOf(last) }
}
