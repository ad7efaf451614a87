// The decisions of a nightly run.

import { waitingFixes } from '#lib/fixes/judge.ts'
import {
  CVES_MAX,
  FIXES_MAX,
  type Fix,
  type Report,
  WARNINGS_MAX,
  WHY_LENGTH_MAX,
} from '#lib/fixes/report.ts'
import { printable } from '#lib/printable.ts'
import type { Channel } from '../../../update-engine/release/channel.ts'
import { compareVersions } from '../../../update-engine/release/version.ts'
import type { Rollout } from '../../../update-engine/server/api.ts'
import { compareNodeVersions } from '../../node/versions.ts'
import type { Change } from '../../refresh/notes.ts'
import { isFuture } from '../../release/clock.ts'
import { DAY_MS, timeText } from '../../release/time.ts'
import { describeOrlop } from '../../version.ts'
import { isOlderOrlop, type Order } from '../order.ts'
import { commonVersion, spentVersions } from '../versions.ts'

/**
 * `GroupStatus` is what the update server knows of the cluster's group.
 * `running` has a version for each machine, also for those that are away.
 */
export interface GroupStatus {
  running: string[]
  rollout:
    | (Pick<Rollout, 'version' | 'state' | 'isBack' | 'before' | 'passed' | 'why' | 'mayResume'> &
        Partial<Pick<Rollout, 'startedAt' | 'failed'>>)
    | undefined
}
/** @deprecated Use `GroupStatus`. */
export type Fleet = GroupStatus

/** `Memory` is the builder's own part of the report. */
export type Memory = Partial<{
  /** The order's stamp for which the newest release was found right. */
  stamp: string
  /** The date of the newest release's lock, which a builder that has lost that release must not go below. */
  date: string
  /** The same for its Node, and for the version and the lock's date of the Orlop that made it. */
  node: string
  orlop: string
  orlopDate: string
  /** That Orlop's commit and its date, from 0.5.0 on. */
  orlopCommit: string
  orlopCommitDate: string
  /** The time up to which the builder has seen all fixes. */
  seenAt: string
  /** The inputs of a release that has failed its rehearsal, and how. */
  rejected: string
  rejectedWhy: string
  /** A release that the update server has yet to be told of. */
  pending: string
  /** The `Findings` of search.ts, as JSON, and the stamp for which `retry` of the order was obeyed. */
  findings: string
  retried: string
  /** The mark of the last stopped roll-out that the builder has learned from, the newest release then, and the last good one. */
  stop: string
  stopped: string
  good: string
  /** The newest release's `recipeOf`, and the first release that had it. */
  recipe: string
  recipeSince: string
  /** Why no release is made until a person asks for one. */
  blocked: string
}>

/** `withFailure` keeps the time of the first failure in a row, unless the clock was ahead then. */
export function withFailure(report: Report, why: string, nowMs: number): Report {
  const since = Math.min(report.failure?.since ?? nowMs, nowMs)
  return { ...report, failure: { why: bounded(why), since } }
}

/** `withWarnings` adds warnings to a report, in place of those with the same keys. */
export function withWarnings(report: Report, warnings: Report['warnings']): Report {
  const others = report.warnings.filter(old => !warnings.some(({ key }) => key === old.key))
  const added = warnings.map(one => ({ ...one, why: bounded(one.why) }))
  return { ...report, warnings: [...added, ...others].slice(0, WARNINGS_MAX) }
}

/** `lossOf` returns a warning if the builder lacks releases that its channel offers, or has none at all. */
export function lossOf(
  builder: string,
  offered: readonly string[],
  here: readonly string[],
): Report['warnings'] {
  const lost = offered.filter(version => !here.includes(version))
  if (lost.length === 0 && here.length > 0) return []
  const which = here.length === 0 ? 'all its releases' : `release ${lost.join(', ')}`
  const why =
    'No machine can be rolled back to what is lost. The builder makes a new release if the newest is gone. Check its disk.'
  return [{ key: 'lost-releases', what: bounded(`The builder on ${builder} has lost ${which}`), why }]
}

/**
 * `whyDowngrade` says what the next release would take back, if anything. A new builder has the releases and the Orlop
 * of the computer that set it up, so only the report knows how far the machines have come.
 */
export function whyDowngrade(
  { builder, release, warnings, memory }: Report,
  next: { orlop: Order['orlop']; node: string },
  here: readonly string[],
): string | undefined {
  const { node, orlop, orlopDate, orlopCommit: commit, orlopCommitDate }: Memory = memory ?? {}
  const dates = { date: Number(orlopDate), ...(orlopCommitDate && { commitDate: Number(orlopCommitDate) }) }
  if (orlop !== undefined && isOlderOrlop(next.orlop, { version: orlop, ...dates })) {
    const wanted =
      commit === undefined
        ? `${orlop} with a lock of ${timeText(Number(orlopDate) * 1000)}`
        : describeOrlop({ version: orlop, commit })
    return `${builder} has an older Orlop than the last release, which has ${wanted}; run \`orlop cluster update\` with that or a newer one`
  }
  // A builder that has the release compares with its baseline, and so may drop a Node whose roll-out has halted.
  if (release === undefined || here.includes(release.version)) return undefined
  if (node === undefined || compareNodeVersions(next.node, node) >= 0) return undefined
  const cause =
    warnings.find(({ key }) => key === 'node')?.why ?? 'Set ORLOP_NODE_MIRROR to a mirror that has it'
  return `Node would go down from ${node} in the lost release ${release.version}. ${cause}`
}

