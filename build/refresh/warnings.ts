import type { Report } from '#lib/fixes/report.ts'
import type { Lag } from '../deb/optional.ts'
import { nodeEndOfSupport } from '../node/versions.ts'
import { DAY_MS, timeText } from '../release/time.ts'
import type { Contents } from './compare.ts'

export type Warning = Report['warnings'][number]

/** The ends of the security team's support. Debian's LTS goes on for two years, but not for every package. */
const DEBIAN_ENDS: Record<string, string> = { trixie: '2028-08-09' }
const NOTICE_MS = 183 * DAY_MS
/** Debian's index stays valid for a week, and a mirror that has stopped could hide a fix for as long. */
const STALE_MS = 2 * DAY_MS

/** `isStale` tells whether the indexes are too old to show that no fix is missing. */
export function isStale({ lock }: Contents, nowMs: number): boolean {
  return nowMs - lock.date * 1000 > STALE_MS
}

/** `warningsOn` says why fresh contents may lack fixes, now or within half a year. */
export function warningsOn(contents: Contents, nowMs: number): Warning[] {
  const { lock, node } = contents
  const debian = lock.suites[0]!.name
  const ends = [
    ['debian', `Debian ${debian}`, DEBIAN_ENDS[debian]],
    ['node', `Node ${node.split('.')[0]}`, nodeEndOfSupport(node)],
  ] as const
  const warnings = ends.flatMap(([key, name, end]): Warning[] => {
    if (end === undefined || Date.parse(end) - nowMs > NOTICE_MS) return []
    const what = `The security support of ${name} ${Date.parse(end) < nowMs ? 'ended' : 'ends'} on ${end}`
    return [{ key: `end-of-${key}`, what, why: 'Only a newer Orlop brings the next version.' }]
  })
  if (!isStale(contents, nowMs)) return warnings
  const what = `Debian's mirror has had nothing new since ${timeText(lock.date * 1000).slice(0, 10)}`
  const why = 'It may have stopped, and then hides fixes. Check it, and this clock.'
  return [{ key: 'stale-mirror', what, why }, ...warnings]
}

/** `warningsOnLag` says what it costs that an optional suite does not deliver. */
export function warningsOnLag({ suite, kind, why, packages }: Lag): Warning[] {
  const isUpdates = suite.endsWith('-updates')
  // Many mirrors have never had this suite, and each point release brings what it had.
  if (isUpdates && kind === 'absent') return []
  const key = `suite-${suite}`
  const cure =
    kind === 'unfit' ? 'Other fixes go on' : `Other fixes go on; use a mirror that keeps ${suite} up to date`
  if (isUpdates)
    return [
      {
        key,
        what: `Debian's ${suite} is not read`,
        why: `Its corrections wait for the next point release. ${cure}. The cause: ${why}`,
      },
    ]
  const names = packages.map(({ name }) => name).join(', ')
  const costs = packages.map(({ name, version, suite: from }) =>
    from === suite
      ? `${name} is held at ${version}, and gets no fixes.`
      : `${name} ${version} of ${from} is used, which gets fixes late or never.`,
  )
  return [
    {
      key,
      what: `The fixes of ${names} from Debian's ${suite} do not arrive`,
      why: `${costs.join(' ')} ${cure}. The cause: ${why}`,
    },
  ]
}
