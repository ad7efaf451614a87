import type { Stage } from './early.ts'
import { complaint, type Target } from './machine.ts'

/**
 * `startMesh` puts mesh.json into force. It must precede the commands of all other units.
 *
 * Before the network, mesh-guard.service is queued behind this program and ahead of every card. Later the boot may have
 * skipped it for want of the file, so it is started here, and waited for: the user's units are not ordered after it.
 * It is never restarted, as that would restart etcd and Docker, which require it.
 *
 * @returns the problem, if the ports may be unguarded
 */
export async function startMesh(
  isChanged: boolean,
  stage: Stage,
  target: Target,
): Promise<string | undefined> {
  const guard = stage === 'local' ? [] : [['start', 'mesh-guard.service']]
  for (const words of [...guard, ['--no-block', isChanged ? 'restart' : 'start', 'mesh.service']]) {
    const ran = await target.run('systemctl', words)
    if (ran.status !== 0) return `systemctl ${words.join(' ')}: ${complaint(ran)}`
  }
  return undefined
}