/** `bounded` makes a text fit into a report. */
export function bounded(text: string): string {
  const line = printable(text)
  return line.length > WHY_LENGTH_MAX ? `${line.slice(0, WHY_LENGTH_MAX - 1)}…`.toWellFormed() : line
}

/**
 * `doubtsClock` tells whether the clock has jumped since the channel was signed, or the builder has been off for a week.
 * Machines refuse a channel from the future, so Debian's index must then confirm the date first.
 */
export function doubtsClock(
  channel: Pick<Channel, 'created' | 'expires'> | undefined,
  nowMs: number,
): boolean {
  return (
    channel !== undefined &&
    (nowMs > Date.parse(channel.expires) || isFuture(Date.parse(channel.created), nowMs))
  )
}

/** `baselineOf` returns the release that the next one follows on the machines. They never get one that was stopped, and
 * after a halt they go on to the last one that has passed its first stage. */
export function baselineOf(
  offered: readonly string[],
  { rollout, running }: GroupStatus,
): string | undefined {
  const usual = commonVersion(running)
  const kept = rollout?.isBack
    ? rollout.version
    : rollout?.state === 'halted'
      ? (rollout.passed ?? rollout.before ?? usual)
      : ''
  return kept && offered.includes(kept) ? kept : offered.at(-1)
}

/** `spentOf` returns the releases to delete. A server that knows no machine yet says nothing about what they run. */
export function spentOf(versions: readonly string[], { rollout, running }: GroupStatus): string[] {
  const needed = [...running, rollout?.version ?? '', rollout?.before ?? '', rollout?.passed ?? '']
  return running.length === 0 ? [] : spentVersions(versions, needed)
}

/**
 * `nextFixes` adds what the mirror has above the baseline to what machines still lack. A fix that replaces a waiting one
 * keeps its time, or daily uploads would never let the wait show.
 */
export function nextFixes(
  report: Report,
  changes: readonly Change[],
  { baseline, running, nowMs }: { baseline: string | undefined; running: readonly string[]; nowMs: number },
): Fix[] {
  const waiting = running.length === 0 ? report.fixes : waitingFixes(report, running)
  // After nights without a check, a fix counts from the first of them, since it may have waited that long.
  const dueAt = Math.min(Number(report.memory?.seenAt ?? nowMs) + DAY_MS, nowMs)
  const isInBaseline = ({ release }: Fix) =>
    release !== undefined && baseline !== undefined && compareVersions(release, baseline) <= 0
  const fresh = changes.map((change): Fix => {
    const old = waiting.find(({ source }) => source === change.source)
    const since = Math.min(old?.since ?? dueAt, nowMs)
    if (old?.to === change.to) {
      // The release that had it was stopped. Machines with a later one may still lack it.
      const { release: _, ...fix } = old
      return { ...fix, since }
    }
    // The changelog of a release that is on its way is not part of these changes.
    const before = old?.to === change.from ? old : undefined
    const cves = [...change.cves, ...(before?.cves ?? [])].slice(0, CVES_MAX)
    const cveCount = change.cveCount + (before?.cveCount ?? 0)
    const freed = old?.freedAt !== undefined && { freedAt: old.freedAt }
    return { ...change, from: before?.from ?? change.from, cves, cveCount, since, ...freed }
  })
  const kept = report.fixes.filter(
    fix =>
      isInBaseline(fix) &&
      !changes.some(({ source }) => source === fix.source) &&
      (waiting.includes(fix) || fix.release === report.release?.version),
  )
  return [...kept, ...fresh].sort((a, b) => a.since - b.since || b.cveCount - a.cveCount).slice(0, FIXES_MAX)
}

/** `releasedFixes` marks the changes as part of a release. Fixes that every machine has are dropped. */
export function releasedFixes(
  report: Report,
  changes: readonly Change[],
  { release, running, nowMs }: { release: string; running: readonly string[]; nowMs?: number },
): Fix[] {
  const waiting = running.length === 0 ? report.fixes : waitingFixes(report, running)
  const freed = ({ source }: Fix) =>
    nowMs !== undefined && report.held?.some(one => one.source === source) && { freedAt: nowMs }
  return report.fixes.flatMap(fix =>
    changes.some(({ source }) => source === fix.source)
      ? { ...fix, ...freed(fix), release }
      : waiting.includes(fix)
        ? fix
        : [],
  )
}

/**
 * `targetOf` returns the version to roll out, if any. Only a release that is new is set, so that a roll-out which has
 * halted, or which a person has taken back, is not tried again. A new update server has no roll-out at all.
 */
export function targetOf(
  memory: Memory,
  offered: readonly string[],
  { rollout, running }: GroupStatus,
): string | undefined {
  const newest = offered.at(-1)
  if (newest === undefined || rollout?.state === 'paused' || rollout?.version === newest) return undefined
  if (memory.pending === newest) return newest
  return rollout === undefined && running.some(one => compareVersions(one, newest) < 0) ? newest : undefined
}
