// The figures in docs/numbers.md and the README are derived from the tables of docs/measurements.md, never typed.

import { replaceTable, sectionOf } from './report.ts'
import { paragraphs, table } from './tables.ts'

/** Finds the row that begins with the given cells, and returns its other cells. */
type FindRow = (...start: string[]) => string[]

const ORIGIN = /^Measured by `[^`]+` (at \w+ on [^,]+),/

const grouped = (value: number): string => value.toLocaleString('en-US')
const hundreds = (cell: string | undefined): string => grouped(Math.round(Number(cell) / 100) * 100)
const whole = (cell: string | undefined): string => cell!.replace(/^[\d.]+/, text => Number(text).toFixed(0))

const HEADLINES: [what: string, section: string, quote: (row: FindRow) => string][] = [
  [
    'the image, compressed',
    'image',
    row => `${whole(row('raw image, zstd -19')[0])}, reproducible bit for bit`,
  ],
  ['`npm start` from a clean clone to a cluster of three', 'start', row => row('the whole start')[0]!],
  [
    'memory of a cluster member',
    'start',
    row => {
      const idle = Number.parseFloat(row('memory of an idle member')[0]!)
      const more = Number.parseFloat(row('the first container, with the daemons that it needs')[0]!)
      return `${idle.toFixed(0)} MiB idle; ${(idle + more).toFixed(0)} MiB with Docker and a small app`
    },
  ],
  [
    'a rolling update of three replicas',
    'deploy',
    row => {
      const [ours, theirs] = row('a rolling update of 3')
      return `${whole(ours)} s; ${whole(theirs)} s with Docker Swarm in the same run`
    },
  ],
  [
    "download for Debian's security fix of libssl",
    'update-fixes',
    row => {
      const [ours, , theirs] = row("Debian's fix of libssl")
      return `${Number(ours).toFixed(2)} MB; ${Number(theirs).toFixed(1)} MB with casync`
    },
  ],
  [
    'v3 puts to three members of etcd, 64 connections',
    'etcd-v3',
    row => {
      const [ours, theirs] = row('put', '3', '64 × 1')
      return `${hundreds(ours)} a second; ${hundreds(theirs)} with etcd 3.5 in the same run`
    },
  ],
]

/** `headlinesOf` returns the headlines of a page. A section that is still empty has none. */
export function headlinesOf(page: string): [what: string, measured: string][] {
  return HEADLINES.flatMap(([what, name, quote]) => {
    const section = sectionOf(page, name)
    if (section === '') return []
    const row: FindRow = (...start) => {
      const line = section.split('\n').find(line => line.startsWith(`| ${start.join(' | ')} | `))
      if (line === undefined)
        throw new Error(
          `docs/measurements.md: bench:${name} has no row '${start.join(' | ')}' for a headline`,
        )
      return line.slice(2, -2).split(' | ').slice(start.length)
    }
    return [[what, quote(row)]]
  })
}

/** `originOf` returns the commit and the host of the headlines' sections, if all have the same. */
function originOf(measurements: string): string | undefined {
  const origins = HEADLINES.map(([, name]) => ORIGIN.exec(sectionOf(measurements, name))?.[1])
  return new Set(origins).size === 1 ? origins[0] : undefined
}

/** `withHeadlines` returns a page with new headlines, or unchanged if they would mix commits or hosts. */
export function withHeadlines(page: string, measurements = page): string {
  const origin = originOf(measurements)
  if (origin === undefined) return page
  const isEmulated = sectionOf(measurements, 'start').includes('guests under TCG')
  const where = `Measured ${origin}${isEmulated ? ', without KVM' : ''}:`
  return replaceTable(
    page,
    paragraphs(where, table(['what', 'measured'], headlinesOf(measurements))),
    'headlines',
  )
}

/** `withFigures` returns the README with the headlines of a page. */
export function withFigures(readme: string, page: string): string {
  return replaceTable(readme, sectionOf(page, 'headlines'), 'headlines')
}
