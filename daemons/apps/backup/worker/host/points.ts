// A backup is of one instant: docs/protocols/apps-backup.md, "One instant".

import { describeFailure, UserError } from '#lib/errors.ts'
import { runTool } from '#lib/host/run.ts'
import { ResticError } from '../../restic/output.ts'
import { prepareSnapshot, type StateSnapshot, takeTogether } from '../../snapshot/host/snapshot.ts'
import { findVolume } from '../../snapshot/host/volumes.ts'
import { STATE, type Volume } from '../../snapshot/volumes.ts'
import type { Failed, Made, PointOrder, Results } from '../orders.ts'
import { byPause } from './passes.ts'
import { whilePaused } from './pause.ts'
import { live, save, sizesOf, type WorkerContext, whole } from './save.ts'

interface SnapshotContext extends WorkerContext {
  /** A test has no device mapper. With `prepare` alone, all its data lies on STATE. */
  prepare?: typeof prepareSnapshot
  find?: typeof findVolume
}

type Outcome = Results['points'][number]
/** A snapshot has served an order, or says why it cannot. */
type SnapshotResult = { kind: 'served'; outcome: Outcome } | { kind: 'unserved'; why: string }

/** The orders that one instant serves, and the volumes with their data. */
interface Group {
  orders: PointOrder[]
  volumes: Volume[]
}

/** `makePoints` serves all apps that it can by snapshots, and the others by two passes with a pause. */
export async function makePoints(orders: readonly PointOrder[], around: SnapshotContext): Promise<Outcome[]> {
  const services = new Map<PointOrder, SnapshotResult>()
  const running = orders.filter(({ writers }) => writers.length > 0)
  for (const group of await groupsOf(running, services, around)) await bySnapshots(group, services, around)
  const outcomes: Outcome[] = []
  for (const order of orders) {
    const service = services.get(order)
    if (service === undefined) outcomes.push(await outcomeOf(() => atRest(order, around)))
    else if (service.kind === 'served') outcomes.push(service.outcome)
    else {
      let wasFrozen = false
      const outcome = await outcomeOf(() => byPause(order, around, () => (wasFrozen = true)))
      outcomes.push({ ...outcome, pauses: service.why, ...('error' in outcome && { wasFrozen }) })
    }
  }
  return outcomes
}

/** `groupsOf` lets the apps of one volume share its snapshot. One with several has its own, since it is frozen for them. */
async function groupsOf(
  orders: readonly PointOrder[],
  services: Map<PointOrder, SnapshotResult>,
  { prepare, find = prepare ? async () => ({ kind: 'volume', volume: STATE }) : findVolume }: SnapshotContext,
): Promise<Group[]> {
  const groups: Group[] = []
  for (const order of orders) {
    const volumes: Volume[] = []
    for (const path of Object.values(order.data)) {
      const found = await find(path).catch(error => ({ kind: 'none' as const, why: failed(error).error }))
      if (found.kind === 'none') services.set(order, { kind: 'unserved', why: found.why })
      else if (!volumes.some(({ origin }) => origin === found.volume.origin)) volumes.push(found.volume)
    }
    if (services.has(order)) continue
    const isShared = (group: Group): boolean =>
      volumes.length === 1 && group.volumes.length === 1 && group.volumes[0]!.origin === volumes[0]!.origin
    const group = groups.find(isShared)
    if (group === undefined) groups.push({ orders: [order], volumes })
    else group.orders.push(order)
  }
  return groups
}

async function bySnapshots(
  { orders, volumes }: Group,
  services: Map<PointOrder, SnapshotResult>,
  around: SnapshotContext,
): Promise<void> {
  const decline = (some: readonly PointOrder[], why: string): void => {
    for (const order of some) services.set(order, { kind: 'unserved', why })
  }
  await using stack = new AsyncDisposableStack()
  const snapshots = new Map<Volume, StateSnapshot>()
  for (const volume of volumes) {
    const prepared = await (around.prepare ?? prepareSnapshot)(`${around.folder}/.${volume.origin}`, volume)
    if (prepared.kind === 'declined') return decline(orders, prepared.why)
    snapshots.set(volume, stack.use(prepared.snapshot))
  }
  const holders = new Map<string, StateSnapshot>()
  for (const order of orders)
    for (const path of Object.values(order.data)) {
      for (const snapshot of snapshots.values()) if (await snapshot.holds(path)) holders.set(path, snapshot)
      if (!holders.has(path))
        decline([order], `${path} is not all on ${volumes.map(({ name }) => name).join(' or ')}`)
    }
  const served = orders.filter(order => !services.has(order))
  if (served.length === 0) return
  const at = await takeInstant(served[0]!, snapshots, around).catch(failed)
  if (typeof at !== 'number') return decline(served, at.error)
  const overflow = async (): Promise<string | undefined> => {
    for (const [{ name }, snapshot] of snapshots)
      if (!(await snapshot.isValid())) return `the snapshot of ${name} ran out of room`
    return undefined
  }
  const sourceOf = (path: string): Promise<string> => holders.get(path)!.pathOf(path)
  for (const order of served) {
    const outcome = await outcomeOf(async () => {
      const saved = await save(order, around, sourceOf, { at, parent: order.parent })
      const [sizes, why] = [await sizesOf(order, sourceOf), await overflow()]
      if (why !== undefined) throw new UserError(why)
      return await whole(order, { ...saved, sizes })
    })
    const why = 'error' in outcome ? await overflow() : undefined
    services.set(order, why === undefined ? { kind: 'served', outcome } : { kind: 'unserved', why })
  }
}

/** `takeInstant` returns its time. The kernel switches one device at a time, so for several the app must hold still. */
async function takeInstant(
  order: PointOrder,
  snapshots: ReadonlyMap<Volume, StateSnapshot>,
  { dockerSocket }: SnapshotContext,
): Promise<number> {
  const take = () => takeTogether([...snapshots.values()])
  if (snapshots.size < 2) await take()
  else {
    // The app then waits only for the flush of what it writes after this.
    await runTool('sync', ['--file-system', '--', ...Object.values(order.data)])
    await whilePaused(order, dockerSocket, take)
  }
  return Date.now()
}

async function atRest(order: PointOrder, around: SnapshotContext): Promise<Made> {
  const saved = await save(order, around, live, { at: Date.now(), parent: order.parent })
  return await whole(order, { ...saved, sizes: await sizesOf(order, live) })
}

async function outcomeOf(work: () => Promise<Made>): Promise<Outcome> {
  const beganAt = performance.now()
  return { ...(await work().catch(failed)), tookMs: Math.round(performance.now() - beganAt) }
}

function failed(error: unknown): Failed {
  const line = describeFailure(error)
  if (line === undefined) throw error
  return { error: line, ...(error instanceof ResticError && { status: error.status }) }
}
