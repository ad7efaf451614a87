import { mkdir } from 'node:fs/promises'
import { hasPointOf } from '#lib/apps/backup/records.ts'
import { policyOf } from '#lib/apps/backup/settings.ts'
import { backupsOf } from '#lib/apps/backup/status.ts'
import { FAILOVER_FOLDER } from '#lib/apps/failover/files.ts'
import { decodeFailover, encodeFailover } from '#lib/apps/failover/lease.ts'
import { type AppState, namesOf, stateOf } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import { machineListing, readMemory } from '../../api/host/machine.ts'
import type { Shared } from '../ports.ts'
import { type Refusals, Standby } from '../standby.ts'
import type { FailoverContext } from './context.ts'
import type { FailoverKeys } from './keys.ts'

/** `openStandby` gives a `Standby` this machine. @throws UserError if it cannot tell whom it has refused */
export async function openStandby(
  app: string,
  shared: Shared,
  keys: FailoverKeys,
  context: FailoverContext,
): Promise<Standby> {
  const { root, store, fleetPrefix } = context
  const folder = root + FAILOVER_FOLDER
  const path = `${folder}/refused.${app}.json`
  const text = await readIfThere(path)
  const fits = ({ homes }: { homes: Refusals }): boolean => Object.values(homes).every(Number.isSafeInteger)
  const refusals = text === undefined ? {} : decodeFailover(`${text}`, fits)?.homes
  if (refusals === undefined)
    throw new UserError(
      `${path} is damaged, or of a newer release`,
      `delete it once no former home runs ${app}`,
    )
  return new Standby({
    ...shared,
    refusals,
    async saveRefusals(homes) {
      if ((await mkdir(folder, { recursive: true, mode: 0o700 })) !== undefined)
        await syncDirectory(`${folder}/..`)
      await replaceFile(path, encodeFailover({ homes }), { mode: 0o600 })
    },
    knownApp: () => store.apps()?.get(app),
    bootOf: async id => await keys.bootOf(await fleetPrefix(), id),
    facts: (state, isLate) => factsOf(context, keys, state, isLate),
    preflight: async (state, lease) =>
      await (await import('./preflight.ts')).tryFailover(context, state, lease),
    report: readiness => keys.report(app, readiness),
  })
}

async function factsOf(context: FailoverContext, keys: FailoverKeys, app: AppState, isLate: boolean) {
  const { records, fleet, minuteMs, isAbsent } = context
  const [view, homeId] = [await fleet.look(), app.head.home!.id]
  const units = (app.revisions.get(app.head.good)?.services ?? []).flatMap(service =>
    service.isAtHome ? namesOf(app.name, service) : [],
  )
  const isRestarting =
    isLate && (isAbsent(homeId) || (await machineListing(context)).lockHolders.includes(homeId))
  const [memory, now] = [await readMemory(context.root), Date.now()]
  const earlier = keys
    .apps()
    .filter(name => name < app.name)
    .sort()
    .flatMap(name => keys.knownLease(name).lease ?? [])
  return {
    isPointCurrent: hasPointOf(records.get(`home.${app.name}`), app.revisions.get(app.head.good)),
    earlierBytes: earlier.flatMap(({ home, on, memoryBytes = 0 }) =>
      home.id === homeId && on?.id === context.machine.id ? memoryBytes : [],
    ),
    waitMs: policyOf(records.get('settings'), app.name).failoverMs ?? 0,
    isRestarting,
    isStopped: units.some(unit => stateOf(view, unit) === 'stopped'),
    freeBytes: memory && memory.totalBytes - memory.usedBytes,
    backup: backupsOf(records, [app], minuteMs, now).apps.find(({ name }) => name === app.name),
    now,
  }
}
