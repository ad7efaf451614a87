import { describeFailure, errorCode } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import type { Clock } from '#lib/time/clock.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import { APP_LABEL } from '../../data/volumes.ts'
import type { Docker } from '../../docker/host/docker.ts'
import { SiteAway } from '../../world.ts'
import { type Listing, outdatedIn } from '../addresses.ts'
import type { Mesh } from './mesh.ts'

const RETRY_MS = 1_000
/** An nginx that is still starting, or a Docker that fails, gets this many tries. */
const TRIES_MAX = 120

export interface NginxOptions {
  mesh: Pick<Mesh, 'instances'>
  docker: Docker
  machineId: string
  log(line: string): void
  /** The folder that has `proc`. */
  root?: string
  clock?: Clock
}

/**
 * `followForNginx` reloads each nginx on this machine when the healthy addresses of its app change, because nginx
 * looks a name up only once. The first listing counts as a change, since one may have come while appd was away.
 */
export async function followForNginx(options: NginxOptions, signal: AbortSignal): Promise<void> {
  const { mesh, machineId, log, clock = systemClock } = options
  /** By container, the tries so far. */
  const owed = new Map<string, number>()
  let before: Listing = { rev: '', instances: [] }
  let trouble = ''
  const complain = (error: unknown): undefined => {
    const line = error instanceof SiteAway ? error.message : (describeFailure(error) ?? String(error))
    if (line !== trouble && !signal.aborted) log(`cannot reload nginx: ${line}`)
    trouble = line
  }
  while (!signal.aborted) {
    const now = await mesh.instances(owed.size > 0 ? '' : before.rev, signal).catch(complain)
    if (now !== undefined) {
      for (const id of outdatedIn(before, now, machineId)) owed.set(id, 0)
      before = now
    }
    for (const [id, tries] of owed) {
      if (await reload(options, id).catch(complain)) owed.delete(id)
      else if (tries < TRIES_MAX) owed.set(id, tries + 1)
      else {
        owed.delete(id)
        log(`container ${id.slice(0, 12)} was not reloaded, and may use old addresses; restart its unit`)
      }
    }
    if (now === undefined || owed.size > 0) await clock.sleep(RETRY_MS, signal)
    else trouble = ''
  }
}

/** `reload` returns false if it is too early. */
async function reload({ docker, root = '' }: NginxOptions, id: string): Promise<boolean> {
  const details = (await docker.isRunning()) ? await docker.inspectContainer(id) : undefined
  if (details?.Config.Labels?.[APP_LABEL] === undefined) return true
  const read = (file: string): Promise<string | undefined> =>
    readIfThere(`${root}/proc/${details.State.Pid}/${file}`).then(
      bytes => bytes?.toString(),
      error => (errorCode(error) === 'ESRCH' ? undefined : Promise.reject(error)),
    )
  // nginx looks its names up before it handles signals, and takes this title after both. An earlier signal is lost.
  if (!(await read('cmdline'))?.startsWith('nginx: ')) return (await read('comm')) !== 'nginx\n'
  // Docker then counts the container as stopped by hand. That only concerns its own restart policy, and ours have none.
  await docker.signalContainer(id, 'SIGHUP')
  return true
}
