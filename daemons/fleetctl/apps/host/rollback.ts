// `fleetctl rollback`.

import type { AppBody, RollbackBody, RollbackPlan } from '#lib/apps/shapes.ts'
import type { Context } from '../../command.ts'
import { mayProceed } from '../../consent.ts'
import { Failure } from '../../io.ts'
import { outlineOfRollback, rollbackLines } from '../revisions.ts'
import { type Appd, appPath, isUnknownPath } from './appd.ts'
import { begin, follow } from './follow.ts'
import { existing, operands, revisionIn } from './named.ts'

/** `rollback` shows its plan, and does that or nothing. */
export async function rollback(context: Context, appd: Appd): Promise<number> {
  const [word, number] = operands(context, 1, 2, 'rollback APP [REVISION]')
  const abandon = context.flags.all('abandon')
  const request: RollbackBody = {
    ...(number !== undefined && { revision: revisionIn(number) }),
    ...(abandon.length > 0 && { abandon: [...abandon] }),
  }
  const app = await existing(appd, word!)
  const path = appPath(app.name)
  const full = await appd
    .json<RollbackPlan>('POST', `${path}/rollback-plan`, request)
    .catch(error => (isUnknownPath(error) ? undefined : Promise.reject(error)))
  const plan = full ?? outlineOfRollback(app, request.revision)
  if (!(await mayProceed(context, rollbackLines(plan, app), 'Roll back?'))) return 0

  // An older appd compares no plan, so this side plans again, and names the revision.
  if (full === undefined && !hasSameRevisions(app, await existing(appd, app.name)))
    throw new Failure(`${app.name} has changed since the plan; run the command again to see the new one`)
  const send = () =>
    full === undefined
      ? appd.json<AppBody>('POST', `${path}/rollback`, { ...request, revision: plan.revision })
      : appd.json<AppBody>('POST', `${path}/planned-rollback`, { ...request, plan })
  return await follow(appd, await begin(app.name, send, context.io), context)
}

function hasSameRevisions(a: AppBody, b: AppBody): boolean {
  const textOf = ({ good, target, history, generation }: AppBody): string =>
    JSON.stringify([good, target, history, generation])
  return textOf(a) === textOf(b)
}
