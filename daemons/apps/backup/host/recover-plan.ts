// The plan of `recover` for each app.

import { isDeepStrictEqual } from 'node:util'
import type { AppManifest, ClusterManifest } from '#lib/apps/backup/manifest.ts'
import { type Planned, planRestore, renumbered } from '#lib/apps/backup/plan.ts'
import { nameOf, roomFor, type Stored } from '#lib/apps/backup/points.ts'
import type { RecoveryBody } from '#lib/apps/backup/shapes.ts'
import { allRoutes } from '#lib/apps/ingress/rules.ts'
import { neededPaths } from '#lib/apps/mounted.ts'
import { isAppName } from '#lib/apps/names.ts'
import type { Revision } from '#lib/apps/revision.ts'
import { headForDeploy } from '#lib/apps/rollout/begin.ts'
import { withTriedOf } from '#lib/apps/rollout/tried.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import { dataOf } from '../../data/host/replace.ts'
import type { Repository } from '../restic/host/repository.ts'
import { OFFSITE, olderThan, unreadableAt } from './catalogue.ts'
import type { Context } from './context.ts'
import type { Site } from './places.ts'
import { machineNamed, roomiest, targetRefusals } from './planner.ts'
import { beforeText, pointsBefore, type RecoverCall, type Source } from './recover-source.ts'
import { reasonOf } from './work.ts'

const FORGED = 'its backup names it wrongly, and was not made by a cluster'

export interface Entry extends Pick<Planned, 'head'> {
  name: string
  line: string
  /** Absent if etcd has it from an earlier try. */
  revision?: Revision | undefined
  /** The whole revision, in either case. */
  wanted: Revision
  /** The name of the backup that its data comes from. */
  point?: string
  /** That backup, and the keys of its data. */
  stored?: Stored
  data?: string[]
  /** Its data and sent images have come in an earlier try. */
  isRestart?: true
  /** That of the head on which the plan rests. */
  index: number | undefined
}

/**
 * `planApps` plans the `wanted` apps, and restarts those of an earlier call that have failed after their data came.
 * It adds the notes, and the failures of the apps that it leaves out, to `body`.
 */
export async function planApps(
  call: RecoverCall,
  source: Source,
  wanted: ClusterManifest['apps'],
  apps: readonly AppState[],
  sites: Site[],
  body: RecoveryBody,
): Promise<Entry[]> {
  const { context } = call
  const view = await context.fleet.look()
  const entries: Entry[] = []
  for (const former of wanted) {
    const { name, home, revision, isUndeployed } = former
    const app = apps.find(one => one.name === name)
    try {
      // An intruder with the password can write a manifest, and a name becomes part of keys and paths.
      if (!isAppName(name) || (revision ?? { app: name }).app !== name) throw new UserError(FORGED)
      const fate =
        source.before === undefined ? `fleetctl restore ${name} brings it back` : 'they stay at --from'
      if (isUndeployed) body.notes.push(`${name} was undeployed. If it has backups, ${fate}`)
      else if (revision === undefined)
        entries.push(await planData(call, source, name, home, { app, apps, sites }, body))
      else {
        const [lost] = neededPaths(revision, [])
        if (lost !== undefined)
          throw new UserError(
            `${lost} is in no backup`,
            'copy it to a machine, and deploy the app with --home',
          )
        const isKept = isDeepStrictEqual(app?.revisions.get(revision.number), revision)
        const wanted = isKept || app === undefined ? revision : renumbered(revision, app.head.last + 1)
        entries.push({
          name,
          line: `${name} has no data, and starts at revision ${wanted.number}.`,
          wanted,
          head: withTriedOf(former, headForDeploy(app, wanted, view)),
          revision: isKept ? undefined : wanted,
          index: app?.index,
        })
      }
    } catch (error) {
      body.failures.push(`${name}: ${reasonOf(error, context)}`)
    }
  }
  const others = apps.filter(app => !wanted.some(({ name }) => name === app.name))
  return [...entries, ...others.flatMap(app => restartOf(app, view) ?? [])]
}

/** `restartOf` keeps the data, since the services that did start may have written to it. */
function restartOf(app: AppState, view: FleetView): Entry | undefined {
  const { name, head, index } = app
  const wanted = app.revisions.get(head.target)
  if (head.phase !== 'failed' || head.good !== 0 || !head.transferredIn || wanted === undefined)
    return undefined
  const line = `${name} has its data, and starts revision ${wanted.number} again.`
  return { name, line, wanted, index, head: headForDeploy(app, wanted, view), isRestart: true }
}

