// The backup of an app that no snapshot serves. docs/protocols/apps-backup.md, "One instant"

import { statfsSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import { runTool } from '#lib/host/run.ts'
import { Repository } from '../../restic/host/repository.ts'
import { StagingRepository } from '../../restic/host/stage.ts'
import { STATUS } from '../../restic/output.ts'
import type { Made, PointOrder } from '../orders.ts'
import { paceAfter } from '../pacing.ts'
import { whilePaused } from './pause.ts'
import { live, save, sizesOf, WALK_MS_MAX, type WorkerContext, whole } from './save.ts'

/** File times are coarser than the clock. */
const CLOCK_SLACK_MS = 1_000
const ROOM_POLL_MS = 250

/** A pass beside the app. Each file that it may have read wrong has changed since `sinceMs`. */
interface Pass {
  id: string
  sinceMs: number
  tookMs: number
}

/**
 * `byPause` reads all while the app runs, and what has changed since while it is paused. That goes to a stage, and is
 * uploaded after the thaw. The app is frozen only when a pass beside it has taken less than the pause.
 */
export async function byPause(order: PointOrder, around: WorkerContext, onFreeze: () => void): Promise<Made> {
  const first = await passBeside(order, around, order.parent)
  const folder = order.stage && (await roomiest([order.stage, `${around.folder}/.stage`]))
  await using stage = folder ? new StagingRepository(new Repository(order.access), folder) : undefined
  using room = watchRoom(dirname(folder || around.folder), order.app)
  await stage?.fill(first.id)
  const staged = { ...order, access: stage?.repository.access ?? order.access }
  const { id: parent, sinceMs } = await catchUp(staged, around, first, room.signal)
  await flush(order)
  onFreeze()
  const last = await whilePaused(order, around.dockerSocket, async late => {
    const at = Date.now()
    await flush(order)
    await markChanged(order, sinceMs)
    return await save(staged, around, live, { at, parent, signal: AbortSignal.any([late, room.signal]) })
  })
  const made = await whole(staged, { ...last, sizes: await sizesOf(order, live) })
  return { ...made, id: (await stage?.upload(made.id)) ?? made.id }
}

async function passBeside(
  order: PointOrder,
  around: WorkerContext,
  parent?: string,
  signal?: AbortSignal,
): Promise<Pass> {
  const [at, beganAt] = [Date.now(), performance.now()]
  // After the flush, the next store into a mapped page changes the time of its file.
  await flush(order)
  // Files go missing while the app runs.
  const { id } = await save(order, around, live, { at, parent, signal, accepted: [STATUS.incomplete] })
  return { id, sinceMs: at - CLOCK_SLACK_MS, tookMs: performance.now() - beganAt }
}

/** `catchUp` returns a pass that has fitted the pause. @throws UserError if none does */
async function catchUp(
  order: PointOrder,
  around: WorkerContext,
  first: Pass,
  signal: AbortSignal,
): Promise<Pass> {
  const { app, pauseMs } = order
  const passesMs = [first.tookMs]
  let pass = first
  while (paceAfter(passesMs, pauseMs) === 'again') {
    const beganAt = performance.now()
    await flush(order)
    const isMarked = await markChanged(order, pass.sinceMs).then(
      () => true,
      () => false,
    )
    const markedMs = performance.now() - beganAt
    // Otherwise the marks themselves would count as changes, and no pass would be shorter than the last.
    await sleep(CLOCK_SLACK_MS)
    const next = await passBeside(order, around, pass.id, signal)
    // A walk can fail where the app removes a folder. The files that it has missed are then still to be read.
    pass = { ...next, sinceMs: isMarked ? next.sinceMs : pass.sinceMs }
    passesMs.push(markedMs + next.tookMs)
  }
  if (paceAfter(passesMs, pauseMs) === 'freeze') return pass
  throw new UserError(
    `${app} was not paused, because its changed files take ${Math.ceil(passesMs.at(-1)! / 1000)} s to read, and the pause is ${pauseMs / 1000} s`,
    `put its data on an ext4 disk that has snapshots, or raise the pause by fleetctl backups ${app} --pause`,
  )
}

async function flush({ data }: PointOrder): Promise<void> {
  await runTool('sync', ['--file-system', '--', ...Object.values(data)])
}

/**
 * `markChanged` makes restic read all files that may differ: a second store into a mapped page changes no time of its file.
 * Setting the time of access changes the ctime, and nothing that the app may be setting at that moment.
 */
async function markChanged({ data }: PointOrder, sinceMs: number): Promise<void> {
  const changed = ['-ignore_readdir_race', '-type', 'f', '-newerct', `@${sinceMs / 1000}`]
  const touch = ['-exec', 'touch', '-a', '--no-create', '--', '{}', '+']
  await runTool('find', ['-H', ...Object.values(data), ...changed, ...touch], { timeoutMs: WALK_MS_MAX })
}

function freeBytes(path: string): number {
  const { bavail, bsize } = statfsSync(path)
  return bavail * bsize
}

/** `roomiest` chooses the stage's folder. A full STATE is one reason for having no snapshot, and memory then serves. */
async function roomiest(folders: readonly string[]): Promise<string> {
  for (const folder of folders) {
    // A killed process has left it.
    await rm(folder, { recursive: true, force: true })
    await mkdir(dirname(folder), { recursive: true })
  }
  return folders.toSorted((a, b) => freeBytes(dirname(b)) - freeBytes(dirname(a)))[0]!
}

/** `watchRoom` ends a pass that has taken half of the free room: the machine's own data matters more than a copy of it. */
function watchRoom(path: string, app: string): Disposable & { signal: AbortSignal } {
  const [bytesMin, full] = [freeBytes(path) / 2, new AbortController()]
  const timer = setInterval(() => {
    if (freeBytes(path) < bytesMin)
      full.abort(new UserError(`${path} has no room for the changed files of ${app}`, 'make room on STATE'))
  }, ROOM_POLL_MS)
  return { signal: full.signal, [Symbol.dispose]: () => clearInterval(timer) }
}
