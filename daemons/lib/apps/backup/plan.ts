// The plans of restore, move and recover: docs/backups.md.

import { isDeepStrictEqual } from 'node:util'
import { DEFAULT_ARCH } from '../../architecture.ts'
import { archOfMachine, hasMetadata } from '../../fleet/architecture.ts'
import { isWithin } from '../archive/manifest.ts'
import type { Head, Home, Transfer } from '../head.ts'
import { withGuardsOf } from '../ingress/rules.ts'
import { appPathsOf, lastMounts, mountsOf, withAppPaths } from '../mounted.ts'
import { guardNotes } from '../plan/guards.ts'
import { clashes } from '../plan/ingress.ts'
import { runningOf } from '../plan/plan.ts'
import { keyOf, type Revision } from '../revision.ts'
import { busyReason, headForDeploy } from '../rollout/begin.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import { overlaps } from '../translate/paths.ts'
import { isAppPath } from '../translate/system.ts'
import { tiesOf } from '../translate/ties.ts'
import type { AppManifest } from './manifest.ts'
import { nameOf, timeText } from './points.ts'
import type { HomeRecord } from './records.ts'
import type { Point, TransferPlan } from './shapes.ts'

/** restic reads about a gigabyte in this time. */
const MS_PER_GIGABYTE = 10_000

export interface Scene {
  /** Absent if etcd does not know it, or no longer. */
  app: AppState | undefined
  apps: readonly AppState[]
  view: FleetView
  /** The machine that is to get the data. */
  home: Home
  /** The highest generation of any backup that is known. */
  generation: number
  now: number
  /** The home's record of the app's last backup. */
  record?: Pick<HomeRecord, 'tookMs' | 'bytes'> | undefined
}

export interface Planned extends Pick<TransferPlan, 'lines' | 'notes' | 'refusals'> {
  /** Absent if there is a refusal. */
  head?: Head
  /** A revision that etcd lacks. */
  revision?: Revision
}

/** `planRestore` takes an app's data back to a backup, and its revision too unless `isDataOnly`. */
export function planRestore(scene: Scene, point: Point, manifest: AppManifest, isDataOnly: boolean): Planned {
  const { app, home, view, now } = scene
  const running = runningOf(app)
  const wanted = isDataOnly && running !== undefined ? running : withGuardsOf(running, manifest.revision)
  const isKept = isDeepStrictEqual(app?.revisions.get(wanted.number), wanted)
  const revision = isKept || app === undefined ? wanted : renumbered(wanted, app.head.last + 1)
  const [name, old, time] = [manifest.app, app?.head.home, timeText(point.at, now)]
  const subject = isDataOnly ? `The data of ${name}` : name
  const number = `revision ${revision.number}${revision === wanted ? '' : `, which was ${wanted.number}`}`
  const lines = [
    `${subject} will be restored to ${time} (backup ${point.number}, ${number}), on ${home.name}.`,
  ]
  if (old !== undefined)
    lines.push(
      view.machines.has(old.id)
        ? `${name} stops while its present data on ${old.name} is kept as a backup of its own, which takes ${estimateOf(scene, 1)}.`
        : `${old.name} is unreachable. What was written after ${time} stays on its disk.`,
    )
  const notes = revision.data
    .map(keyOf)
    .filter(key => !manifest.data.some(other => isWithin(key, other)))
    .map(key => {
      const stays = old?.id === home.id && app!.head.made.includes(key)
      return `${key} is not in the backup, and ${stays || isAppPath(key) ? `stays as it is` : 'starts empty'}`
    })
  notes.push(...neighbourNotes(scene, revision, manifest.data), ...guardNotes(running, revision))
  if (!isDataOnly && wanted !== manifest.revision)
    notes.push('the allow, users and trusted proxies of today stay')
  const refusals = [
    ...(isDataOnly && running === undefined ? [`--data-only: ${name} has no revision. Leave it out`] : []),
    ...refusalsOf(scene, revision, manifest.data),
    ...clashes(revision, scene.apps),
  ]
  if (refusals.length > 0) return { lines, notes, refusals }
  const touched = [
    ...new Set([...revision.services, ...(running?.services ?? [])].map(one => one.name)),
  ].sort()
  // Work that runs once has filled the data of the backup, if it was done by then.
  const { done = [] } = isDataOnly ? {} : manifest.head
  const transfer: Transfer = {
    kind: 'restore',
    step: 'unpack',
    point: nameOf(point),
    done: revision === wanted ? done : done.map(unit => unit.replace(/\.r\d+@/, `.r${revision.number}@`)),
  }
  const head = begun(scene, revision, touched, transfer)
  const dataPaths = [...new Set([...head.dataPaths, ...manifest.head.dataPaths])]
  return { lines, notes, refusals, head: { ...head, dataPaths }, ...(!isKept && { revision }) }
}

