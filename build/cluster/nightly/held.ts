// The report's account of what is held.

import { listed } from '#lib/fixes/judge.ts'
import { FIXES_MAX, type Held, type HoldCause, type Report } from '#lib/fixes/report.ts'
import { archOf } from '../../deb/lock.ts'
import { type Contents, sourceNameOf } from '../../refresh/compare.ts'
import { type Hold, ownersRequests } from '../../refresh/hold.ts'
import type { Warning } from '../../refresh/warnings.ts'
import { bounded, withWarnings } from './decide.ts'

const SOURCES_SHOWN_MAX = 3
const KEY_LENGTH_MAX = 100
/** The advice for each cause. The owner's own holds give no alert. */
const ADVICE: Record<Exclude<HoldCause, 'owner'>, string> = {
  withdrawn:
    'Debian may have withdrawn the version that the machines run. If that does harm, run `orlop cluster update --back`',
  files: 'It is taken when the mirror has it',
  dependencies: 'It is taken when it fits',
  build: 'It is tried again every night',
  rehearsal: 'It is tried again every week. If it is good, run `orlop cluster update --no-rehearsal`',
  rollout:
    'A newer version is taken when it comes. To try this one again, run `orlop cluster update --retry`',
  back: 'Each waits for a newer version. To get the good ones now, put the bad one under `hold:` in cluster.yml and run `orlop cluster update --retry`',
}

/** `withHeld` keeps the time since which a source is held, also when the mirror has a newer version or the cause changes. */
export function withHeld(report: Report, holds: readonly Hold[], nowMs: number): Report {
  const held = holds.slice(0, FIXES_MAX).map(({ source, from, to, cause, why }) => {
    const old = report.held?.find(one => one.source === source && one.from === from)
    return { source, from, to, cause, why: bounded(why), since: Math.min(old?.since ?? nowMs, nowMs) }
  })
  const { held: _, ...rest } = report
  const warnings = report.warnings.filter(({ key }) => !key.startsWith('held-'))
  return withWarnings({ ...rest, warnings, ...(held.length > 0 && { held }) }, warningsOnHeld(held))
}

/** `warningsOnHeld` returns one for each cause. The key has the sources, so that one more gives a new alert. */
function warningsOnHeld(held: readonly Held[]): Warning[] {
  return Object.entries(ADVICE).flatMap(([cause, advice]) => {
    const own = held.filter(one => one.cause === cause)
    if (own.length === 0) return []
    const sources = own.map(({ source }) => source).sort()
    const names = listed(sources.slice(0, SOURCES_SHOWN_MAX), sources.length)
    const { source, why } = own[0]!
    return {
      key: `held-${sources.join()}`.slice(0, KEY_LENGTH_MAX),
      what: `${names} ${own.length === 1 ? 'is' : 'are'} held, and other fixes go on`,
      // The advice comes first, because a long cause is cut.
      why: `${advice}. ${source} is held because ${why}`,
    }
  })
}

/** `ownersHolds` returns a hold for each name under `hold:` that the release has, as if the mirror had nothing newer. */
export function ownersHolds(names: readonly string[] | undefined, { lock, node }: Contents): Hold[] {
  const holds = ownersRequests(names).flatMap(({ source: name, cause, why }) => {
    const wanted = name === `linux-image-${archOf(lock)}` ? 'linux' : name
    const item = lock.packages.find(one => [one.name, sourceNameOf(one)].includes(wanted))
    if (name === 'node') return { source: name, from: node, to: node, cause, why }
    return item === undefined
      ? []
      : { source: sourceNameOf(item), from: item.version, to: item.version, cause, why }
  })
  return [...new Map(holds.map(hold => [hold.source, hold])).values()]
}

/** `warningsOnUnknown` tells of names under `hold:` that hold nothing, since the owner relies on them. */
export function warningsOnUnknown(names: readonly string[], contents: Contents): Warning[] {
  const unknown = names.filter(name => ownersHolds([name], contents).length === 0)
  if (unknown.length === 0) return []
  const what = `"hold" in cluster.yml names ${listed(unknown.slice(0, SOURCES_SHOWN_MAX), unknown.length)}, which the image lacks`
  return [
    {
      key: 'hold-unknown',
      what,
      why: 'Use a name as `orlop cluster status` shows it, such as linux, openssl or node.',
    },
  ]
}

/**
 * `whyLostHold` refuses a hold on a builder that lacks the newest release. It would keep the version of an older one, and
 * so take back fixes that the machines have.
 */
export function whyLostHold(
  { release, held = [] }: Report,
  holds: readonly Hold[],
  here: readonly string[],
): string | undefined {
  if (release === undefined || here.includes(release.version)) return undefined
  const lost = holds.find(({ source, from }) => !held.some(one => one.source === source && one.from === from))
  if (lost === undefined) return undefined
  const cure =
    lost.cause === 'owner'
      ? 'take it out of "hold"'
      : 'wait for its next version, or run `orlop cluster update --retry`'
  return `${lost.source} cannot be held, because release ${release.version} with its version is lost; ${cure}`
}
