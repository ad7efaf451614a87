// The deletions that a user orders.

import { type RecordSource, writableOffsite } from '#lib/apps/backup/records.ts'
import { UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { Refusal } from '../../api/refusal.ts'
import { OFFSITE } from './catalogue.ts'
import { CLUSTER } from './places.ts'
import type { Engine } from './site-routes.ts'

/** `deletePoints` deletes all backups of an app, and returns the places that had some. @throws UserError */
export async function deletePoints({ context, places, keeper }: Engine, name: string): Promise<string[]> {
  const { records } = context
  await places.requireExtension()
  const [sites, offsite] = [await places.sites(), deletableOffsite(records)]
  const { on, isDirect } = records.get(`home.${name}`) ?? {}
  if (on !== undefined && !isDirect && sites.find(({ id }) => id === on.id)?.state === 'away')
    throw new UserError(
      `appd on its backup machine ${on.name} does not answer`,
      'delete the backups when it does',
    )
  const emptied: string[] = []
  const repository = offsite && (await places.offsite(offsite, name))
  // A place that does not answer fails the command here, before anything is deleted.
  const hasRepository = (await repository?.wholePoints()) !== undefined
  // The copies on machines go first, since their machine would send them off-site again.
  for (const site of sites.filter(({ repositories, logs = [] }) => [...repositories, ...logs].includes(name)))
    if ((await places.ask(site, name, 'delete')) === true) emptied.push(site.name)
  if (hasRepository && (await keeper.remover.forget(name, repository!, 'all')) > 0) emptied.push(OFFSITE)
  for (const key of [`keeper.${name}`, `home.${name}`] as const) await records.remove(key)
  return emptied
}

/** `deleteHere` is one machine's part in that, and tells whether it had backups. The log is of no use without them. */
export function deleteHere({ keeper, logs }: Engine, name: string): Promise<boolean> {
  return keeper.turns.take(async () => {
    const hadPoints = await keeper.remover.deleteRepository(name)
    await logs?.store.remove(name)
    return hadPoints
  })
}

/** `deleteDamaged` deletes the damaged copies of one app's backups, or of all. It returns a line for each place. */
export async function deleteDamaged({ context, places }: Engine, app: string | undefined): Promise<string[]> {
  const { records } = context
  await places.requireExtension()
  if (app !== undefined && !records.apps().includes(app))
    throw new Refusal(404, 'there is no such app', 'fleetctl backups lists them')
  const [sites, lines] = [await places.sites(), [] as string[]]
  for (const name of app === undefined ? [...records.apps(), CLUSTER] : [app]) {
    const { on } = records.get(`home.${name}`) ?? {}
    for (const site of sites.filter(
      ({ id, state, repositories }) => state === 'ready' && (id === on?.id || repositories.includes(name)),
    ))
      lines.push(...(await places.ask<string[]>(site, name, 'delete-damaged')))
  }
  return lines
}

/** `deleteDamagedHere` is one machine's part in that: its own repository, and the one off-site if it maintains that. */
export function deleteDamagedHere(
  { context, places, shelf, keeper, tester }: Engine,
  name: string,
): Promise<string[]> {
  const { remover } = keeper
  return keeper.turns.take(async () => {
    if (keeper.inUse.has(name))
      throw new UserError(`the backups of ${name} are being checked`, 'run the command again afterwards')
    const offsite = deletableOffsite(context.records)
    const counts: [string, number][] = []
    if (await isThere(shelf.pathOf(name))) {
      const own = places.own(name)
      counts.push([
        context.machine.name,
        (await remover.dropUnreadable(name, own)) + (await remover.forget(name, own, 'damaged')),
      ])
    }
    if (offsite !== undefined && (name === CLUSTER || keeper.apps().includes(name))) {
      const repository = await places.offsite(offsite, name)
      if ((await repository.wholePoints()) !== undefined)
        counts.push([OFFSITE, await remover.forget(name, repository, 'damaged')])
    }
    // The check that follows reports what is left.
    if (keeper.apps().includes(name) && counts.some(([, count]) => count > 0))
      await keeper.note(name, { damage: undefined })
    tester.suspect(name)
    const subject = name === CLUSTER ? "the cluster's keys" : name
    return counts.flatMap(([place, count]) => (count > 0 ? `${subject}: ${place}: ${count} deleted` : []))
  })
}

/** An append-only place would fail the command after the copies on the machines are gone. */
function deletableOffsite(records: RecordSource): ReturnType<typeof writableOffsite> {
  const offsite = writableOffsite(records)
  return offsite?.protection?.isAppendOnly ? undefined : offsite
}