/** `planMove` gives a running app another home. */
export function planMove(scene: Scene & { app: AppState }): Planned {
  const { app, home, view } = scene
  const revision = app.revisions.get(app.head.good)
  const [name, head, old] = [app.name, withAppPaths(app.head, revision), app.head.home]
  const refused = (why: string): Planned => ({ lines: [], notes: [], refusals: [why] })
  if (old === undefined || head.made.length === 0)
    return refused(`${name} has no data. fleetctl drain MACHINE moves its services off a machine`)
  if (head.phase !== 'running' || revision === undefined)
    return refused(busyReason(app) ?? `${name} is ${head.phase}. Deploy it first`)
  if (old.id === home.id) return refused(`${home.name} is the home of ${name} already`)
  if (!view.machines.has(old.id))
    return refused(
      `${old.name} has the data, and is unreachable. Run fleetctl restore ${name} --home ${home.name}`,
    )
  const touched = revision.services.flatMap(one => (one.isAtHome && one.kind !== 'job' ? one.name : []))
  const lines = [
    `${name} moves from ${old.name} to ${home.name}, with all its data.`,
    ...(touched.length > 0
      ? [
          `The data is copied first. Then ${touched.join(', ')} will stop while the changed files follow, which takes ${estimateOf(scene, 2)}.`,
        ]
      : []),
  ]
  const unmanaged = lastMounts(app).filter(({ key }) => key.startsWith('/') && !head.made.includes(key))
  const notes = [
    ...new Set(unmanaged.map(({ key }) => `${key} belongs to ${old.name}, and stays there`)),
    ...neighbourNotes(scene, revision, head.made),
  ]
  const refusals = refusalsOf(scene, revision, head.made)
  if (refusals.length > 0) return { lines, notes, refusals }
  return { lines, notes, refusals, head: begun(scene, revision, touched, { kind: 'move', step: 'copy' }) }
}

/** `uncovered` names what services write that is in no backup, because it is not on the home. */
export function uncovered(revision: Revision): string[] {
  const keys = mountsOf(revision).flatMap(({ kind, key }) => (kind === 'unmanaged' ? key : []))
  return [...new Set(keys)].filter(key => !appPathsOf(revision).includes(key))
}

/** `neighbourNotes` names what a transfer does not bring: things of one machine, and paths that apps share. */
function neighbourNotes({ app, apps, home }: Scene, revision: Revision, keys: readonly string[]): string[] {
  const { services } = revision
  const old = app?.head.home
  const things = services.flatMap(service =>
    tiesOf(service, services)
      .filter(({ thing, isGiven }) => service.isAtHome && old?.id !== home.id && isGiven && !isAppPath(thing))
      .map(({ thing }) => `${service.name} needs ${thing}, and does not work unless ${home.name} has it`),
  )
  const shared = apps.flatMap(other => {
    const { made, home: theirs } = withAppPaths(other.head, runningOf(other))
    if (other.name === revision.app || theirs === undefined || ![home.id, old?.id].includes(theirs.id))
      return []
    const fate = theirs.id === home.id ? 'stays as it is there' : `${revision.app} gets a copy of its own`
    return keys
      .filter(key => isAppPath(key) && made.some(one => overlaps(one, key)))
      .map(key => `${key} is also data of ${other.name} on ${theirs.name}, and ${fate}`)
  })
  return [...things, ...shared]
}

/** `fitsHome` tells whether a machine has the architecture and the metadata that the services with data ask for. */
export function fitsHome(
  { homeMetadata = [], arch = DEFAULT_ARCH }: Revision,
  metadata: Readonly<Record<string, string>>,
): boolean {
  return archOfMachine({ metadata }) === arch && hasMetadata(metadata, homeMetadata)
}

/**
 * `estimateOf` goes by the last backup, which has read the changed files too. Without one it reckons with all files.
 *
 * @param passes a move reads them, and then unpacks them
 */
function estimateOf({ record }: Scene, passes: number): string {
  if (record?.bytes === undefined) return `about ${(passes * MS_PER_GIGABYTE) / 1000} s for each GB`
  const minutes = (passes * (record.tookMs || (record.bytes / 1e9) * MS_PER_GIGABYTE)) / 60_000
  if (minutes < 1) return 'less than a minute'
  return `${record.tookMs ? 'about' : 'up to'} ${Math.max(2, Math.ceil(minutes))} minutes`
}

/** The generation rises at the start and again at the end, so that no two tries have the same. */
function begun(
  { app, view, home, generation }: Scene,
  revision: Revision,
  touched: string[],
  transfer: Transfer,
) {
  const head = headForDeploy(app, revision, view)
  return {
    ...head,
    touched,
    newHome: home,
    transfer,
    generation: Math.max(head.generation ?? 0, generation) + 1,
  }
}

/** `renumbered` is for a revision whose number may stand for another by now, as may the versions of its services. */
export function renumbered(revision: Revision, number: number): Revision {
  return { ...revision, number, services: revision.services.map(service => ({ ...service, since: number })) }
}

function refusalsOf({ app, apps, view, home }: Scene, revision: Revision, keys: readonly string[]): string[] {
  const homes = [home.id, app?.head.home?.id]
  const shared = apps
    .filter(
      ({ name, head }) => name !== revision.app && head.home !== undefined && homes.includes(head.home.id),
    )
    .flatMap(({ name, head }) =>
      keys
        // Apps may share a path like /etc/letsencrypt. The new home decides whether they have done so.
        .filter(key => !isAppPath(key) && head.made.some(other => overlaps(other, key)))
        .map(
          key => `${key} is also data of ${name} on ${head.home!.name}. Copy it by fleetctl export APP FILE`,
        ),
    )
  const metadata = view.machines.get(home.id)?.metadata ?? {}
  const [has, needs] = [archOfMachine({ metadata }), revision.arch ?? DEFAULT_ARCH]
  const why =
    has === needs
      ? `lacks the metadata ${revision.homeMetadata?.join(', ')}`
      : `is ${has}, and ${revision.app} is ${needs}`
  const [fits, lack] = [fitsHome(revision, metadata), `${home.name} ${why}. Choose another machine`]
  return [busyReason(app) ?? [], fits ? [] : lack, shared].flat()
}
