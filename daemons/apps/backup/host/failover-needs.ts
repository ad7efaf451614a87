// The setting of failover is refused in a cluster that could not keep it.

import { UserError } from '#lib/errors.ts'
import { open } from '../../api/host/call.ts'
import { Refusal } from '../../api/refusal.ts'
import type { Context } from './context.ts'

export const FAILOVER_PATH = '/v1/failover'
/** With two, the one that is left has no quorum. */
export const FAILOVER_MACHINES_MIN = 3
/** The question may have to start the other machine's appd. */
const ANSWER_MS_MAX = 45_000

/** `olderThanFailover` names the machines that are up and lack it. One that does not answer takes no part in it. */
export async function olderThanFailover({ fleet, addressOf }: Context): Promise<string[]> {
  const ask = async ({ name, ip }: { name: string; ip: string }): Promise<string[]> => {
    const peer = { name, ...addressOf(ip), signal: AbortSignal.timeout(ANSWER_MS_MAX) }
    return await open(peer, 'GET', FAILOVER_PATH).then(
      answer => answer.toArray().then(() => []),
      error => (error instanceof Refusal && error.status === 404 ? [name] : []),
    )
  }
  return (await Promise.all((await fleet.look()).machines.values().map(ask))).flat().sort()
}

/** `requireFailover` refuses the setting in a cluster that could not keep it. @throws UserError */
export async function requireFailover(context: Context): Promise<void> {
  const { size } = (await context.fleet.look()).machines
  if (size < FAILOVER_MACHINES_MIN)
    throw new UserError(
      `--failover needs ${FAILOVER_MACHINES_MIN} machines, and ${size} ${size === 1 ? 'is' : 'are'} up`,
      'add machines, or wait for those that are down',
    )
  const older = await olderThanFailover(context)
  if (older.length > 0)
    throw new UserError(
      `--failover: the release of ${older.join(', ')} lacks it`,
      'update all machines first',
    )
}
