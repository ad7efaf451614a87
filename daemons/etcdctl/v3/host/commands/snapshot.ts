import { EXIT, fail } from '../../exit.ts'
import type { Call, Command } from '../call.ts'
import { RESTORE_COMMAND, STATUS_COMMAND } from './offline.ts'
import { checkedBlobs } from './snapshot-blobs.ts'

export const SNAPSHOT_COMMANDS: Command = {
  name: 'snapshot',
  usage: 'save, show and restore snapshots',
  commands: [
    { name: 'save', usage: 'save a snapshot from one endpoint', operands: '<file>', run: save },
    deprecated(STATUS_COMMAND),
    deprecated(RESTORE_COMMAND),
  ],
}

function deprecated(command: Command): Command {
  return {
    ...command,
    run: call => {
      call.io.err(`Deprecated: Use \`etcdutl snapshot ${command.name}\` instead.\n\n`)
      return command.run!(call)
    },
  }
}

async function save(call: Call): Promise<void> {
  const [path] = call.operands('snapshot save expects one argument', 1)
  const { endpoints } = await call.options()
  if (endpoints.length > 1)
    throw fail(
      EXIT.interrupted,
      `snapshot must be requested to one selected node, not multiple [${endpoints.join(' ')}]`,
    )
  const client = await call.client()
  // A large store takes minutes, so the usual timeout counts only when it is asked for.
  const limitMs = call.flags.given('command-timeout') ? call.flags.number('command-timeout') : 0
  const signal = AbortSignal.any([
    call.io.termination(),
    ...(limitMs > 0 ? [AbortSignal.timeout(Math.ceil(limitMs))] : []),
  ])
  await call.io
    .save(path!, checkedBlobs(client, signal))
    .catch(error => Promise.reject(fail(EXIT.interrupted, error)))
  await call.say(`Snapshot saved at ${path}`)
}
