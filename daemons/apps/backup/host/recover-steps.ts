// The steps that `recover` takes both with and without `--before`.

import { type ClusterManifest, sentImages } from '#lib/apps/backup/manifest.ts'
import type { Policy } from '#lib/apps/backup/settings.ts'
import type { Head } from '#lib/apps/head.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import { FleetApi } from '../../fleet/host/api.ts'
import type { Context } from './context.ts'
import { getImage } from './images.ts'
import { machineNamed } from './planner.ts'
import { type Entry, isPinned } from './recover-plan.ts'
import type { RecoverCall, Source } from './recover-source.ts'

/** `checkHomes` refuses a `--home` that names no app with data, or no machine. @throws UserError */
export async function checkHomes(
  { context, request }: RecoverCall,
  { apps }: ClusterManifest,
): Promise<void> {
  const view = await context.fleet.look()
  for (const [app, word] of Object.entries(request.homes)) {
    if (!apps.some(({ name, hasData }) => name === app && hasData))
      throw new UserError(`--home: the backups have no app ${JSON.stringify(app)} with data`)
    machineNamed(view, word)
  }
}

/** `portablePolicies` leaves out the backup machines, which the new cluster lacks. */
export function portablePolicies({ policies }: ClusterManifest): ClusterManifest['policies'] {
  const portable = ({ on: _, ...policy }: Policy): Policy => policy
  const apps = Object.entries(policies.apps).map(([name, policy]) => [name, portable(policy)])
  return { all: portable(policies.all), apps: Object.fromEntries(apps) }
}

/** `submitUnits` gives fleet the units that it does not have. */
export async function submitUnits({ root }: Context, units: readonly UnitBody[]): Promise<void> {
  if (units.length === 0) return
  const fleet = new FleetApi(`${root}/run/fleet.sock`)
  try {
    const present = (await fleet.pages('/units')).flatMap(page => page.units ?? []).map(({ name }) => name)
    for (const unit of units.filter(({ name }) => !present.includes(name))) {
      const body = { options: unit.options, desiredState: isPinned(unit) ? 'inactive' : unit.desiredState }
      await fleet.ask('PUT', `/units/${encodeURIComponent(unit.name)}`, body)
    }
  } finally {
    fleet.close()
  }
}

/** `beginApp` writes the head that starts an app's roll-out. @throws UserError */
export async function beginApp(
  { context, progress }: RecoverCall,
  { name, head, revision, wanted, point: given, index, isRestart }: Entry,
  { repository, point }: Source,
): Promise<void> {
  const { store, records, images } = context
  // The home of an app with data loads its images from the app's own backup.
  for (const reference of head!.transfer || isRestart ? [] : sentImages(wanted)) {
    progress(`loading ${reference}`)
    await getImage(context, { reference, isSent: true }, repository, point.id)
    await images.secure(reference)
  }
  const app = await store.read(name)
  if (app?.index !== index) throw new UserError('it has been deployed meanwhile')
  await store.write(name, app, head!, revision)
  await records.change(({ recovery, ...settings }) => ({
    ...settings,
    recovery: {
      ...recovery!,
      left: recovery!.left.filter(other => other !== name),
      ...(given && {
        read: { ...recovery!.read, [name]: { point: given, generation: head!.generation! } },
      }),
    },
  }))
}

/** `hasFailed` tells whether an app's recovery has ended before it had data, so that the next call tries again. */
export function hasFailed({ phase, good, home }: Head): boolean {
  return phase === 'failed' && good === 0 && !home
}

/** `isRolling` tells whether the roll-out of an earlier call still goes on. */
export function isRolling({ head: { good, transfer, phase } }: AppState): boolean {
  return (good === 0 || transfer !== undefined) && phase !== 'failed' && !phase.startsWith('remov')
}
