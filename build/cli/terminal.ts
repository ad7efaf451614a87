import type { Progress, Task } from '#lib/progress.ts'

/** Where progress is written: stderr, or a collector in tests. */
export interface Screen {
  write(text: string): void
  isTTY?: boolean | undefined
  columns?: number | undefined
  /** Writes a frame whenever nothing was written for its interval, until the next call. Undefined ends that. */
  repeat?(frame: Frame | undefined): void
}

/** A text with a running clock between its two parts. */
export interface Frame {
  before: string
  after: string
  elapsedMs: number
  everyMs: number
}

const REDRAW_INTERVAL_MS = 100
/** A log gets a line after this much silence, so that its reader sees that the work goes on. */
const SILENCE_MS_MAX = 15_000
const BAR_WIDTH = 24
/** The columns that are kept for the clock: ` 1234.5 s`, and one to keep the terminal from wrapping. */
const CLOCK_COLUMNS = 10
const ERASE = '\r\x1b[K'
const ERASE_BELOW = '\x1b[J'
const NEXT_LINE = '\x1bE'
/** More would push the finished lines off a small terminal. */
const ROWS_MAX = 9

/**
 * Progress for people: on a terminal a bar that is redrawn in place, in a log one line when a task ends and one after
 * a long silence. The latest running task is shown; finished ones stay above it. `clock` gives milliseconds.
 */
export function terminalProgress(screen: Screen, clock: () => number): Progress {
  const bars: Bar[] = []
  let drawnAt = 0
  let hasRows = false
  const draw = () => {
    drawnAt = clock()
    const bar = bars.at(-1)
    const frame = bar && frameOf(bar, screen, drawnAt - bar.started)
    const rows = bar?.isRow && screen.isTTY ? bars.filter(other => other.isRow && other !== bar) : []
    screen.repeat?.(frame)
    if (hasRows || rows.length > 0) screen.write(rowsBelow(rows, screen))
    hasRows = rows.length > 0
    if (screen.isTTY) screen.write(frame ? `${frame.before}${seconds(frame.elapsedMs)}` : ERASE)
  }
  const keep = (line: string) => {
    screen.write(`${screen.isTTY ? ERASE : ''}${hasRows ? ERASE_BELOW : ''}${line}\n`)
    draw()
  }
  return {
    note: keep,
    begin: (title, options = {}): Task => {
      const bar: Bar = {
        title,
        total: options.total,
        unit: options.unit ?? 'items',
        isRow: options.isRow === true,
        done: 0,
        started: clock(),
      }
      bars.push(bar)
      draw()
      return {
        advance: amount => {
          bar.done += amount
          if (clock() - drawnAt >= REDRAW_INTERVAL_MS) draw()
        },
        end: summary => {
          const at = bars.indexOf(bar)
          if (at < 0) return
          bars.splice(at, 1)
          keep(finishedLine(title, summary, clock() - bar.started))
        },
      }
    },
  }
}

interface Bar {
  title: string
  total: number | undefined
  unit: 'bytes' | 'items'
  isRow: boolean
  done: number
  started: number
}

function frameOf(bar: Bar, screen: Screen, elapsedMs: number): Frame {
  const format = bar.unit === 'bytes' ? formatBytes : String
  const amount = bar.total
    ? `${format(bar.done)} of ${format(bar.total)}`
    : bar.done > 0
      ? format(bar.done)
      : ''
  if (!screen.isTTY) {
    const before = `  ${bar.title}: ${amount ? `${amount} so far` : 'still running'} (`
    return { before, after: ')\n', elapsedMs, everyMs: SILENCE_MS_MAX }
  }
  // A terminal that was never given a size reports 0 columns.
  const room = Math.max(0, (screen.columns || 80) - CLOCK_COLUMNS)
  const width = Math.min(BAR_WIDTH, room - `  ${bar.title} [] ${amount}`.length)
  const filled = Math.round(Math.min(1, bar.done / (bar.total || 1)) * width)
  const gauge = bar.total && width > 0 ? `[${'#'.repeat(filled)}${'.'.repeat(width - filled)}]` : ''
  const line = `  ${[bar.title, gauge, amount].filter(part => part !== '').join(' ')}`
  return { before: `${ERASE}${line.slice(0, room)} `, after: '', elapsedMs, everyMs: REDRAW_INTERVAL_MS }
}

/** `rowsBelow` draws other tasks below the latest one, and brings the cursor back to its line. */
function rowsBelow(rows: readonly Bar[], screen: Screen): string {
  const shown = rows.slice(-ROWS_MAX).map(row => frameOf(row, screen, 0).before.slice(ERASE.length))
  if (rows.length > ROWS_MAX) shown.push(`  and ${rows.length - ROWS_MAX} more`)
  const back = shown.length > 0 ? `\x1b[${shown.length}A` : ''
  return `\r${ERASE_BELOW}${shown.map(line => NEXT_LINE + line).join('')}${back}`
}

function finishedLine(title: string, summary: string | undefined, elapsed: number): string {
  return `  ${title}${summary ? `: ${summary}` : ''} (${seconds(elapsed)})`
}

function seconds(milliseconds: number): string {
  return `${(milliseconds / 1000).toFixed(1)} s`
}

/** Bytes for people: `89.3 MB` (decimal units). */
export function formatBytes(bytes: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB']
  let value = bytes
  let unit = 0
  while (value >= 1000 && unit < units.length - 1) {
    value /= 1000
    unit++
  }
  return unit === 0 ? `${value} B` : `${value.toFixed(1)} ${units[unit]}`
}
