// The figures at the top of docs/numbers.md and in the README are derived from the page's tables, never typed.

import { replaceTable, sectionOf } from './report.ts'
import { paragraphs, table } from './tables.ts'

/** Finds the row that begins with the given cells, and returns its other cells. */
type FindRow = (...start: string[]) => string[]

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
  ['memory of an idle machine', 'boot', row => row('memory in use when idle, of 1 GiB')[0]!],
  ['boot until all services are up', 'boot', row => whole(row('boot until the slot is marked good')[0])],
  ['build of the image with an empty cache', 'build', row => whole(row('nothing cached, with downloads')[0])],
  [
    "download for Debian's security fix of libssl",
    'update-fixes',
    row => {
      const [ours, , theirs] = row("Debian's fix of libssl")
      return `${Number(ours).toFixed(2)} MB; ${Number(theirs).toFixed(1)} MB with casync`
    },
  ],
  [
    'download for an update that changes a line of a daemon',
    'update',
    row => `${Math.round(Number(row('one more line in a daemon')[0]) * 1000)} kB`,
  ],
  [
    'update checks that the server answers on one core',
    'update-server',
    row => `${hundreds(row('checks a second, at full load')[0])} a second`,
  ],
  [
    'v3 puts to three members of etcd, 64 connections',
    'etcd-v3',
    row => {
      const [ours, theirs] = row('put', '3', '64 × 1')
      return `${hundreds(ours)} a second; ${hundreds(theirs)} with etcd 3.5 in the same run`
    },
  ],
  [
    'v2 writes to three members of etcd, 64 connections',
    'etcd',
    row => {
      const [ours, theirs] = row('PUT', '3', '64')
      return `${hundreds(ours)} a second; ${hundreds(theirs)} with etcd 3.4 in the same run`
    },
  ],
  [
    "pause in writes when etcd's leader is killed, median",
    'etcd',
    row => {
      const [ours, theirs] = row('leader killed, until the first write, median')
      return `${ours}; ${theirs} with etcd 3.4 in the same run`
    },
  ],
  [
    'GET requests that our HTTP server answers',
    'http',
    row => {
      const [ours, theirs] = row('GET')
      return `${hundreds(ours)} a second; ${hundreds(theirs)} with \`node:http\` in the same run`
    },
  ],
  ['fleet places 10,000 units on 1,000 machines', 'fleet', row => row('1000', '10000')[1]!],
]

/** `headlinesOf` returns the headlines of a page. A section that is still empty has none. */
export function headlinesOf(page: string): [what: string, measured: string][] {
  return HEADLINES.flatMap(([what, name, quote]) => {
    const section = sectionOf(page, name)
    if (section === '') return []
    const row: FindRow = (...start) => {
      const line = section.split('\n').find(line => line.startsWith(`| ${start.join(' | ')} | `))
      if (line === undefined)
        throw new Error(`docs/numbers.md: bench:${name} has no row '${start.join(' | ')}' for a headline`)
      return line.slice(2, -2).split(' | ').slice(start.length)
    }
    return [[what, quote(row)]]
  })
}

/** `withHeadlines` returns the page with headlines that agree with its tables. */
export function withHeadlines(page: string): string {
  const hosts = new Set(
    [...page.matchAll(/^Measured by `[^`]+` on (.+?), (?:\d+ MiB|Linux)/gm)].map(([, host]) => host),
  )
  const where = `On ${[...hosts].join(' or ')}${page.includes('guests under TCG') ? ', without KVM' : ''}:`
  return replaceTable(page, paragraphs(where, table(['what', 'measured'], headlinesOf(page))), 'headlines')
}

/**
 * `withFigures` returns the README with the page's figures in its table below "Figures".
 *
 * @throws Error if the table is missing, or has a row that is not a headline
 */
export function withFigures(readme: string, page: string): string {
  const headlines = new Map(headlinesOf(page))
  const rows = /^## Figures\n[^#]*?^\|-.*\n((?:\|.*\n)+)/m.exec(readme)?.[1]
  if (rows === undefined) throw new Error('README.md has no table below "Figures"')
  const fresh = rows.replaceAll(/^\| (.+?) \|.*/gm, (_, what: string) => {
    if (!headlines.has(what)) throw new Error(`README.md: '${what}' is not a headline of docs/numbers.md`)
    return `| ${what} | ${headlines.get(what)} |`
  })
  return readme.replace(rows, () => fresh)
}
