import { setTimeout as pause } from 'node:timers/promises'
import { checkMember, verdictLine } from '#lib/etcd/host/health.ts'
import type { Member } from '#lib/etcd/types.ts'
import { boolFlag, type Call, type Command } from '../../command.ts'
import { ExitCode, failure } from '../../exit.ts'
import { withClient } from '../connect.ts'

const CHECK_INTERVAL_S = 10

export const HEALTH_COMMAND: Command = {
  name: 'cluster-health',
  usage: 'ask every member whether it is healthy',
  flags: [boolFlag('forever', `ask again every ${CHECK_INTERVAL_S} seconds until Ctrl-C`, 'f')],
  run: health,
}

async function health(call: Call): Promise<number> {
  const { flags, io, settings } = call
  const forever = flags.on('forever')
  const interrupted = forever ? io.interrupt() : new AbortController().signal
  return await withClient(
    call,
    async ({ client, deadline }) => {
      let members: Member[]
      try {
        members = await client.members.list(deadline())
      } catch (error) {
        io.out('cluster may be unhealthy: failed to list members\n')
        throw failure(ExitCode.serverError, error)
      }
      for (;;) {
        let healthy = 0
        for (const member of members) {
          const { well, lines } = await checkMember(client, member, settings.timeoutMs, interrupted)
          if (interrupted.aborted) return ExitCode.success
          io.out(lines)
          if (well) healthy += 1
        }
        io.out(verdictLine(healthy, members.length))
        if (!forever) return healthy === members.length ? ExitCode.success : ExitCode.clusterUnhealthy
        io.out(`\nnext check after ${CHECK_INTERVAL_S} second...\n\n`)
        if (!(await rest(interrupted))) return ExitCode.success
      }
    },
    { sync: false },
  )
}

async function rest(interrupted: AbortSignal): Promise<boolean> {
  try {
    await pause(CHECK_INTERVAL_S * 1000, undefined, { signal: interrupted })
    return true
  } catch {
    return false
  }
}
