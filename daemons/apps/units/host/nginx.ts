import { describeFailure, errorCode } from '#lib/errors.ts'
import type { Clock } from '#lib/time/clock.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import { APP_LABEL } from '../../data/volumes.ts'
import type { Docker } from '../../docker/host/docker.ts'
import { SiteAway } from '../../world.ts'
import { type Listing, outdatedIn } from '../addresses.ts'
import { Inside } from './kernel.ts'
import type { Mesh } from './mesh.ts'

const RETRY_MS = 1_000
/** An nginx that is still starting, or a Docker that fails, gets this many tries. */
const TRIES_MAX = 120

export interface NginxOptions {
  mesh: Pick<Mesh, 'instances'>
  docker: Docker
  machineId: string
  log(line: string): void
  /** Gets each listing too, so that appd needs only one watch of the mesh. */
  onListing?(listing: Listing): void
  /** The folder that has `proc`. */
  root?: string
  clock?: Clock
  /** Sends SIGHUP to a process of this machine. */
  hangUp?(pid: number): void
}

/**
 * `followForNginx` reloads each nginx on this machine when the addresses of its app or networks change, because nginx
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
      options.onListing?.(now)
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
async function reload(
  { docker, root = '', hangUp = hangUpProcess }: NginxOptions,
  id: string,
): Promise<boolean> {
  const details = (await docker.isRunning()) ? await docker.inspectContainer(id) : undefined
  if (details?.Config.Labels?.[APP_LABEL] === undefined) return true
  const inside = new Inside(root, details)
  const masters: number[] = []
  // An init, a shell or a supervisor may be the first process, and would not pass the signal on.
  for (const pid of await inside.processes()) {
    const title = await inside.ofProcess('cmdline', pid)
    // nginx looks its names up before it handles signals, and takes its title after both. An earlier signal is lost.
    if (title.startsWith('nginx: master') || (title.startsWith('nginx: ') && pid === details.State.Pid))
      masters.push(pid)
    else if (
      title !== '' &&
      !title.startsWith('nginx: ') &&
      (await inside.ofProcess('comm', pid)) === 'nginx\n'
    )
      return false
  }
  for (const pid of masters) {
    // Docker then counts the container as stopped by hand. That only concerns its own restart policy, and ours have none.
    if (pid === details.State.Pid) await docker.signalContainer(id, 'SIGHUP')
    else hangUp(pid)
  }
  return true
}

function hangUpProcess(pid: number): void {
  try {
    process.kill(pid, 'SIGHUP')
  } catch (error) {
    if (errorCode(error) !== 'ESRCH') throw error
  }
}
