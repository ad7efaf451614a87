import type { HostFacts } from '../host.ts'
import { measuredBy, paragraphs, type Target, table } from '../tables.ts'
import { CASES, type Change } from './cases.ts'
import type { Taken } from './trial.ts'

/** Cost of one update, beside that of other ways. */
export interface UpdateCase extends Taken {
  id: string
  what: string
  goal: Change['goal']
  /** `chunkBytes` counts the bytes that a machine fetches without a patch. */
  chunkBytes: number
  chunkMemoryMiB: number
  /** The real versions that are compared, such as `1.0 to 1.1`. */
  versions: string | undefined
  /** `casyncBytes` counts the bytes that casync would fetch for the root. It is undefined for an empty slot. */
  casyncBytes: number | undefined
  /** Of root, kernel and initrd as they are in the release. */
  fullBytes: number
  /** With the unchanged parts of the root in the cache. */
  compressSeconds: number
}

/** The text of bench-results/update.json. */
export interface UpdateResults {
  cases: UpdateCase[]
  /** With nothing of the root in the cache. */
  compressSeconds: number
  /** The bytes of an update that was killed halfway and resumed, and those of an uninterrupted one. */
  resumed: { bytes: number; wholeBytes: number } | undefined
  /** The agent's memory with a root of twice the size. */
  twice: { rootBytes: number; memoryMiB: number } | undefined
  machine: HostFacts
}

const mega = (bytes: number | undefined): string => (bytes === undefined ? '–' : (bytes / 1e6).toFixed(3))
const whole = (value: number): string => value.toFixed(0)

/** The real fixes have a section of their own, so that it can be refreshed when Debian has a newer pair. */
const FIXES = ['libssl-fix', 'libc-fix', 'node-update']

/** `updateSections` returns the sections of docs/measurements.md that a run has measured completely. */
export function updateSections(results: UpdateResults): Record<string, string> {
  const fixes = results.cases.filter(({ id }) => FIXES.includes(id))
  const others = results.cases.filter(({ id }) => !FIXES.includes(id))
  const sections: Record<string, string> = {}
  if (fixes.length === FIXES.length)
    sections['update-fixes'] = formatUpdates({
      ...results,
      cases: fixes,
      resumed: undefined,
      twice: undefined,
    })
  if (others.length === CASES.length - FIXES.length)
    sections.update = formatUpdates({ ...results, cases: others })
  return sections
}

/** `formatUpdates` returns a table of cases. */
export function formatUpdates({ cases, resumed, twice, machine }: UpdateResults): string {
  const rows = cases.map(one => [
    one.what,
    ...[one.bytes, one.chunkBytes, one.casyncBytes, one.fullBytes].map(mega),
    ...[one.memoryMiB, one.chunkMemoryMiB].map(whole),
  ])
  const headings = [
    'change',
    'fetched, MB',
    'without a patch, MB',
    'casync, MB',
    'all files, MB',
    'memory, MiB',
    'without a patch, MiB',
  ]
  const pairs = cases.flatMap(({ what, versions }) => (versions ? `${what}, ${versions}` : []))
  const notes = [
    pairs.length === 0 ? undefined : `The versions: ${pairs.join('; ')}.`,
    resumed &&
      `An update that is killed halfway and resumed fetches ${(resumed.bytes / resumed.wholeBytes).toFixed(3)} times the bytes of an uninterrupted one.`,
    twice &&
      `With a root of ${whole(twice.rootBytes / 1e6)} MB the agent takes ${whole(twice.memoryMiB)} MiB.`,
  ].filter(note => note !== undefined)
  return paragraphs(measuredBy('update', machine), table(headings, rows), notes.join('\n'))
}

/** `formatTimes` returns the seconds, for the terminal alone: they are single runs, and a real update waits for its network. */
export function formatTimes({ cases }: UpdateResults): string {
  return table(
    ['change', 'to "needs reboot", s', '`sha256sum` of both slots, s', 'compressing the root, s'],
    cases.map(one => [one.what, ...[one.seconds, one.hashSeconds, one.compressSeconds].map(whole)]),
  )
}

/** `updateGoals` returns the limits on bytes, on memory, and on the time to build after a small change. */
export function updateGoals({ cases, compressSeconds, resumed, twice }: UpdateResults): Target[] {
  const fetched = cases.map(({ what, bytes, goal, casyncBytes = Infinity, fullBytes }): Target => {
    const { bytes: most = Infinity, ofCasync = Infinity, ofAll = Infinity } = goal
    return [`${what}, bytes`, bytes, '≤', Math.min(most, ofCasync * casyncBytes, ofAll * fullBytes)]
  })
  const memory = cases.map(
    (one): Target => [
      `${one.what}, memory by that without a patch`,
      one.memoryMiB / one.chunkMemoryMiB,
      '≤',
      1.5,
    ],
  )
  const small = cases.find(({ id }) => id === 'daemon-change')
  return [
    ...fetched,
    ...memory,
    ['compressing the root after a change of one line, s', small?.compressSeconds, '≤', compressSeconds / 3],
    [
      'bytes of a resumed update, by those of a whole one',
      resumed && resumed.bytes / resumed.wholeBytes,
      '≤',
      1.05,
    ],
    ['memory with a root of twice the size, MiB', twice?.memoryMiB, '≤', 64],
  ]
}
