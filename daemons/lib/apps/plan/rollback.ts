// The plan of a rollback, and what the revisions hold to which one can go.

import { UserError } from '../../errors.ts'
import type { Firewalls } from '../access/reach.ts'
import type { Head } from '../head.ts'
import { openedHosts } from '../ingress/rules.ts'
import { lastMounts, mountsOf } from '../mounted.ts'
import type { Revision } from '../revision.ts'
import { headForRollback, touchesData } from '../rollout/begin.ts'
import { judge } from '../rollout/data.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import type { Change, RevisionBody, RollbackBody, RollbackPlan } from '../shapes.ts'
import { rootNotes } from '../translate/root.ts'
import { changesBetween } from './changes.ts'
import { formerGuardNotes, guardNotes } from './guards.ts'
import { clashes } from './ingress.ts'
import { dockerClashes, portNotes } from './ports.ts'

const DEPLOY_IT = 'deploy the Compose file of that revision with the x-routes of today'

/** `planRollback` returns the head that begins a rollback, and all that it changes. @throws UserError */
export function planRollback(
  app: AppState,
  { revision: number, abandon }: RollbackBody,
  {
    view,
    apps,
    firewalls,
  }: { view: FleetView; apps: readonly AppState[]; firewalls?: Firewalls | undefined },
): { head: Head; plan: RollbackPlan } {
  const { phase, before, good } = app.head
  const isGuarded = app.revisions.get(good)?.ruledRoutes?.some(({ guard }) => guard !== undefined)
  // Nothing else drops the revision that ran before.
  if (
    isGuarded &&
    phase === 'running' &&
    before !== 0 &&
    (number ?? before) === before &&
    !app.revisions.has(before)
  )
    throw new UserError(
      `revision ${before} is not kept, because it served a host without its guard`,
      DEPLOY_IT,
    )
  const head = headForRollback(app, number, view, abandon)
  const isReturn = head.phase === 'returning'
  const target = app.revisions.get(head.target)!
  const left = app.revisions.get(isReturn ? app.head.target : app.head.good)
  // Another app may have taken a port or route since, and would lose it to an app whose name comes first.
  const [clash] = isReturn ? [] : [...clashes(target, apps), ...dockerClashes(target, apps).refusals]
  if (clash !== undefined) throw new UserError(`revision ${target.number} cannot run again: ${clash}`)
  const [opened] = isReturn ? [] : openedHosts(left, target)
  if (opened !== undefined)
    throw new UserError(`revision ${target.number} would serve ${opened} without its guard`, DEPLOY_IT)
  const plan = {
    app: app.name,
    revision: target.number,
    from: left?.number ?? 0,
    deployedAt: [target, left].map(one => one?.deployed?.at ?? 0),
    changes: isReturn
      ? [cancelled(app), ...changesBetween(left, target, [], firewalls)]
      : [...changesBetween(left, target, head.touched, firewalls), ...mountChanges(app, target)],
    notes: [
      ...rootNotes(target),
      ...portNotes(left, target, firewalls),
      ...guardNotes(left, target),
      ...formerGuardNotes(left, target),
      ...(touchesData(app, isReturn ? (left ?? target) : target, head)
        ? [`data is not rolled back; fleetctl restore ${app.name} does that`]
        : []),
    ],
  }
  return { head, plan }
}

/** `contentsOf` describes the kept revisions, the oldest first. */
export function contentsOf({ revisions }: AppState): RevisionBody[] {
  const all = [...revisions.values()].sort((a, b) => a.number - b.number)
  return all.map((one, at) => ({
    revision: one.number,
    holds: changesBetween(undefined, one, []),
    ...(at > 0 && { changes: changesBetween(all[at - 1], one, []) }),
  }))
}

function cancelled({ name, head }: AppState): Change {
  const work = head.transfer?.kind ?? `roll-out of revision ${head.target}`
  return { sign: '~', name, detail: `its ${work} is cancelled` }
}

function mountChanges(app: AppState, revision: Revision): Change[] {
  const scene = { revision, before: lastMounts(app), now: mountsOf(revision), made: app.head.made }
  return scene.before.flatMap((old): Change[] => {
    const verdict = judge(old, scene)
    if (verdict.kind === 'kept') return []
    const instead = 'by' in verdict ? `, and gets ${verdict.by.key}` : ''
    return [
      { sign: '-', name: old.key, detail: `${old.service} starts without it${instead}; nothing is deleted` },
    ]
  })
}
