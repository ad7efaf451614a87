// A point is of one instant: docs/protocols/apps-backup.md, "One instant".

import { mkdir, stat, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { IMAGES_FOLDER, POINT_FILE } from '#lib/apps/backup/manifest.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { Repository, type RunOptions } from '../../restic/host/repository.ts'
import { ResticError, STATUS } from '../../restic/output.ts'
import { prepareSnapshot, type StateSnapshot } from '../../snapshot/host/snapshot.ts'
import type { Failed, Made, PointOrder, Results } from '../orders.ts'
import { whilePaused } from './pause.ts'

/** File times are coarser than the clock. */
const CLOCK_SLACK_MS = 1_000
const WALK_MS_MAX = 6 * 3_600_000
const OVERFLOW = 'the snapshot of STATE ran out of room'

interface Surroundings {
  folder: string
  dockerSocket: string
  progress(done: number): void
}

type Outcome = Results['points'][number]

/** `makePoints` serves all apps that it can by one snapshot, and the others by two passes with a pause. */
export async function makePoints(orders: readonly PointOrder[], around: Surroundings): Promise<Outcome[]> {
  const outcomes = new Map<PointOrder, Outcome>()
  const running = orders.filter(({ writers }) => writers.length > 0)
  const whys = running.length > 0 ? await bySnapshot(running, outcomes, around) : new Map()
  for (const order of orders) {
    if (outcomes.has(order)) continue
    const why: string | undefined = whys.get(order)
    outcomes.set(
      order,
      await outcomeOf(() => (why === undefined ? atRest(order, around) : byPause(order, why, around))),
    )
  }
  return orders.map(order => outcomes.get(order)!)
}

/** `bySnapshot` returns the orders that it has not served, each with the reason. */
async function bySnapshot(
  orders: readonly PointOrder[],
  outcomes: Map<PointOrder, Outcome>,
  around: Surroundings,
): Promise<Map<PointOrder, string>> {
  const prepared = await prepareSnapshot(`${around.folder}/.state`)
  if (prepared.kind === 'declined') return new Map(orders.map(order => [order, prepared.why]))
  await using snapshot = prepared.snapshot
  const whys = new Map<PointOrder, string>()
  for (const order of orders)
    for (const path of Object.values(order.data))
      if (!(await snapshot.holds(path))) whys.set(order, `${path} is not all on STATE`)
  const served = orders.filter(order => !whys.has(order))
  const failure = served.length === 0 ? undefined : await snapshot.take().catch(failed)
  const at = Date.now()
  for (const order of served) {
    const outcome = failure ?? (await outcomeOf(() => ofSnapshot(order, snapshot, at, around)))
    if (failure !== undefined) whys.set(order, failure.error)
    else if ('error' in outcome && !(await snapshot.isValid())) whys.set(order, OVERFLOW)
    else outcomes.set(order, outcome as Outcome)
  }
  return whys
}

async function ofSnapshot(
  order: PointOrder,
  snapshot: StateSnapshot,
  at: number,
  around: Surroundings,
): Promise<Made> {
  const saved = await save(order, around, path => snapshot.pathOf(path), { at, parent: order.parent })
  if (!(await snapshot.isValid())) throw new UserError(OVERFLOW)
  return await whole(order, saved)
}

async function atRest(order: PointOrder, around: Surroundings): Promise<Made> {
  return await whole(
    order,
    await save(order, around, async path => path, { at: Date.now(), parent: order.parent }),
  )
}

/** `byPause` reads all while the app runs, and what has changed since while it is paused. */
async function byPause(order: PointOrder, pauses: string, around: Surroundings): Promise<Made> {
  const paths = Object.values(order.data)
  const since = Math.floor((Date.now() - CLOCK_SLACK_MS) / 1000)
  const flush = () => runTool('sync', ['--file-system', '--', ...paths])
  await flush()
  const live = async (path: string): Promise<string> => path
  const first = await save(order, around, live, {
    at: Date.now(),
    parent: order.parent,
    accepted: [STATUS.incomplete],
  })
  await flush()
  const second = await whilePaused(order, around.dockerSocket, async signal => {
    const at = Date.now()
    await flush()
    // A second store into a mapped page changes no time of its file, so restic must be made to read all that may differ.
    const touch = ['-type', 'f', '-newerct', `@${since}`, '-exec', 'chmod', 'u+', '{}', '+']
    await runTool('find', ['-H', ...paths, ...touch], { timeoutMs: WALK_MS_MAX })
    return await save(order, around, live, { at, parent: first.id, signal })
  })
  return { ...(await whole(order, second)), pauses }
}

/** `save` mounts the data at its places in a point, and runs restic there. */
async function save(
  { app, access, tags, manifest, data, images }: PointOrder,
  { folder, progress }: Surroundings,
  sourceOf: (path: string) => Promise<string>,
  { at, parent, ...options }: { at: number; parent: string | undefined } & RunOptions,
): Promise<Made> {
  const cwd = `${folder}/${app}`
  await mkdir(cwd, { recursive: true })
  await runTool('mount', ['-t', 'tmpfs', '-o', 'mode=700', 'point', cwd])
  try {
    await writeFile(`${cwd}/${POINT_FILE}`, manifest, { mode: 0o600 })
    for (const [place, path] of Object.entries(data)) await bind(await sourceOf(path), `${cwd}/${place}`)
    if (images !== undefined) await bind(images, `${cwd}/${IMAGES_FOLDER}`)
    const time = new Date(at).toISOString().slice(0, 19).replace('T', ' ')
    // Left to itself, restic would take an unfinished point as the parent.
    const base = parent === undefined ? ['--force'] : ['--parent', parent]
    const args = ['backup', '--host', app, '--tag', tags, '--time', time, ...base, ...(await namesIn(cwd))]
    const summary = (await new Repository(access).locking(args, { ...options, cwd, progress })).at(-1)
    return { id: String(summary?.snapshot_id), at, bytes: Number(summary?.total_bytes_processed) }
  } finally {
    await runTool('umount', ['--lazy', cwd])
  }
}

async function bind(source: string, target: string): Promise<void> {
  const isFolder = (await stat(source)).isDirectory()
  await mkdir(isFolder ? target : dirname(target), { recursive: true })
  if (!isFolder) await writeFile(target, '')
  await runTool('mount', ['--rbind', '-o', 'ro', source, target])
}

async function whole({ access }: PointOrder, made: Made): Promise<Made> {
  return { ...made, id: await new Repository(access).tag(made.id) }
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
