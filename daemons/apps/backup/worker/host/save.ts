// One run of restic over an app's data.

import { mkdir, stat, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { IMAGES_FOLDER, POINT_FILE } from '#lib/apps/backup/manifest.ts'
import { WHOLE } from '#lib/apps/backup/points.ts'
import { namesIn } from '#lib/host/files.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { Repository, type RunOptions } from '../../restic/host/repository.ts'
import type { Made, PointOrder } from '../orders.ts'

/** The longest that Node can wait. A walk takes as long as the data has files. */
export const WALK_MS_MAX = 2 ** 31 - 1

export interface WorkerContext {
  /** It is in memory. */
  folder: string
  dockerSocket: string
  progress(done: number): void
}

/** `live` is the source of a pass that reads no snapshot. */
export async function live(path: string): Promise<string> {
  return path
}

/** `sizesOf` counts blocks, so holes take no room. It leaves out a folder's own, so that an empty one has 0. */
export async function sizesOf(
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

/** `save` mounts the data at its places in a backup, and runs restic there. */
export async function save(
  { app, access, tags, manifest, data, images }: PointOrder,
  { folder, progress }: WorkerContext,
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
    // Left to itself, restic would take an unfinished backup as the parent.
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

/** `whole` makes a snapshot of restic count as a backup. */
export async function whole({ access, data }: PointOrder, made: Made): Promise<Made> {
  const sizes = Object.keys(data).map(place => made.sizes?.[place] ?? Number.NaN)
  const bytes = sizes.reduce((sum, one) => sum + one, 0)
  return {
    ...made,
    id: await new Repository(access).tag(made.id, WHOLE, bytes >= 0 ? [`disk=${bytes}`] : []),
  }
}