async function planData(
  { context, places, request }: RecoverCall,
  { kit, before }: Source,
  name: string,
  former: string | undefined,
  { app, apps, sites }: { app: AppState | undefined; apps: readonly AppState[]; sites: Site[] },
  body: RecoveryBody,
): Promise<Entry> {
  const { homes } = request
  const [view, repository] = [
    await context.fleet.look(),
    await places.offsite(kit.offsite, name, kit.password),
  ]
  const { point, manifest } = await newestOf(context, repository, name, body.notes, before)
  const { revision } = manifest
  if (manifest.app !== name || revision.app !== name) throw new UserError(FORGED)
  const namesake = sites.filter(
    site => site.name === (app?.head.home?.name ?? former ?? manifest.head.home?.name),
  )
  const site = Object.hasOwn(homes, name)
    ? machineNamed(view, homes[name]!)
    : (roomiest(namesake, view, revision) ?? roomiest(sites, view, revision) ?? places.self())
  const home = { id: site.id, name: site.name }
  const planned = planRestore(
    { app, apps, view, home, generation: point.generation, now: Date.now() },
    point,
    manifest,
    false,
  )
  const incoming = {
    app: name,
    data: dataOf(manifest.data, revision),
    disks: manifest.disks,
    bytes: roomFor(point),
    needs: neededPaths(revision, manifest.data),
    shared: manifest.shared,
    isAtHome: app?.head.home?.id === home.id,
  }
  const refusals = [...planned.refusals, ...(await targetRefusals(places, sites, home, incoming))]
  if (refusals.length > 0) throw new UserError(refusals.join('; '))
  // The next app finds less room there.
  for (const { id, usage } of sites) if (id === home.id) usage.usedBytes += roomFor(point)
  body.notes.push(...planned.notes.map(note => `${name}: ${note}`))
  return {
    name,
    line: planned.lines.join(' '),
    head: withTriedOf(manifest.head, planned.head!),
    revision: planned.revision,
    wanted: revision,
    point: nameOf(point),
    stored: point,
    data: manifest.data,
    index: app?.index,
  }
}

/** `newestOf` reads an app's newest backup, and adds a note for each doubt about it. @throws UserError */
async function newestOf(
  context: Context,
  repository: Repository,
  name: string,
  notes: string[],
  before: number | undefined,
): Promise<{ point: Stored; manifest: AppManifest }> {
  let isIncomplete = false
  const points = await repository.wholePoints(() => {
    isIncomplete = true
  })
  if (points === undefined)
    throw new UserError(
      'its repository is not off-site, or has lost its file config',
      'bring that back if there was one, or else deploy its Compose file',
    )
  if (isIncomplete) notes.push(`${name}: ${unreadableAt(OFFSITE)}`)
  const [point] = pointsBefore(points, before, name, notes)
  if (point === undefined)
    throw new UserError(`it has no backup off-site${beforeText(before)}`, 'deploy its Compose file')
  // With `--before` no other backup reaches the new place, so `restore` would find none.
  const older =
    before === undefined ? olderThan({ points }, name, point) : ['an earlier --before takes an older backup']
  const manifest = await repository.manifest<AppManifest>(point.id).catch(error => {
    throw new UserError(
      `its backup ${point.number} cannot be read: ${reasonOf(error, context)}`,
      older[0] && `afterwards, ${older[0]}`,
    )
  })
  if (point.isDamaged)
    notes.push([`${name}: backup ${point.number} is damaged, so it may fail`, ...older].join('; '))
  return { point, manifest }
}

/** `isPinned` tells whether a unit names a machine, which the new cluster lacks. */
export function isPinned({ options = [] }: UnitBody): boolean {
  return options.some(
    ({ section, name }) => section === 'X-Fleet' && /^(X-Condition)?Machine(Boot)?ID$/.test(name),
  )
}

/** `goneNotes` names the apps of a trial that the real cluster does not have. */
export function goneNotes(manifest: ClusterManifest, apps: readonly AppState[]): string[] {
  return apps
    .filter(
      ({ name, head }) =>
        !head.phase.startsWith('remov') && !manifest.apps.some(one => one.name === name && !one.isUndeployed),
    )
    .map(({ name }) => `${name} runs in this trial only, and stays; fleetctl undeploy ${name} removes it`)
}

/**
 * `todoOf` returns what is left for the user.
 *
 * @param running the apps of a trial, whose DNS records are still those of the real cluster
 */
export function todoOf(
  entries: readonly Entry[],
  { units, keys }: ClusterManifest,
  running: readonly AppState[],
): string[] {
  const revisions = [
    ...entries.map(({ wanted }) => wanted),
    ...running.flatMap(app => app.revisions.get(app.head.target) ?? []),
  ]
  const hosts = [...new Set(revisions.flatMap(allRoutes).map(({ host }) => host))]
  const pinned = units.filter(isPinned).map(({ name }) => name)
  const hasPulls = entries.some(({ wanted }) => wanted.services.some(({ image }) => !image.isSent))
  const hasDns = Object.keys(keys).some(key => key.startsWith('/_orlop/dns/'))
  const hasLogins = Object.keys(keys).some(key => key.startsWith('/_orlop/logins/'))
  return [
    hosts.length > 0 &&
      `point the DNS records of ${hosts.join(', ')} at the new machines${hasDns ? '. Unless this is a trial, run fleetctl dns --take NAME' : ''}`,
    pinned.length > 0 &&
      `${pinned.join(', ')}: submitted but not started, because of a MachineID that no machine has now`,
    hasPulls &&
      `if an image cannot be pulled${hasLogins ? '' : ', run fleetctl login for its registry; if that has lost it'}, deploy its app again`,
    "etcd's users and roles are not restored",
  ].filter(line => line !== false)
}
