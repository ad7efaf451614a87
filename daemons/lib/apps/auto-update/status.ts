// What people are told about the images of apps.

import { clockText } from '../../text/words.ts'
import { parseReference } from '../images/reference.ts'
import { markText } from '../plan/auto-update.ts'
import type { AppState } from '../rollout/view.ts'
import { DAY_MS, WEEK_MS } from './asking.ts'
import { GONE } from './checks.ts'
import type { ImageBody, NewerBody } from './shapes.ts'
import { type Scene, standingOf, type UpdateState } from './standing.ts'
import { siblingsOf, usesOf } from './uses.ts'

/** The longest wait and a weekly window have passed by then, so something else holds the update up. */
const OVERDUE_MS = 2 * WEEK_MS + DAY_MS

/** `imageBodies` describes the tags of an app about which there is something to say. */
export function imageBodies(app: AppState, scene: Scene): ImageBody[] {
  return usesOf(app, scene.now).flatMap(use => {
    const { answeredAt, seen, failure: asking, pullFailure } = scene.checks.images[use.name] ?? {}
    const newer = newerOf(standingOf(use, scene), scene.checks.waitsFor)
    const isHeld = newer?.state === 'reported' && newer.why !== undefined
    const ahead = isHeld
      ? siblingsOf(use, scene.now).find(({ pulledAt }) => pulledAt > newer.since)
      : undefined
    const gone = seen?.at(-1)?.digest === GONE && { isGone: true as const }
    const failure = asking ?? (newer?.state === 'waiting' ? pullFailure : undefined)
    if ((use.mark ?? newer ?? failure) === undefined) return []
    return {
      name: use.image.name,
      services: use.services,
      ...(use.mark && { autoUpdate: use.mark }),
      ...(answeredAt !== undefined && { checkedAt: answeredAt }),
      ...(newer && { newer: { ...newer, ...(ahead && { behind: ahead.image.name }) } }),
      ...(failure && { failure: { since: failure.since, why: failure.why, ...gone } }),
    }
  })
}

function newerOf(standing: UpdateState, waitsFor = 'its turn'): NewerBody | undefined {
  if (standing.kind === 'current') return undefined
  if (standing.kind === 'due') return { since: standing.since, state: 'waiting', why: waitsFor }
  const { kind: state, ...rest } = standing
  return { state, ...rest }
}

/** `needsPerson` tells whether an image stays out of date unless somebody acts. The weekly message lists those. */
export function needsPerson({ newer }: ImageBody, now: number): boolean {
  return newer !== undefined && (newer.state === 'reported' || now - newer.since >= OVERDUE_MS)
}

/** `isReportDue` waits a day after the first finding, so that the message has the others of that round too. */
export function isReportDue(
  images: readonly ImageBody[],
  reportedAt: number | undefined,
  now: number,
): boolean {
  const hasNews = images.some(image => needsPerson(image, now) && now - image.newer!.since >= DAY_MS)
  return hasNews && (reportedAt === undefined || now - reportedAt >= WEEK_MS)
}

/** `installCommand` returns the command by which a person installs the newer image. */
export function installCommand(app: string, { name, services }: ImageBody): string {
  return `fleetctl redeploy ${app} ${services[0]}=${parseReference(name).tag}`
}

/** `dateText` returns a day in UTC, such as `2027-01-09`. */
export function dateText(at: number): string {
  return new Date(at).toJSON()?.slice(0, 10) ?? 'an unknown day'
}

/** `imageText` says how an image stands, such as `newer image since 2027-01-09; its update waits for the reboot window`. */
export function imageText({ autoUpdate, checkedAt, newer, failure }: ImageBody, now: number): string {
  const parts = [
    newer && `newer image since ${dateText(newer.since)}`,
    newer?.state === 'reported' && newer.why && `held, because ${newer.why}`,
    newer?.behind && `${newer.behind} has been updated without it`,
    newer?.state === 'cooling' && `its update waits until ${clockText(newer.until!, now)} UTC`,
    newer?.state === 'waiting' && `its update waits for ${newer.why}`,
    !newer && autoUpdate && markText(autoUpdate),
    !newer && !failure && (checkedAt ? `up to date at ${clockText(checkedAt, now)} UTC` : 'not checked yet'),
    failure &&
      `${failure.isGone ? 'its tag is gone from the registry' : 'its registry fails'} since ${dateText(failure.since)}: ${failure.why}`,
  ]
  return parts.filter(Boolean).join('; ')
}
