// A former backup machine gives its backups to the present one: docs/protocols/apps-backup.md, "Removals".

import { isOfDrill } from '#lib/apps/backup/drill.ts'
import type { Stored } from '#lib/apps/backup/points.ts'
import { type Machine, writableOffsite } from '#lib/apps/backup/records.ts'
import { lacking } from '#lib/apps/backup/removal.ts'
import { missing } from '#lib/apps/backup/retention.ts'
import { UserError } from '#lib/errors.ts'
import { inspect } from '../restic/host/check.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import type { Places } from './places.ts'
import { type Remover, retentionOf } from './remover.ts'

/** `CollectAnswer` is the answer of the present backup machine. That of an older release is empty. */
export interface CollectAnswer {
  /** It has all the backups, and has read its repository back. */
  isVerified?: boolean
}

/** `DamageFound` says that a repository has damage of which no check knows yet. */
export class DamageFound extends UserError {}

/** `isFormer` tells whether this machine's repository of an app gets no more backups. In doubt it does. */
export function isFormer({ records, machine }: Context, app: string): boolean {
  const { on, isDirect } = records.get(`home.${app}`) ?? {}
  return records.isFresh && on !== undefined && (on.id !== machine.id || isDirect === true)
}

/** `offer` has the present backup machine copy this one's backups, and then deletes them here. @throws UserError */
export async function offer(context: Context, places: Places, remover: Remover, app: string): Promise<void> {
  const { records } = context
  const [own, { on, isDirect, home }] = [places.own(app), records.get(`home.${app}`)!]
  const isOnHome = !isDirect && on!.id === home.id
  // The home takes another backup machine as soon as there is one, which may be this again.
  if (isOnHome) return
  const before = (await own.snapshotIds()).sort()
  // Reading back may be a download of everything, and is of no use while this repository stays anyway.
  const isKept = before.length !== (await own.points()).length
  const { isVerified = false } = await places.ask<CollectAnswer>(on!, app, 'collect', {
    from: places.self(),
    isKept,
  })
  const verdict = await remover.handOver(app, async () => {
    const offsite = writableOffsite(records)
    const target = isDirect ? offsite && (await places.offsite(offsite, app)) : places.on(on!, app)
    const [present, offered, ids] = [await target?.points(), await own.points(), await own.snapshotIds()]
    const now = records.get(`home.${app}`)
    const isSame = now?.on?.id === on!.id && now.isDirect === isDirect && `${ids.sort()}` === `${before}`
    if (present === undefined || !isSame || !isFormer(context, app))
      throw new UserError(`the backups of ${app} have changed meanwhile`)
    const retention = retentionOf(context, app)
    return { kind: 'handed over', offered, snapshots: ids.length, present, isVerified, isOnHome, retention }
  })
  if (verdict.kind !== 'remove') throw new UserError(`its former repository stays, because ${verdict.why}`)
}

/**
 * `collect` copies the backups of a former backup machine into `own`, this one's repository. It throws on any doubt, since
 * a machine of an older release deletes its repository after each other answer.
 *
 * @param isKept that machine keeps its repository whatever the answer
 * @throws UserError, DamageFound
 */
export async function collect(
  context: Context,
  places: Places,
  app: string,
  from: Machine,
  own: Repository,
  isKept: boolean,
): Promise<CollectAnswer> {
  const { records } = context
  const [{ isDirect }, retention] = [records.get(`home.${app}`)!, retentionOf(context, app)]
  const source = places.on(from, app)
  const offered = (await source.wholePoints()) ?? []
  const mayGo = (point: Stored): boolean =>
    !point.isDamaged && !(isDirect && isOfDrill(records.get('settings'), app, point))
  // The way through appd refuses what the disk has no room for.
  const target = isDirect ? own : places.on(places.self(), app)
  const failure = await target.copyEach(
    source,
    missing(offered.filter(mayGo), await own.points(), retention.keep, retention),
  )
  if (failure !== undefined) throw failure
  if (isKept) return {}
  const names = lacking({ offered, present: await own.points(), retention })
  if (names.length > 0)
    throw new UserError(`the backups ${names.join(', ')} are damaged or of a drill, and stay on ${from.name}`)
  const doubt = `the backups of ${app} at ${own.access.place} are damaged, so those on ${from.name} stay`
  if (records.get(`keeper.${app}`)?.damage !== undefined) throw new UserError(doubt)
  if ((await inspect(own, 'all')).kind !== 'sound') throw new DamageFound(doubt)
  return { isVerified: true }
}
