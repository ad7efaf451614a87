// When backups are due, and where they go. Each function takes the length of a minute, which tests shorten.

import type { Usage } from '../machines.ts'
import type { HomeRecord } from './records.ts'
import type { Policy } from './settings.ts'

const EVERY_MINUTES = 15
/** A backup that pauses the app is made less often. */
const PAUSING_MINUTES = 60
/** After a backup, the machine rests for this many times its duration. */
const REST_FACTOR = 5
const OVERDUE_INTERVALS = 3
const OVERDUE_MINUTES_MIN = 60
/** Clocks that differ by less count as right. */
const AHEAD_MS_MAX = 3_600_000
/** A backup machine takes no more data when less than this part of its disk is free. */
const FREE_PART_MIN = 0.2
/** It warns a little earlier. */
export const CROWDED_PART = 0.22
/** With this much free, it has no trouble any more. */
export const ROOMY_PART = 0.3

/** `everyOf` returns the interval of an app's timed backups; 0 if they are off. */
export function everyOf({ everyMs }: Policy, record: HomeRecord | undefined, minuteMs: number): number {
  if (everyMs !== undefined) return (everyMs / 60_000) * minuteMs
  return (record?.pauses === undefined ? EVERY_MINUTES : PAUSING_MINUTES) * minuteMs
}

/** `paceOf` returns the time from the start of the last try until the machine has rested. */
export function paceOf({ tookMs }: HomeRecord): number {
  return (1 + REST_FACTOR) * tookMs
}

/**
 * `dueIn` returns the time until the next timed backup; 0 or less if it is due.
 *
 * @param wasFrozen the last try has frozen the app, so a failure is not tried again sooner than a success
 */
export function dueIn(
  record: HomeRecord,
  everyMs: number,
  minuteMs: number,
  now: number,
  wasFrozen = false,
): number {
  const { last, generation, triedAt, failures } = record
  // The clock has been set back.
  if (triedAt > now + minuteMs) return 0
  if (failures > 0) {
    const retryMs = wasFrozen ? everyMs : Math.min(everyMs, minuteMs * 2 ** (failures - 1))
    return triedAt + Math.max(paceOf(record), retryMs) - now
  }
  if (last === undefined || last.generation < generation) return 0
  return triedAt + Math.max(everyMs, paceOf(record)) - now
}

/** `graceOf` returns how long a place may go without a new backup. */
export function graceOf(everyMs: number, minuteMs: number): number {
  return Math.max(OVERDUE_INTERVALS * everyMs, OVERDUE_MINUTES_MIN * minuteMs)
}

/** `isAhead` tells whether a time comes from a clock that was wrong. It says nothing about the age of a backup. */
export function isAhead(at: number | undefined, now: number): boolean {
  return at !== undefined && at > now + AHEAD_MS_MAX
}

/** `spareBytes` returns what a disk can take before less than `part` of it is free. */
export function spareBytes({ usedBytes, totalBytes }: Usage, part = FREE_PART_MIN): number {
  return totalBytes * (1 - part) - usedBytes
}
