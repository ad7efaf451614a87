import { UserError } from '#lib/errors.ts'
import type { Stage } from './early.ts'
import { complaint, type Target } from './machine.ts'

/**
 * `raiseGuard` loads the mesh's firewall, and waits for it, since the user's units are not ordered after it.
 *
 * Before the network there is nothing to do: mesh-guard.service is queued behind this program, and ahead of the network.
 * Later the boot has either skipped that unit for want of mesh.json, or run it with the old ports. It is not restarted,
 * as that would restart etcd and Docker, which require it.
 *
 * @throws UserError if the ports may be open
 */
export async function raiseGuard(isChanged: boolean, stage: Stage, target: Target): Promise<void> {
  if (stage === 'local') return
  const start = ['systemctl', 'start', 'mesh-guard.service']
  for (const command of isChanged ? [start, ['meshd', '--guard']] : [start]) {
    const ran = await target.run(command[0]!, command.slice(1))
    if (ran.status !== 0) throw new UserError(`${command.join(' ')}: ${complaint(ran)}`)
  }
}
