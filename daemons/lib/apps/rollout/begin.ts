// The changes of a head that a user asks for. The leader makes all others.

import { UserError } from '../../errors.ts'
import { isFailingOver } from '../failover/lease.ts'
import type { Head, Home, Seed } from '../head.ts'
import { lastMounts } from '../mounted.ts'
import { instanceOf } from '../names.ts'
import { keyOf, type Revision } from '../revision.ts'
import { checkRollback } from './data.ts'
import { spareOf } from './healing.ts'
import { withTried } from './tried.ts'
import { type AppState, type FleetView, namesOf, stateOf, unitsByService } from './view.ts'

const NO_HEAD: Head = {
  phase: 'removed',
  target: 0,
  good: 0,
  before: 0,
  last: 0,
  touched: [],
  jobsDone: [],
  made: [],
  dataPaths: [],
}

/** `touchedBy` names the services that differ from the running revision or are not well, and the jobs before them. */
export function touchedBy(app: AppState | undefined, target: Revision, view: FleetView): string[] {
  const running = new Map(app?.revisions.get(app.head.good)?.services.map(service => [service.name, service]))
  const wanted = new Map(target.services.map(service => [service.name, service]))
  const units = unitsByService(view, target.app)
  const touched = new Set<string>()
  for (const service of target.services) {
    const old = running.get(service.name)
    const names = service.kind === 'job' ? [] : namesOf(target.app, service)
    const known = service.kind === 'job' ? [] : [...names, spareOf(target.app, service)]
    const isWell =
      names.every(name => stateOf(view, name) === 'passed' || app?.head.done?.includes(name)) &&
      (units.get(service.name) ?? []).every(({ name, exists }) => !exists || known.includes(name))
    if (old?.since !== service.since || old.count !== service.count || !isWell) touched.add(service.name)
  }
  // As in Compose, the steps of `pre_start` do not run for a service that only gets another count.
  const isOnlyScaled = (name: string): boolean => {
    const [old, now] = [running.get(name), wanted.get(name)!]
    return (
      old?.since === now.since &&
      old.count !== now.count &&
      namesOf(target.app, old).every(unit => stateOf(view, unit) === 'passed')
    )
  }
  for (const name of touched)
    for (const other of wanted.get(name)!.dependsOn) {
      const { kind, stepOf } = wanted.get(other) ?? {}
      if (kind === 'job' && !(stepOf === name && isOnlyScaled(name))) touched.add(other)
    }
  for (const name of running.keys()) if (!wanted.has(name)) touched.add(name)
  return [...touched].sort()
}

/** `busyReason` says why an app takes no deploy now. */
export function busyReason(app: AppState | undefined): string | undefined {
  if (app === undefined) return undefined
  const { name, head } = app
  if (head.phase === 'removing') return `${name} is being removed; wait until that is done`
  if (head.phase === 'returning')
    return `${name} is rolling back to revision ${head.target}; wait until that is done`
  if (!isAdvancing(head)) return undefined
  if (isFailingOver(head))
    return `${name} is failing over to ${head.newHome?.name}; wait for it, or cancel it with fleetctl rollback ${name}`
  if (isPastReturn(head)) return `${name} is being restored; wait until that is done`
  const way =
    head.good === 0 ? `end it by fleetctl undeploy ${name}` : `roll it back with fleetctl rollback ${name}`
  return `${name} is rolling out revision ${head.target}; wait for it, or ${way}`
}

/** `headForDeploy` begins the roll-out of a revision. @throws UserError */
export function headForDeploy(
  app: AppState | undefined,
  revision: Revision,
  view: FleetView,
  { home, seed }: { home?: Home | undefined; seed?: Seed | undefined } = {},
): Head {
  const reason = busyReason(app)
  if (reason !== undefined) throw new UserError(reason)
  const { failure, point, earlierPoint: earliest, ...head } = settled(app?.head ?? NO_HEAD)
  // An older appd leaves it in the head of an app that it undeploys.
  if (head.phase === 'removed') delete head.maintenance
  // A person's revision that runs is their last. It needs keeping only once an automatic one takes its place.
  const isByHand = head.good !== 0 && !app?.revisions.get(head.good)?.deployed?.isAutomatic
  if (isByHand || head.phase === 'removed') delete head.byHand
  if (isByHand && revision.deployed?.isAutomatic) head.byHand = head.good
  const earlierPoint = failure && (earliest ?? (failure.mayHaveChangedData ? point : undefined))
  const isSent = (path: string): boolean =>
    revision.services.some(({ files }) => files?.some(({ source }) => source === path))
  return {
    ...withTried(withMounts(head, app), app, revision),
    dataPaths: head.dataPaths.filter(path => !isSent(path)),
    phase: 'preparing',
    target: revision.number,
    last: Math.max(head.last, revision.number),
    touched: touchedBy(app, revision, view),
    jobsDone: [],
    ...(earlierPoint && { earlierPoint }),
    ...(home !== undefined && (home.id !== head.home?.id || seed?.isRestore) && { newHome: home }),
    ...(seed !== undefined && { seed }),
  }
}

