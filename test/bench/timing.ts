import type { Progress } from '#lib/progress.ts'

export interface Phase {
  title: string
  seconds: number
}

/** `timedProgress` records in `phases` how long each took, and reports to `next` too. Phases may overlap. */
export function timedProgress(phases: Phase[], now: () => number, next: Progress): Progress {
  return {
    begin: (title, options) => {
      const started = now()
      const task = next.begin(title, options)
      return {
        advance: amount => task.advance(amount),
        end: summary => {
          phases.push({ title, seconds: (now() - started) / 1000 })
          task.end(summary)
        },
      }
    },
    note: line => next.note(line),
  }
}

/** `median` returns the higher of the two middle values if their number is even. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = sorted[sorted.length >> 1]
  if (middle === undefined) throw new RangeError('nothing to take the median of')
  return middle
}
