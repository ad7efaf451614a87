// The choice of the off-site place, and the daily check of whether it is protected.

import type { Offsite } from '#lib/apps/backup/offsite.ts'
import { type Protection, protectionAfter } from '#lib/apps/backup/protection.ts'
import { writableOffsite } from '#lib/apps/backup/records.ts'
import { UserError } from '#lib/errors.ts'
import type { Repository } from '../restic/host/repository.ts'
import { hasStatus, STATUS } from '../restic/output.ts'
import type { Progress } from './context.ts'
import { DAY_MINUTES } from './keeper.ts'
import { CLUSTER } from './places.ts'
import type { Engine } from './site-routes.ts'
import { reasonOf } from './work.ts'

/** A verdict that is open may only be due to a place that was away. */
const UNKNOWN_MINUTES = 60

/** `tryOffsite` returns the repository of the cluster's keys if that has yet to be made. @throws UserError */
export async function tryOffsite(
  { context, places }: Pick<Engine, 'context' | 'places'>,
  offsite: Offsite,
  progress?: Progress,
): Promise<Repository | undefined> {
  await places.requireExtension()
  const { generation, isTrial, recovery, offsite: present } = await context.records.settings()
  const repository = await places.offsite(offsite, CLUSTER)
  const taken = new UserError(
    `${repository.access.place} has the backups of another cluster`,
    'choose an empty place, or take them over by fleetctl recover KIT',
  )
  progress?.(`trying ${repository.access.place}`)
  const points = await repository
    .wholePoints()
    .catch(error => Promise.reject(hasStatus(error, STATUS.password) ? taken : error))
  if ((points?.[0]?.generation ?? 0) > generation) throw taken
  // A trial has the password of the real cluster, whose place may be spelt in many ways.
  const isBorrowed = isTrial || (recovery?.isDetached && present?.url !== offsite.url)
  if (isBorrowed && points !== undefined) throw taken
  return points === undefined ? repository : undefined
}

/** `setOffsite` makes a place the cluster's, or ends the copies. @throws UserError */
export async function setOffsite(
  engine: Engine,
  offsite: Offsite | undefined,
): Promise<{ protection?: Protection }> {
  const { records } = engine.context
  const { isTrial, offsite: old } = await records.settings()
  if (isTrial && old?.url === offsite?.url)
    throw new UserError(
      'this cluster is a trial of the backups at that place',
      'take them over by fleetctl recover KIT',
    )
  if (offsite !== undefined) await (await tryOffsite(engine, offsite))?.init()
  if (offsite !== undefined && offsite.url === old?.url) await requireRepositories(engine, offsite)
  const protection = offsite && (await engine.places.probe(offsite))
  await records.change(({ offsite: _, isTrial: wasTrial, ...settings }) => ({
    ...settings,
    ...(wasTrial && settings.recovery && { recovery: { ...settings.recovery, isDetached: true } }),
    ...(offsite && protection && { offsite: { ...offsite, since: Date.now(), protection } }),
  }))
  return protection ? { protection } : {}
}

/**
 * Naming the place again lets a repository that is gone start anew. restic refuses that for one that has only lost its
 * file `config`, and the user must hear it now, and not from an overdue backup.
 */
async function requireRepositories({ context, places, keeper }: Engine, offsite: Offsite): Promise<void> {
  const sites = await places.sites()
  for (const app of context.records.apps()) {
    const repository = await places.offsite(offsite, app)
    if (keeper.recordOf(app).offsite === undefined || (await repository.wholePoints()) !== undefined) continue
    const holder = sites.find(({ repositories }) => repositories.includes(app))
    await keeper.initOffsite(app, repository, holder && places.on(holder, app)).catch(error => {
      throw new UserError(
        `the repository of ${app}, or its file config, is gone, and it cannot be made again: ${reasonOf(error, context)}`,
        'bring it back, or choose another folder',
      )
    })
  }
}

/** `watchProtection` repeats the probe, since a policy may change, and an earlier release has made none. */
export async function watchProtection({ context, places }: Engine): Promise<void> {
  const { records, minuteMs } = context
  const offsite = writableOffsite(records)
  if (offsite === undefined || !records.isFresh) return
  const { kind = 'unknown', at = 0 } = offsite.protection ?? {}
  if (Math.abs(Date.now() - at) < (kind === 'unknown' ? UNKNOWN_MINUTES : DAY_MINUTES) * minuteMs) return
  const protection = protectionAfter(offsite.protection, await places.probe(offsite))
  // The user may have chosen another place meanwhile.
  await records.change(settings =>
    settings.offsite?.since === offsite.since
      ? { ...settings, offsite: { ...settings.offsite, protection } }
      : settings,
  )
}
