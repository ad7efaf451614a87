// An older Orlop never replaces a newer one: docs/protocols/cluster.md, "Which Orlop is newer".

import { lockPath } from '../../deb/lock.ts'
import { orlopOfImage, ownOrlop } from '../../host/commit.ts'
import { readData } from '../../host/data.ts'
import { describeOrlop, type OrlopVersion } from '../../version.ts'
import { withOrlop } from '../lineage.ts'
import { isOlderOrlop, newestOrlop } from '../order.ts'
import { recordScript } from '../scripts/apply.ts'
import { answering, type Surveyed } from '../survey.ts'
import { survey } from './machines.ts'
import { refuse, type Session, sideBySide } from './session.ts'

/** `orlopHere` returns this computer's Orlop, with the date of its lock. */
export async function orlopHere({ root, folder }: Session): Promise<OrlopVersion & { date: number }> {
  const { date } = JSON.parse(await readData(root, lockPath(folder.settings.architecture)))
  return { ...ownOrlop(root), imageCommit: orlopOfImage(root).commit, date }
}

/** The machines that a roll-back has put on an older Orlop still have the newer one in their record. */
function orlopOfCluster(cluster: readonly Surveyed[]): OrlopVersion | undefined {
  return newestOrlop(
    answering(cluster).flatMap(({ seen }) => [seen.record?.orlop, seen.order?.orlop, seen.orlop]),
  )
}

/** `whyTooOld` returns the reason, if there is one, why this computer's Orlop may not build for the cluster. */
export function whyTooOld({ root }: Session, cluster: readonly Surveyed[]): string[] {
  const [own, theirs] = [ownOrlop(root), orlopOfCluster(cluster)]
  if (theirs === undefined || !isOlderOrlop(own, theirs)) return []
  return [
    `the cluster has Orlop ${describeOrlop(theirs)}, and this computer the older ${describeOrlop(own)}; upgrade it first`,
  ]
}

/**
 * `recordOrlop` writes the cluster's newest Orlop into the record of each machine that has answered. Call it under the reboot lock.
 *
 * @param isReleasing this computer is about to offer a release of its own Orlop
 * @throws UserError if that is older than the cluster's
 */
export async function recordOrlop(
  session: Session,
  before: readonly Surveyed[],
  isReleasing = false,
): Promise<void> {
  // An earlier survey would bring back a record that has been replaced since.
  const cluster = await survey(
    session,
    answering(before).map(({ machine }) => machine),
  )
  if (isReleasing) refuse(whyTooOld(session, cluster), 'no release was offered')
  const orlop = newestOrlop([isReleasing ? ownOrlop(session.root) : undefined, orlopOfCluster(cluster)])
  if (orlop === undefined) return
  const behind = answering(cluster).flatMap(({ machine, seen: { record } }) =>
    record && (!record.orlop || isOlderOrlop(record.orlop, orlop)) ? { machine, record } : [],
  )
  const store = async ({ machine, record }: (typeof behind)[number]) =>
    (await session.reach.machine(machine)).run(recordScript(withOrlop(record, orlop)))
  await sideBySide(behind, store, 'type the command again')
}
