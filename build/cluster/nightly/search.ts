// The search for the upload that has spoilt a release: docs/builder.md, "A bad package is held".
//
// The uploads of a release that has failed are suspects. The next release leaves some of them out. If it passes, those
// that it had are cleared. If it fails, they are the new suspects, and the ones that were left out wait until the search ends.
// The builder runs such a search within a night, and one on the machines takes a roll-out for each step.

import type { Upload } from '../../refresh/compare.ts'
import type { HoldRequest } from '../../refresh/hold.ts'
import { DAY_MS } from '../../release/time.ts'

export interface Suspect extends Upload {
  /** Only the build uses it. */
  isTool?: boolean
  cveCount?: number
}

/** `Failure` is a release that was not good. As a verdict, it holds each of its uploads until a higher version comes. */
export interface Failure {
  cause: 'build' | 'rehearsal' | 'rollout' | 'back'
  /** The message of the build, the rehearsal or the update server. */
  detail: string
  at: number
  uploads: Suspect[]
}

/** `Search` has its remaining suspects in `uploads`. */
interface Search extends Failure {
  /** The suspects that the next release leaves out, and the sources that earlier steps have left out. */
  leftOut: string[]
  aside: string[]
  /** The other half is left out, because the first could not be tried alone. */
  isFlipped?: true
}

/** `Findings` has at most one search for each `Place`. */
export interface Findings {
  verdicts: Failure[]
  searches: Search[]
}

/** `Place` says where a release has failed. A failure on the builder harms nobody, and so may be repeated. */
export type Place = 'builder' | 'machines'

export const NO_FINDINGS: Findings = { verdicts: [], searches: [] }
/** A failure may have been chance, and must not hold a fix for months. The next night's run comes a little early. */
const RETRY_MS: Partial<Record<Failure['cause'], number>> = { build: 0.8 * DAY_MS, rehearsal: 6.8 * DAY_MS }
/** Most releases that do not start have a new one of these. */
const USUAL_SUSPECTS = ['linux', 'node']
const FAILED: Record<Failure['cause'], string> = {
  build: 'has failed the build',
  rehearsal: 'has failed the rehearsal',
  rollout: 'has failed on a machine',
  back: 'was taken back',
}

function placeOf({ cause }: Pick<Failure, 'cause'>): Place {
  return cause === 'build' || cause === 'rehearsal' ? 'builder' : 'machines'
}

/** `holdRequestsOf` returns the holds that the findings ask for. */
export function holdRequestsOf({ verdicts, searches }: Findings): HoldRequest[] {
  const settled = verdicts.flatMap(({ cause, detail, uploads }) =>
    uploads.map(({ source, to }) => ({ source, upTo: to, cause, why: `${to} ${FAILED[cause]}: ${detail}` })),
  )
  const open = searches.flatMap(({ cause, detail, leftOut, aside }) => {
    const why = `a release with it and others ${FAILED[cause]}, so the others are tried first: ${detail}`
    return [...leftOut, ...aside].map(source => ({ source, cause, why }))
  })
  return [...settled, ...open]
}

/** `afterFailure` begins a search, or narrows it. It returns undefined if no hold could change that release. */
export function afterFailure(findings: Findings, failure: Failure): Findings | undefined {
  const former = searchAt(findings, placeOf(failure))
  const aside = former === undefined ? [] : [...former.aside, ...former.leftOut]
  // A source that was in the release although it was left out cannot be held.
  const uploads = failure.uploads.filter(({ source }) => !aside.includes(source))
  if (uploads.length === 0) return undefined
  // A person does not say what was wrong, and no machine would notice it.
  // The sources that a search has left out were not in that release, and stay under suspicion.
  if (failure.cause === 'back') return { ...withVerdict(findings, failure), searches: findings.searches }
  if (uploads.length === 1 || uploads.every(({ isTool }) => isTool))
    return withVerdict(findings, { ...failure, uploads })
  return withSearch(findings, { ...failure, uploads, aside, leftOut: likeliest(uploads, former?.uploads) })
}

