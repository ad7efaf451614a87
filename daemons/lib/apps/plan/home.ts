// The rules of --home, --restore and --empty (docs/apps-data.md).

import { hasMetadata } from '../../fleet/architecture.ts'
import { isWithin, matchArchive, parseManifest } from '../archive/manifest.ts'
import type { Home } from '../head.ts'
import { withAppPaths } from '../mounted.ts'
import { dataFolder } from '../names.ts'
import { type Datum, keyOf, type Revision } from '../revision.ts'
import { type AppState, type FleetView, stateOf, unitsByService } from '../rollout/view.ts'
import type { Change, DeployBody } from '../shapes.ts'
import { isAppPath } from '../translate/system.ts'
import { tiesOf } from '../translate/ties.ts'

/** `HomeWish` is the part of a deploy's request that concerns the home. */
export type HomeWish = Pick<DeployBody, 'home' | 'start' | 'archive'>

export interface HomePlan {
  /** The machine that `--home` names. */
  home?: Home
  /** All data is recreated, whatever the head says exists. */
  isFresh: boolean
  changes: Change[]
  notes: string[]
  refusals: string[]
}

/** `machinesNamed` returns the machines that have this host name, address or ID, else those whose ID begins so. */
export function machinesNamed({ machines }: FleetView, word: string): Home[] {
  const all = [...machines.values()]
  const exact = all.filter(({ id, name, ip }) => [id, name, ip].includes(word))
  const found = exact.length > 0 ? exact : all.filter(({ id }) => word !== '' && id.startsWith(word))
  return found.map(({ id, name }) => ({ id, name }))
}

/** `planHome` decides where a revision's data will be. */
export function planHome(
  app: AppState | undefined,
  revision: Revision,
  touched: readonly string[],
  view: FleetView,
  request: HomeWish,
): HomePlan {
  const plan: HomePlan = { isFresh: false, changes: [], notes: [], refusals: [] }
  const old = app?.head.home
  if (request.start === 'restore') {
    const { notes, refusals } = matchArchive(parseManifest(request.archive), revision)
    Object.assign(plan, { notes, refusals })
  }
  if (revision.homeMetadata === undefined) {
    if (request.home !== undefined) plan.notes.push('--home is ignored: no service has data')
    return plan
  }
  if (request.home !== undefined) chooseHome(plan, app, revision, view, request)
  else if (request.start !== undefined)
    plan.refusals.push(`--${request.start}: it needs a machine for the data. Add --home MACHINE`)
  else if (old === undefined && view.machines.size > 1) plan.refusals.push(...boundData(revision))
  if (request.home !== undefined && plan.home === undefined) return plan
  const home = plan.home ?? old
  const machine = home && view.machines.get(home.id)
  const waiting = revision.services.filter(({ name, isAtHome }) => isAtHome && touched.includes(name))
  if (home !== undefined && machine === undefined && waiting.length > 0)
    plan.refusals.push(
      `services.${waiting[0]!.name}: ${home.name} has its data, and is unreachable. Deploy when it is back, or choose another machine by --home with --restore or --empty`,
    )
  const candidates = machine === undefined ? [...view.machines.values()] : [machine]
  const wanted = revision.homeMetadata
  if (!candidates.some(({ metadata }) => hasMetadata(metadata, wanted)))
    plan.refusals.push(
      `the services with data need the metadata ${wanted.join(', ')}, which ${machine === undefined ? 'no machine has' : `${machine.name} lacks`}. Set it in fleet's metadata, or take the constraint out`,
    )
  return plan
}

