import type { HostFacts } from '../host.ts'
import { measuredBy, paragraphs, type Target, table } from '../tables.ts'
import { median } from '../timing.ts'

/** One start of three machines, until `orlop up` has found them healthy. */
export interface Start {
  /** Of the three QEMUs together. */
  cpuSeconds: number
  wallSeconds: number
  /** How many processes and threads each guest has started. */
  processes: number[]
  /** The processor time of each unit by the guests' clocks, which also run while QEMU waits for a core. */
  unitSeconds: Record<string, number>
}

/** The figures of one commit. */
export interface Side {
  starts: Start[]
  idleMemoryMiB?: number[]
  imageBytesZstd?: number
}

/** MiB that a member uses above its idle memory, with one container and with `CONTAINERS`. */
export type Cost = Record<'one' | 'all', number>

export interface StartResults {
  commit: string
  earlier: Side
  now: Side
  containers?: Record<'docker' | 'app', Cost>
  machine: HostFacts
}

export const CONTAINERS = 10
const UNITS_SHOWN = 15
const CONTAINER_HEADINGS = ['memory above that of an idle member', 'as an app', 'by `docker run -d`']

/** A figure, that with which it is compared, and the goal of their ratio. */
type Row = [
  what: string,
  unit: string,
  figure: number | undefined,
  beside: number | undefined,
  limit?: number,
]

function startRows({ earlier, now }: StartResults): Row[] {
  const row = (what: string, unit: string, of: (side: Side) => number | undefined, limit?: number): Row => [
    what,
    unit,
    of(now),
    of(earlier),
    ...(limit === undefined ? ([] as const) : ([limit] as const)),
  ]
  const typical = (of: (start: Start) => number) => (side: Side) => median(side.starts.map(of))
  return [
    row(
      "QEMU's processor time until three machines are healthy",
      ' s',
      typical(one => one.cpuSeconds),
      0.85,
    ),
    row(
      'time until then',
      ' s',
      typical(one => one.wallSeconds),
    ),
    row(
      'processes and threads that a machine has started',
      '',
      typical(one => median(one.processes)),
    ),
    row('memory of an idle member', ' MiB', side => side.idleMemoryMiB && median(side.idleMemoryMiB), 0.92),
    row('raw image, zstd -19', ' MB', side => side.imageBytesZstd && side.imageBytesZstd / 1e6, 1),
  ]
}

function containerRows({ containers }: Pick<StartResults, 'containers'>): Row[] {
  if (containers === undefined) return []
  const { app, docker } = containers
  const further = ({ one, all }: Cost): number => (all - one) / (CONTAINERS - 1)
  return [
    ['the first container, with the daemons that it needs', ' MiB', app.one, docker.one],
    ['each further one', ' MiB', further(app), further(docker), 1.2],
    [`all ${CONTAINERS}`, ' MiB', app.all, docker.all, 1.2],
  ]
}

function tableOf(headings: readonly string[], rows: readonly Row[]): string {
  const cells = rows.flatMap(([what, unit, figure, beside]) => {
    if (figure === undefined || beside === undefined) return []
    const shown = [figure, beside].map(value => `${value.toFixed(unit === '' ? 0 : 1)}${unit}`)
    return [[what, ...shown, (figure / beside).toFixed(2)]]
  })
  return table([...headings, 'ratio'], cells)
}

/** The ratio of two medians hides how far the host's speed drifts within a run. */
function roundsLine({ earlier, now }: StartResults): string {
  const ratios = now.starts.map(({ cpuSeconds }, at) => cpuSeconds / earlier.starts[at]!.cpuSeconds)
  return `The ratio of processor time in each round: ${ratios.map(ratio => ratio.toFixed(2)).join(', ')}.`
}

/** `firstStartSection` returns the tables for docs/measurements.md. */
export function firstStartSection(
  results: Pick<StartResults, 'containers' | 'machine'> & { seconds: number; idleMemoryMiB: number[] },
): string {
  const rows = [
    ['the whole start', `${results.seconds.toFixed(0)} s`],
    ['memory of an idle member', `${median(results.idleMemoryMiB).toFixed(1)} MiB`],
  ]
  return paragraphs(
    measuredBy('start', results.machine),
    table(['what', 'measured'], rows),
    tableOf(CONTAINER_HEADINGS, containerRows(results)),
  )
}

/** `startSection` returns the tables that compare two commits. */
export function startSection(results: StartResults): string {
  return paragraphs(
    measuredBy(`image -- --against ${results.commit}`, results.machine),
    tableOf(['what', 'today', results.commit], startRows(results)),
    roundsLine(results),
    tableOf(CONTAINER_HEADINGS, containerRows(results)),
  )
}

/** `unitTable` shows where the guests' time goes. */
export function unitTable({ commit, earlier, now }: StartResults): string {
  const seconds = ({ starts }: Side, unit: string): number =>
    median(starts.map(one => one.unitSeconds[unit] ?? 0))
  const units = new Set([earlier, now].flatMap(({ starts }) => Object.keys(starts[0]!.unitSeconds)))
  const rows = [...units]
    .map(unit => ({ unit, both: [seconds(now, unit), seconds(earlier, unit)] }))
    .sort((a, b) => Math.max(...b.both) - Math.max(...a.both))
    .slice(0, UNITS_SHOWN)
  return table(
    ['seconds of a guest', 'today', commit],
    rows.map(({ unit, both }) => [unit, ...both.map(value => value.toFixed(1))]),
  )
}

/** `startGoals` returns the limits of the ratios. */
export function startGoals(results: StartResults): Target[] {
  return [...startRows(results), ...containerRows(results)].flatMap(
    ([what, , figure, beside, limit]): Target[] =>
      limit === undefined ? [] : [[what, figure && beside && figure / beside, '≤', limit]],
  )
}
