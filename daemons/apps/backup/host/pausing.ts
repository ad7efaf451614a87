// Tells a deploy's plan whether backups will pause the app. Only the machine with the data knows its disks.

import { statfs } from 'node:fs/promises'
import { policyOf } from '#lib/apps/backup/settings.ts'
import { BACKUPS_PATH } from '#lib/apps/backup/shapes.ts'
import { type Datum, keyOf, type Revision } from '#lib/apps/revision.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { call } from '../../api/host/call.ts'
import type { Exchange } from '../../api/host/exchange.ts'
import { Refusal } from '../../api/refusal.ts'
import { folderOf } from '../../data/volumes.ts'
import { pauseNotesOf, type Snapshots } from '../pausing.ts'
import { chooseSize } from '../snapshot/extents.ts'
import { borrowedBytes, findVolume } from '../snapshot/host/volumes.ts'
import type { Context } from './context.ts'

/** The question may have to start the other machine's appd, and a person waits for the plan. */
const ANSWER_MS_MAX = 10_000
const VOLUMES_FOLDER = '/var/lib/docker/volumes'
const PATHS_MAX = 1000

/** `pauseNotes` asks the app's home, or before it has one each machine. */
export async function pauseNotes(
  { records, fleet, addressOf }: Context,
  app: AppState | undefined,
  revision: Revision,
): Promise<string[]> {
  const policy = policyOf(records.get('settings'), revision.app)
  if (policy.everyMs === 0) return []
  const paths = revision.data.flatMap(datum =>
    policy.skip.includes(keyOf(datum)) ? [] : (pathOf(datum) ?? []),
  )
  const home = app?.head.home?.id
  const machines = [...(fleet.view()?.machines.values() ?? [])].filter(({ id }) => (home ?? id) === id)
  const answers = await Promise.all(
    machines.map(async ({ name, ip }) => {
      const peer = { name, ...addressOf(ip), signal: AbortSignal.timeout(ANSWER_MS_MAX) }
      // A machine that is away, or runs an earlier release, says so with its first backup.
      const snapshots = await call<Snapshots>(peer, `${BACKUPS_PATH}/snapshots`, { paths }).catch(
        () => undefined,
      )
      return snapshots === undefined ? [] : [{ name, snapshots }]
    }),
  )
  return pauseNotesOf(revision.app, answers.flat(), policy)
}

/** `answerSnapshots` says whether snapshots would serve an app with these paths on this machine. */
export async function answerSnapshots({ root }: Context, exchange: Exchange): Promise<void> {
  const { paths } = ((await exchange.json()) ?? {}) as { paths?: unknown }
  if (!Array.isArray(paths) || paths.length > PATHS_MAX || !paths.every(path => /^\/[^\0]*$/.test(path)))
    throw new Refusal(400, `paths must be a list of up to ${PATHS_MAX} absolute paths`)
  await exchange.lines(() => snapshotsOf(paths.map(path => root + path)))
}

async function snapshotsOf(paths: readonly string[]): Promise<Snapshots> {
  const names = new Set<string>()
  for (const path of paths) {
    const found = await findVolume(path)
    if (found.kind === 'none') return found
    const { name, folder } = found.volume
    const { bavail, bsize } = await statfs(folder)
    const size = chooseSize(bavail * bsize + (await borrowedBytes(folder)), name)
    if (size.kind === 'declined') return { kind: 'none', why: size.why }
    names.add(name)
  }
  return { kind: 'volumes', names: [...names] }
}

/** `pathOf` does not ask Docker, which would start it on machines that never get the app. */
function pathOf(datum: Datum): string | undefined {
  if (datum.kind !== 'volume') return datum.path
  return folderOf({ Mountpoint: `${VOLUMES_FOLDER}/${datum.name}`, Options: datum.options ?? null })
}
