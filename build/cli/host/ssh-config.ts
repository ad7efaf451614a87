import { resolve } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { sshConfig } from '../../vm/machine/ssh-arguments.ts'
import type { Command } from '../command.ts'
import { lookUp, notRunning } from './machines.ts'
import { existingMachines, NAMES_MAX } from './power.ts'

export const sshConfigCommand: Command = {
  name: 'ssh-config',
  summary: 'print an SSH configuration for your own ssh, scp, rsync or editor',
  usage: '[NAME]...',
  flags: {},
  operands: { min: 0, max: NAMES_MAX },
  completes: 'machines',
  examples: [
    [
      'npm run -s orlop -- ssh-config > ssh.conf',
      'lists all running machines; their ports change at each start',
    ],
    ['scp -F ssh.conf hello.service core-01:', 'copies a file to a machine'],
  ],
  async run(parsed, context) {
    const blocks: string[] = []
    for (const { name, folder } of await existingMachines(parsed)) {
      const found = await lookUp(folder)
      const port = found?.running ? found.record.sshPort : undefined
      if (port !== undefined) blocks.push(sshConfig(name, resolve(folder), { user: 'core', port }))
      else if (parsed.operands.length > 0) throw notRunning(name, found !== undefined)
      else context.progress.note(`skipped ${name}: it is not running`)
    }
    if (blocks.length === 0) throw new UserError('no machine is running', 'start them with `npm start`')
    context.print(blocks.join('\n\n'))
    return 0
  },
}
