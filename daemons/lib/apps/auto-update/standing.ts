// Whether an app's image is out of date, and what keeps it so: docs/apps-images.md, "Images stay fresh".

import { isRestarting } from '../../fleet/drain.ts'
import type { MachineFacts } from '../machines.ts'
import { COOLDOWN_MS, reachesData } from '../plan/auto-update.ts'
import { busyReason } from '../rollout/begin.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import { statusOf } from '../status/status.ts'
import { DAY_MS, HOUR_MS, pausedUntil, WEEK_MS } from './asking.ts'
import { type Checks, GONE, type Sighting } from './checks.ts'
import { siblingsOf, type Use } from './uses.ts'

/** A tag that keeps moving, or that always moves just before the window, would else never be followed. */
const WAIT_MS_MAX = WEEK_MS
/** The pause after a failed pull is as long as the failures have lasted, within these bounds. */
const [PULL_RETRY_MS_MIN, PULL_RETRY_MS_MAX] = [HOUR_MS, DAY_MS]
/** The next roll-out clears a failure, and with it the alert and its `restore`. A daily window has come again by then. */
const AFTER_FAILURE_MS = 20 * HOUR_MS
/** A leader that has taken its turn writes the app's head within this time, or has died. */
const TURN_MS_MAX = 2 * 60_000

export const TRIED = 'it has failed or was rolled back, and is not tried again'

export type UpdateState =
  | { kind: 'current' }
  /** Nobody has asked for an update, or with `why`, a person has to make it. */
  | { kind: 'reported'; since: number; why?: string }
  | { kind: 'cooling'; since: number; until: number }
  /** `why` follows the words "waits for". */
  | { kind: 'waiting'; since: number; why: string }
  /** Only the cluster as a whole may still hold it up. */
  | { kind: 'due'; since: number }

export interface Scene {
  checks: Checks
  view: FleetView
  hasBackups(app: string): boolean
  now: number
}

/** `standingOf` judges one tag of an app. Its siblings are often one release, so none goes ahead where that can be known. */
export function standingOf(use: Use, scene: Scene): UpdateState {
  const own = ownStanding(use, scene)
  if (own.kind !== 'due') return own
  const { since } = own
  const others = siblingsOf(use, scene.now).map(other => ({ other, ...ownStanding(other, scene) }))
  const held = others.find(({ kind }) => kind === 'reported')
  if (held !== undefined)
    return { kind: 'reported', since, why: `it goes with ${held.other.image.name}, which is held` }
  // Only a pull tells whether an image is held, and that is likelier for the one with data, so it goes first.
  const hasData = ({ running, services }: Use): boolean => reachesData(running, services)
  const first = others.find(
    ({ kind, other }) => kind === 'cooling' || (kind !== 'current' && hasData(other) && !hasData(use)),
  )
  return first === undefined ? own : { kind: 'waiting', since, why: `that of ${first.other.image.name}` }
}

