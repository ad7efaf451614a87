import type { FlagSpec } from '#lib/cli/flags.ts'
import type { Client } from '../client.ts'
import type { Context } from '../command.ts'
import { Failure } from '../io.ts'
import { remoteWords, sshLine } from '../ssh.ts'

export const SSH_PORT: FlagSpec = {
  names: ['ssh-port'],
  type: 'int',
  default: '22',
  usage: 'of the machines',
}

/**
 * Runs a command on a machine by SSH.
 *
 * @param isAsTyped whether the remote shell interprets the arguments; otherwise they are quoted
 * @returns its status
 */
export async function runThere(
  { settings, flags, io }: Context,
  client: Client,
  machineId: string,
  command: readonly string[],
  isAsTyped = false,
): Promise<number> {
  const machine = (await client.machines()).find(({ id }) => id === machineId)
  if (machine?.primaryIP === undefined)
    throw new Failure(`machine ${machineId} has no address in the cluster to reach it by`)
  const options = {
    ...settings.ssh,
    port: flags.number('ssh-port'),
    forwardAgent: flags.find('forward-agent') !== undefined && flags.on('forward-agent'),
  }
  const words = isAsTyped ? command : remoteWords(command)
  if (options.strictHostKeyChecking && options.access === undefined)
    await io.makeFolderOf(options.knownHostsFile)
  return await io.run(
    ...(await sshLine(options, machine.primaryIP, words, io.isTerminal && command.length === 0)),
  )
}