function chooseHome(
  plan: HomePlan,
  app: AppState | undefined,
  revision: Revision,
  view: FleetView,
  { home: word = '', start }: HomeWish,
): void {
  const old = app?.head.home
  const found = machinesNamed(view, word)
  const isOld = old !== undefined && (word === old.name || word === old.id)
  const home = found.length === 1 ? found[0] : found.length === 0 && isOld ? old : undefined
  if (home === undefined) {
    const up = [...view.machines.values()].map(({ name }) => name).sort()
    const why = found.length > 1 ? 'it fits several machines' : 'no such machine is up'
    plan.refusals.push(`--home ${word}: ${why}. Name one of ${up.join(', ')}`)
    return
  }
  const refusal = app === undefined ? undefined : moveProblem(app, revision, home, start, view)
  if (refusal !== undefined) plan.refusals.push(refusal)
  plan.home = home
  plan.isFresh = home.id !== old?.id || start === 'restore'
  if (!plan.isFresh) return
  const parts = [start === 'restore' ? `${home.name}, with the data of the archive` : home.name]
  if (old !== undefined && old.id !== home.id) parts.push(`the data on ${old.name} is left alone`)
  plan.changes.push({ sign: old === undefined ? '+' : '~', name: 'home', detail: parts.join('; ') })
}

function moveProblem(
  { name, head, revisions }: AppState,
  revision: Revision,
  home: Home,
  start: HomeWish['start'],
  view: FleetView,
): string | undefined {
  const old = head.home
  if (old === undefined) return undefined
  if (old.id === home.id) {
    if (start === 'empty' && head.made.length > 0)
      return `--empty: ${old.name} is the home already. To lose the data, run fleetctl undeploy --delete-data ${name}`
    if (start !== 'restore') return undefined
    if (!view.machines.has(old.id))
      return `--home: ${old.name} is unreachable. Restore on a machine that is up`
    const units = unitsByService(view, name)
    const runs = (service: string): boolean =>
      (units.get(service) ?? []).some(unit => stateOf(view, unit.name) === 'passed')
    return revision.services.some(service => service.data.length > 0 && runs(service.name))
      ? `--restore: it never writes over data, and ${name} uses its own. To lose that, run fleetctl undeploy --delete-data ${name}`
      : undefined
  }
  // An earlier release did not record a path like /etc/ntfy in `made`.
  const hasFiles =
    withAppPaths(head, revisions.get(head.good)).made.length > 0 ||
    head.mounts?.some(({ key }) => isAppPath(key))
  const isRunning = view.machines.has(old.id) && head.phase !== 'removed'
  const lacksStart = start === undefined && hasFiles
  if (!isRunning && !lacksStart) return undefined
  const steps = [
    ...(isRunning ? [`run fleetctl undeploy ${name}, which keeps the data`] : []),
    ...(lacksStart ? ['add --restore FILE, or --empty to start without the data'] : []),
  ]
  return `--home: ${old.name} is the home of ${name}. To move it, ${steps.join(', and ')}`
}

/** `Contents` has, by machine, those of the paths asked for that have content there; undefined if it cannot tell. */
export type Contents = ReadonlyMap<string, readonly string[] | undefined>

/** `unevenPaths` keeps fleet from choosing a home on which a path like /etc/ntfy is empty, if another machine has it. */
export function unevenPaths({ data }: Revision, contents: Contents = new Map()): string[] {
  const all = [...contents.keys()].sort()
  const silent = all.filter(name => contents.get(name) === undefined)
  return data.map(keyOf).flatMap(path => {
    if (!isAppPath(path)) return []
    if (silent.length > 0)
      return `${path}: cannot tell whether it exists on ${silent.join(', ')}. Name the app's home by --home MACHINE`
    const having = all.filter(name => contents.get(name)!.includes(path))
    if (having.length === 0 || having.length === all.length) return []
    return `${path}: it has content only on ${having.join(', ')}. Add --home ${having[0]} to use that, or name another machine`
  })
}

/** These lie on one machine that only the user knows. */
function boundData({ app, data, services }: Revision): string[] {
  const isBound = (datum: Datum): boolean => {
    if (datum.kind === 'volume') return datum.isExternal || datum.options?.device !== undefined
    // For a path like /etc/ntfy the machines are asked: see `unevenPaths`.
    return !isWithin(datum.path, dataFolder(app)) && !isAppPath(datum.path)
  }
  const things = services
    .flatMap(service => (service.isAtHome ? tiesOf(service, services) : []))
    .flatMap(({ thing, isGiven }) => (isGiven ? thing : []))
  return [...new Set([...data.filter(isBound).map(keyOf), ...things])].map(
    thing => `${thing}: it belongs to one machine, and there are several. Name it by --home MACHINE`,
  )
}
