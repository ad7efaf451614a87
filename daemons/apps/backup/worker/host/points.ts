// A point is of one instant: docs/protocols/apps-backup.md, "One instant".

import { mkdir, stat, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { IMAGES_FOLDER, POINT_FILE } from '#lib/apps/backup/manifest.ts'
import { WHOLE } from '#lib/apps/backup/points.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { Repository, type RunOptions } from '../../restic/host/repository.ts'
import { ResticError, STATUS } from '../../restic/output.ts'
import { prepareSnapshot, type StateSnapshot } from '../../snapshot/host/snapshot.ts'
import type { Failed, Made, PointOrder, Results } from '../orders.ts'
import { whilePaused } from './pause.ts'

/** File times are coarser than the clock. */
const CLOCK_SLACK_MS = 1_000
/** The longest that Node can wait. A walk takes as long as the data has files. */
const WALK_MS_MAX = 2 ** 31 - 1
const OVERFLOW = 'the snapshot of STATE ran out of room'

interface Surroundings {
  folder: string
  dockerSocket: string
  progress(done: number): void
  /** A test has no device mapper. */
  prepare?: typeof prepareSnapshot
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
  const prepared = await (around.prepare ?? prepareSnapshot)(`${around.folder}/.state`)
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
  const sourceOf = (path: string): Promise<string> => snapshot.pathOf(path)
  const saved = await save(order, around, sourceOf, { at, parent: order.parent })
  const sizes = await sizesOf(order, sourceOf)
  if (!(await snapshot.isValid())) throw new UserError(OVERFLOW)
  return await whole(order, { ...saved, sizes })
}

async function atRest(order: PointOrder, around: Surroundings): Promise<Made> {
  const saved = await save(order, around, live, { at: Date.now(), parent: order.parent })
  return await whole(order, { ...saved, sizes: await sizesOf(order, live) })
}

/** `byPause` reads all while the app runs, and what has changed since while it is paused. */
async function byPause(order: PointOrder, pauses: string, around: Surroundings): Promise<Made> {
  const paths = Object.values(order.data)
  const since = Math.floor((Date.now() - CLOCK_SLACK_MS) / 1000)
  const flush = () => runTool('sync', ['--file-system', '--', ...paths])
  await flush()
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
  return { ...(await whole(order, { ...second, sizes: await sizesOf(order, live) })), pauses }
}

async function live(path: string): Promise<string> {
  return path
}

/** `sizesOf` counts blocks, so holes take no room. It leaves out a folder's own, so that an empty one has 0. */
async function sizesOf(
  { data }: PointOrder,
  sourceOf: (path: string) => Promise<string>,
): Promise<Record<string, number>> {
  const sizes: Record<string, number> = {}
  for (const [place, path] of Object.entries(data)) {
    const source = await sourceOf(path)
    // du fails if a file goes while it looks, and prints the sum of the others.
    const { stdout } = await tryTool('du', ['-H', '--summarize', '--block-size=1', '--', source], {
      timeoutMs: WALK_MS_MAX,
    })
    const [bytes, own] = [Number.parseInt(`${stdout}`, 10), await stat(source)]
    if (bytes >= 0) sizes[place] = Math.max(0, bytes - (own.isDirectory() ? own.blocks * 512 : 0))
  }
  return sizes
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

async function whole({ access, data }: PointOrder, made: Made): Promise<Made> {
  const sizes = Object.keys(data).map(place => made.sizes?.[place] ?? Number.NaN)
  const bytes = sizes.reduce((sum, one) => sum + one, 0)
  return {
    ...made,
    id: await new Repository(access).tag(made.id, WHOLE, bytes >= 0 ? [`disk=${bytes}`] : []),
  }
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
