const HOUR_MS = 3_600_000
/** In periodic mode, the revision is noted this many times between two compactions. */
const NOTES_EACH_INTERVAL = 10
const REVISION_INTERVAL_MS = 300_000

/** `AutoCompaction` says how much history is kept: that of a period, or a number of revisions. */
export type AutoCompaction =
  { mode: 'periodic'; retentionMs: number } | { mode: 'revision'; revisions: number }

/** `Compactor` says when to compact, and to which revision. Every member keeps one, so that a new leader can go on. */
export class Compactor {
  readonly #setting: AutoCompaction
  readonly #intervalMs: number
  /** Each revision with the time at which it was first noted, oldest first. Only one is older than the period. */
  readonly #notes: { atMs: number; revision: number }[] = []
  #notedMs = Number.NEGATIVE_INFINITY
  #compactedMs: number

  constructor(setting: AutoCompaction, nowMs: number) {
    this.#setting = setting
    this.#intervalMs =
      setting.mode === 'periodic' ? Math.min(setting.retentionMs, HOUR_MS) : REVISION_INTERVAL_MS
    this.#compactedMs = nowMs
  }

  /** `due` runs at each tick. It returns the revision to compact to now, or 0. */
  due(nowMs: number, revision: number): number {
    const setting = this.#setting
    const target =
      setting.mode === 'periodic'
        ? this.#revisionBefore(setting.retentionMs, nowMs, revision)
        : revision - setting.revisions
    return nowMs - this.#compactedMs >= this.#intervalMs ? Math.max(target, 0) : 0
  }

  /** `compacted` starts the next interval. */
  compacted(nowMs: number): void {
    this.#compactedMs = nowMs
  }

  #revisionBefore(periodMs: number, nowMs: number, revision: number): number {
    const notes = this.#notes
    if (nowMs - this.#notedMs >= this.#intervalMs / NOTES_EACH_INTERVAL) {
      this.#notedMs = nowMs
      if (notes.at(-1)?.revision !== revision) notes.push({ atMs: nowMs, revision })
    }
    while (notes.length > 1 && nowMs - notes[1]!.atMs >= periodMs) notes.shift()
    return nowMs - notes[0]!.atMs >= periodMs ? notes[0]!.revision : 0
  }
}