/** `afterPass` clears the suspects that a good release has. */
export function afterPass(findings: Findings, place: Place, isIn: (suspect: Suspect) => boolean): Findings {
  const search = searchAt(findings, place)
  if (search === undefined || !search.uploads.some(isIn)) return findings
  const { leftOut: _, isFlipped: __, aside, ...failure } = search
  const uploads = failure.uploads.filter(one => !isIn(one))
  if (uploads.length === 0) return withoutSearch(findings, place)
  // The last suspect gets a try of its own on the builder, and never another one on a machine.
  if (uploads.every(({ isTool }) => isTool) || (uploads.length === 1 && place === 'machines'))
    return withVerdict(findings, { ...failure, uploads })
  return withSearch(findings, {
    ...failure,
    uploads,
    aside,
    leftOut: uploads.length === 1 ? [] : likeliest(uploads),
  })
}

/**
 * `afterCheck` moves a search on whose next release would have no suspect, as when they need those that are left out.
 * It tries the other half then. Suspects that cannot be parted either way are held together.
 *
 * @param tried the uploads that the next release has
 */
export function afterCheck(findings: Findings, place: Place, tried: readonly Suspect[]): Findings {
  const search = searchAt(findings, place)
  if (search === undefined) return findings
  const { leftOut, aside: _, isFlipped, ...failure } = search
  const sources = failure.uploads.map(({ source }) => source)
  if (tried.some(({ source, isTool }) => !isTool && sources.includes(source))) return findings
  if (isFlipped) return withVerdict(findings, failure)
  return withSearch(findings, {
    ...search,
    leftOut: sources.filter(one => !leftOut.includes(one)),
    isFlipped: true,
  })
}

/** `withoutLapsed` drops the verdicts that are due for another try, and those on sources that have moved on. */
export function withoutLapsed(
  findings: Findings,
  hasMoved: (upload: Upload) => boolean,
  nowMs: number,
): Findings {
  const verdicts = findings.verdicts
    .filter(({ cause, at }) => Math.abs(nowMs - at) < (RETRY_MS[cause] ?? Infinity))
    .map(verdict => ({ ...verdict, uploads: verdict.uploads.filter(one => !hasMoved(one)) }))
  return { ...findings, verdicts: verdicts.filter(({ uploads }) => uploads.length > 0) }
}

/** `withoutPlace` forgets all that was found there. */
export function withoutPlace({ verdicts, searches }: Findings, place: Place): Findings {
  const isOther = (failure: Failure) => placeOf(failure) !== place
  return { verdicts: verdicts.filter(isOther), searches: searches.filter(isOther) }
}

/** `searchAt` returns the search that is under way there, if any. */
export function searchAt({ searches }: Findings, place: Place): Search | undefined {
  return searches.find(search => placeOf(search) === place)
}

/**
 * `likeliest` returns the suspects to leave out: never none, and never all. Uploads that have come since the last failure
 * are unlikely, or a search on the machines might never end. Among equals, the fixes with the most CVEs go out first.
 */
function likeliest(uploads: readonly Suspect[], former: readonly Suspect[] = []): string[] {
  const kinds = [
    uploads.filter(({ isTool }) => isTool),
    uploads.filter(({ source }) => former.some(one => one.source === source)),
    uploads.filter(({ source }) => USUAL_SUSPECTS.includes(source)),
  ]
  const byCves = uploads.toSorted((a, b) => (a.cveCount ?? 0) - (b.cveCount ?? 0))
  const chosen = kinds.find(kind => kind.length > 0 && kind.length < uploads.length)
  return (chosen ?? byCves.slice(0, uploads.length >> 1)).map(({ source }) => source)
}

function withoutSearch(findings: Findings, place: Place): Findings {
  return { ...findings, searches: findings.searches.filter(search => placeOf(search) !== place) }
}

function withSearch(findings: Findings, search: Search): Findings {
  return { ...findings, searches: [...withoutSearch(findings, placeOf(search)).searches, search] }
}

/** A verdict ends the search, and replaces those of its place on older uploads, so their number is bounded by the sources. */
function withVerdict(findings: Findings, verdict: Failure): Findings {
  const isNamed = ({ source }: Upload) => verdict.uploads.some(one => one.source === source)
  const others = findings.verdicts
    .map(old =>
      placeOf(old) === placeOf(verdict) ? { ...old, uploads: old.uploads.filter(one => !isNamed(one)) } : old,
    )
    .filter(({ uploads }) => uploads.length > 0)
  return { ...withoutSearch(findings, placeOf(verdict)), verdicts: [...others, verdict] }
}
