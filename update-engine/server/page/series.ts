import type { MachineState, Timeline } from '../api.ts'
import { MOVING } from './words.ts'

/** More lines cannot be told apart. */
const LINES_MAX = 5
/** The server sums up small ones under this name, and so does the page. */
const OTHERS = 'others'
/** This colour is reserved for failures. */
const RED = 6

export interface Lines {
  /** Seconds since 1970. */
  times: number[]
  lines: Line[]
}

export interface Line {
  name: string
  /** `color` selects one of the page's colours: `--line-1` and so on. */
  color: number
  counts: number[]
}

/** Versions over time, the newest first; those that few machines have are one line. */
export function versionLines(timeline: Timeline): Lines {
  const order = new Intl.Collator('en', { numeric: true })
  const rest = timeline.series.filter(({ name }) => name === OTHERS)
  const byMost = timeline.series
    .filter(({ name }) => name !== OTHERS)
    .toSorted((a, b) => Math.max(...b.counts) - Math.max(...a.counts))
  const isMuch = byMost.length + rest.length > LINES_MAX
  const lines = byMost
    .slice(0, isMuch ? LINES_MAX - 1 : LINES_MAX)
    .toSorted((a, b) => order.compare(b.name, a.name))
    .map((line, at) => ({ ...line, color: at + 1 }))
  const others = [...byMost.slice(lines.length), ...rest]
  if (others.length > 0) lines.push(sum(timeline, OTHERS, LINES_MAX, others))
  return { times: secondsOf(timeline), lines }
}

/**
 * `stateLines` returns the lines for updating and failed machines. Machines that are current or wait are left out: they
 * are thousands, and beside them a dozen that failed would be a flat line.
 */
export function stateLines(timeline: Timeline): Lines {
  const having = (states: readonly MachineState[]) =>
    timeline.series.filter(({ name }) => states.includes(name as MachineState))
  return {
    times: secondsOf(timeline),
    lines: [
      sum(timeline, 'updating', 1, having(MOVING)),
      sum(timeline, 'failed', RED, having(['failed'])),
      sum(timeline, 'silent', 2, having(['silent'])),
    ],
  }
}

function sum({ times }: Timeline, name: string, color: number, series: Timeline['series']): Line {
  const counts = times.map((_, at) => series.reduce((all, line) => all + (line.counts[at] ?? 0), 0))
  return { name, color, counts }
}

function secondsOf({ times }: Timeline): number[] {
  return times.map(time => Date.parse(time) / 1000)
}