/** `headForRollback` turns a roll-out back, or else begins that of an earlier revision. @throws UserError */
export function headForRollback(
  app: AppState,
  number: number | undefined,
  view: FleetView,
  abandon: readonly string[] = [],
): Head {
  const { name, head, revisions } = app
  if (isAdvancing(head) && !isPastReturn(head) && head.good !== 0 && (number ?? head.good) === head.good)
    return { ...settled(head), phase: 'returning', target: head.good }
  const reason = busyReason(app)
  if (reason !== undefined) throw new UserError(reason)
  const revision = revisions.get(number ?? (head.phase === 'failed' ? head.good : head.before))
  if (revision === undefined) {
    const kept = [...revisions.keys()].sort((a, b) => a - b).join(', ') || 'none'
    const lack = number === undefined ? 'no revision that ran before' : `no revision ${number}`
    throw new UserError(`${name} has ${lack}`, `its revisions are: ${kept}`)
  }
  // A rollback uploads nothing, so it must not make data.
  const lacking = revision.data.map(keyOf).find(key => !head.made.includes(key))
  if (lacking !== undefined)
    throw new UserError(
      `revision ${revision.number} would start with a new, empty ${lacking}`,
      'deploy its Compose file instead',
    )
  checkRollback(app, revision, abandon)
  const begun = headForDeploy(app, revision, view)
  if (revision.services.some(service => service.isAtHome && begun.touched.includes(service.name)))
    requireHome(app, view, 'roll back when it is up')
  return begun
}

/** `headForUndeploy` begins the removal, in any phase. @throws UserError */
export function headForUndeploy(app: AppState, deletesData: boolean, view: FleetView): Head {
  if (deletesData) requireHome(app, view, 'delete the data when it is up, or leave out --delete-data')
  const { failure: _, done: _done, maintenance: _ended, ...head } = settled(app.head)
  return { ...withMounts(head, app), phase: 'removing', ...(deletesData && { deletesData }) }
}

/** `headForAgain` forgets that a one-off service is done, so that the leader creates its units again. @throws UserError */
export function headForAgain(app: AppState, service: string): Head {
  const { done = [], ...head } = app.head
  if (head.phase !== 'running') throw new UserError(busyReason(app) ?? `${app.name} does not run; deploy it`)
  const left = done.filter(unit => instanceOf(unit)?.service !== service)
  return { ...head, ...(left.length > 0 && { done: left }) }
}

/** `settled` drops the fields that belong to one command. */
export function settled({ newHome: _home, seed: _seed, deletesData: _deletes, ...rest }: Head): Head {
  const { transfer: _transfer, needsPoint: _needs, answered: _answered, ...head } = rest
  return head
}

/** `isPastReturn` tells whether a restore may have begun to replace the data on the present home. */
export function isPastReturn({ transfer, home, newHome }: Head): boolean {
  return transfer?.step === 'swap' && home?.id === newHome?.id
}

/** `touchesData` tells whether a roll-out starts a job, or starts or stops a service with data. */
export function touchesData(app: AppState | undefined, target: Revision, head: Head): boolean {
  const running = app?.revisions.get(app.head.good || app.head.target)
  if (running === undefined || head.made.length === 0 || head.newHome !== undefined) return false
  return [...target.services, ...running.services].some(
    ({ name, kind, data }) => head.touched.includes(name) && (kind === 'job' || data.length > 0),
  )
}

function withMounts({ mounts: _, ...head }: Head, app: AppState | undefined): Head {
  const mounts = lastMounts(app)
  return { ...head, ...(mounts.length > 0 && { mounts }) }
}

function isAdvancing({ phase }: Head): boolean {
  return phase === 'preparing' || phase === 'rolling' || phase === 'watching'
}

function requireHome({ name, head: { home } }: AppState, view: FleetView, hint: string): void {
  if (home !== undefined && !view.machines.has(home.id))
    throw new UserError(`${home.name} is unreachable, and is the home of ${name}'s data`, hint)
}
