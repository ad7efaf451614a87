import { join } from 'node:path'
import { fenceFile } from '#lib/apps/failover/files.ts'
import { UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { Docker } from '../../../docker/host/docker.ts'
import { writersOf } from '../../../docker/host/writers.ts'
import type { PointOrder } from '../orders.ts'

const THAW_UNIT = 'orlop-thaw'
const FENCE_POLL_MS = 1_000

/**
 * `whilePaused` runs work while no container of an app can write. It freezes their scopes: after `docker pause` a
 * container is unhealthy until its next check, and would lose its name in the mesh.
 *
 * @throws UserError if a container may have written meanwhile
 */
export async function whilePaused<T>(
  { app, writers, pauseMs }: PointOrder,
  dockerSocket: string,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const running = () => writersOf(new Docker(dockerSocket), app, writers)
  const frozen = await running()
  const scopes = frozen.map(id => `docker-${id}.scope`)
  const tooLong = new UserError(
    `the files that changed were not read within the pause of ${pauseMs / 1000} s`,
    `raise it by fleetctl backups ${app} --pause`,
  )
  // The fence would thaw the containers in the middle of this pause, and the end of this pause would thaw the fence's.
  const fenced = new UserError(`${app} is frozen, because its home has no lease`)
  const isFenced = () => isThere(join(dockerSocket, '../..', fenceFile(app, 'frozen')))
  if (await isFenced()) throw fenced
  const [beganAt, late] = [performance.now(), new AbortController()]
  const timer = setTimeout(() => scopes.length > 0 && late.abort(tooLong), pauseMs)
  const watch = setInterval(
    () => void isFenced().then(is => is && late.abort(fenced), late.abort.bind(late)),
    FENCE_POLL_MS,
  )
  try {
    if (scopes.length > 0) await freeze(scopes, pauseMs)
    const result = await work(late.signal)
    if ((await running()).some(id => !frozen.includes(id)))
      throw new UserError(`a container of ${app} has started during the pause`)
    if (scopes.length > 0 && performance.now() - beganAt >= pauseMs) throw tooLong
    return result
  } finally {
    clearTimeout(timer)
    clearInterval(watch)
    // A container that has ended has no scope, which fails the command. The timer then stays, and does no harm.
    if (scopes.length > 0 && (await tryTool('systemctl', ['thaw', ...scopes])).status === 0)
      await cancelThaw()
  }
}

/** systemd ends the pause in time, whatever happens to this process. */
async function freeze(scopes: readonly string[], pauseMs: number): Promise<void> {
  const thaw = ['--unit', THAW_UNIT, `--on-active=${pauseMs}ms`, '--timer-property=AccuracySec=10ms']
  await cancelThaw()
  await runTool('systemd-run', ['--quiet', '--collect', ...thaw, 'systemctl', 'thaw', ...scopes])
  await runTool('systemctl', ['freeze', ...scopes])
}

async function cancelThaw(): Promise<void> {
  await tryTool('systemctl', ['stop', `${THAW_UNIT}.timer`])
}
