import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { forgetSecrets } from '../../vm/cluster/host/secrets.ts'
import { Emulator } from '../../vm/machine/host/emulator.ts'
import type { Arguments, CliContext, Command } from '../command.ts'
import { folderHint } from './choice.ts'
import { clusterNames, homeFolder, lookUp, machineNames, type NamedMachine, stopShared } from './machines.ts'
import { existingMachines, NAMES_MAX } from './power.ts'

export const destroyCommand: Command = {
  name: 'destroy',
  summary: 'power machines off and delete them with their disks',
  usage: '[NAME]...',
  flags: { force: { type: 'boolean', help: 'the same as --yes' } },
  operands: { min: 0, max: NAMES_MAX },
  completes: 'machines',
  examples: [
    [
      'npm run orlop -- destroy core-02',
      '`up core-02` then recreates it with a fresh disk, and it rejoins the cluster',
    ],
    ['npm run orlop -- destroy', 'deletes all machines and the cluster, with its secret'],
  ],
  async plan(parsed) {
    const names = (await doomedMachines(parsed)).map(({ name }) => name)
    const lines = [`This powers off ${names.join(', ')}, and DELETES ALL THEIR DISKS.`]
    if (names.length === 1) lines[0] = `This powers off ${names[0]}, and DELETES ITS DISK.`
    const members = await clusterNames()
    if (members.length > 0 && members.every(name => names.includes(name)))
      lines.push('No machine of the cluster is left then, so its secret is deleted too.')
    return { lines, asks: !parsed.set('force') }
  },
  async run(parsed, context) {
    const machines = await doomedMachines(parsed)
    const results = await Promise.allSettled(machines.map(machine => destroy(machine, context)))
    const failed = results.find(result => result.status === 'rejected')
    if (failed !== undefined) throw failed.reason
    await stopShared()
    // Without machines there is no cluster: the next one is founded by another token.
    const cluster = join(homeFolder(), 'cluster')
    if ((await machineNames()).length === 0) await rm(cluster, { recursive: true, force: true })
    else if ((await clusterNames()).length === 0) await forgetSecrets(cluster)
    return 0
  },
}

async function doomedMachines(parsed: Arguments): Promise<NamedMachine[]> {
  const names = await machineNames()
  if (parsed.operands.length === 0 && names.length === 0)
    throw new UserError('there are no machines to destroy', await folderHint('cluster remove NAME'))
  const absent = parsed.operands.find(name => !names.includes(name))
  const servers = absent && (await folderHint(`cluster remove ${absent}`))
  if (servers) throw new UserError(`there is no virtual machine ${absent}`, servers)
  return await existingMachines(parsed)
}

async function destroy({ name, folder }: NamedMachine, context: CliContext): Promise<void> {
  // A damaged record must not make a machine impossible to remove.
  const found = await lookUp(folder).catch((error: unknown) => {
    if (!(error instanceof UserError)) throw error
    context.progress.note(error.message)
    return undefined
  })
  // The disk is about to be deleted, so a clean shutdown would save nothing.
  if (found?.record.process) await Emulator.adopt(found.record.process).kill()
  await rm(folder, { recursive: true, force: true })
  context.print(`Machine ${name} is gone.`)
}