/** The first rule that fits applies. */
function ownStanding(use: Use, { checks, view, hasBackups, now }: Scene): UpdateState {
  const { app, name, mark, digest, pulledAt } = use
  const { seen = [], answeredAt = 0, verdicts = [], pullFailure } = checks.images[name] ?? {}
  const verdict = verdicts.find(one => one.app === app.name && one.running === digest)
  // A tag that is gone offers nothing, and its next image has a wait of its own.
  const isNoNews = (one: Sighting): boolean =>
    one.digest === digest ||
    one.digest === GONE ||
    (one.digest === verdict?.digest && verdict.why === undefined)
  const isTried = (one: Sighting): boolean => app.head.tried?.[name]?.includes(one.digest) === true
  /** Returns when the tag left the last digest of this kind. What it did before the app's pull does not count. */
  const leftAt = (isOfKind: (one: Sighting) => boolean): number =>
    seen.slice(seen.findLastIndex(isOfKind) + 1).find(({ at }) => at >= pulledAt)?.at ?? pulledAt

  // 1. An answer from before the app's own pull says nothing about it.
  const latest = seen.at(-1)
  if (latest === undefined || answeredAt < pulledAt || isNoNews(latest)) return { kind: 'current' }
  const since = leftAt(isNoNews)
  if (mark?.mode !== 'update') return { kind: 'reported', since }

  // 2. A digest is in `tried` from the start of its roll-out.
  if (busyReason(app) !== undefined) return { kind: 'waiting', since, why: 'the end of the roll-out' }
  if (isTried(latest)) return { kind: 'reported', since, why: TRIED }
  if (latest.digest === verdict?.digest) return { kind: 'reported', since, why: verdict.why! }
  if (reachesData(use.running, use.services) && !hasBackups(app.name))
    return { kind: 'reported', since, why: 'it can change data, and the app has no backups' }

  // 3. The time behind a digest that was refused does not shorten the wait of the next.
  const cooldownMs = mark.cooldownMs ?? COOLDOWN_MS
  const waitingSince = leftAt(one => isNoNews(one) || isTried(one) || one.digest === verdict?.digest)
  const until = Math.min(latest.at + cooldownMs, waitingSince + Math.max(cooldownMs, WAIT_MS_MAX))
  if (now < until) return { kind: 'cooling', since, until }

  // 4. The app and the registry must be well.
  const { since: failingSince = 0, at: failedAt = 0 } = pullFailure ?? {}
  const retryMs = Math.min(Math.max(failedAt - failingSince, PULL_RETRY_MS_MIN), PULL_RETRY_MS_MAX)
  const isPaused = now < Math.max(pausedUntil(checks, name), failedAt + retryMs)
  const why = appWaitsFor(app, view, now) ?? (isPaused ? 'another try at its registry' : undefined)
  return why === undefined ? { kind: 'due', since } : { kind: 'waiting', since, why }
}

function appWaitsFor(app: AppState, view: FleetView, now: number): string | undefined {
  const { phase, maintenance, failure } = app.head
  if (phase !== 'running') return 'a deploy that works'
  if (maintenance !== undefined) return 'the end of the maintenance'
  const failedAt = failure && app.revisions.get(failure.revision)?.deployed?.at
  if (failedAt !== undefined && Math.abs(now - failedAt) < AFTER_FAILURE_MS)
    return 'the day after the failed roll-out'
  const short = statusOf(app, view).services.find(({ ready, wanted }) => ready < wanted)
  return short && `${short.name} to be healthy`
}

export interface Machines {
  /** By name, the facts of those that answer. */
  facts: ReadonlyMap<string, MachineFacts>
  /** The members of the mesh that are down. fleet has forgotten them. */
  down: readonly string[]
  lockHolders: readonly string[]
}

/** `clusterWaitsFor` names what must change before any app is updated, or returns undefined if nothing must. */
export function clusterWaitsFor({ facts, down, lockHolders }: Machines, view: FleetView): string | undefined {
  const machines = [...view.machines.values()]
  const isAway = (one: (typeof machines)[number]): boolean =>
    !facts.has(one.name) || isRestarting(one) || view.unreachable?.has(one.id) === true
  const [away] = [...down, ...machines.filter(isAway).map(({ name }) => name)]
  if (away !== undefined) return `${away} to be up`
  // A leader of an older release would go on without the backup, and drop the last revision of a person.
  const [older] = [...facts].flatMap(([name, { knowsAutoUpdate }]) => (knowsAutoUpdate ? [] : name))
  if (older !== undefined) return `a newer release on ${older}`
  const windows = [...facts.values()].flatMap(({ windowLeftMs }) => windowLeftMs ?? [])
  if (windows.length > 0 && windows.every(leftMs => leftMs === 0)) return 'the reboot window'
  return lockHolders.length > 0 ? 'the reboot lock to be free' : undefined
}

/** `updatingApp` names the app whose update, or the rollback of that, is under way or about to begin. */
export function updatingApp(apps: readonly AppState[], { turn }: Checks, now: number): string | undefined {
  const isUpdating = ({ head, revisions }: AppState): boolean =>
    ['preparing', 'rolling', 'watching', 'returning'].includes(head.phase) &&
    revisions.get(head.last)?.deployed?.isAutomatic === true
  return apps.find(isUpdating)?.name ?? (turn && now - turn.at < TURN_MS_MAX ? turn.app : undefined)
}
