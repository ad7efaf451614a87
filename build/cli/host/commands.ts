import type { Command } from '../command.ts'
import { completionScript, SHELLS, type Shell } from '../completion.ts'
import { buildCommand } from './build.ts'
import { cacheCommand } from './cache.ts'
import { channelCommand } from './channel.ts'
import { clusterCommand } from './cluster.ts'
import { consoleCommand } from './console.ts'
import { destroyCommand } from './destroy.ts'
import { doctorCommand } from './doctor.ts'
import { diffCommand, inspectCommand, verifyCommand } from './examine.ts'
import { extensionCommand } from './extension.ts'
import { fleetctlCommand } from './fleetctl.ts'
import { keysCommand } from './keys.ts'
import { lockCommand } from './lock.ts'
import { networkCommand } from './network.ts'
import { withPlan } from './plan.ts'
import { haltCommand, resumeCommand, suspendCommand } from './power.ts'
import { pushCommand } from './push.ts'
import { pxeCommand } from './pxe.ts'
import { releaseCommand } from './release.ts'
import { reloadCommand } from './reload.ts'
import { serveCommand } from './serve.ts'
import { sshCommand } from './ssh.ts'
import { sshConfigCommand } from './ssh-config.ts'
import { statusCommand } from './status.ts'
import { upCommand } from './up.ts'
import { validateCommand } from './validate.ts'
import { versionCommand } from './version.ts'

/** `orlop completion`. It is here because its scripts are made from the table below. */
const completionCommand: Command = {
  name: 'completion',
  summary: 'print the completion script for a shell',
  usage: SHELLS.join('|'),
  flags: {},
  operands: { min: 1, max: 1 },
  actions: SHELLS,
  examples: [
    [
      'source <(npm run -s orlop -- completion bash)',
      'enables it in this shell, or put it in ~/.bashrc; the same works for zsh',
    ],
    ['npm run -s orlop -- completion fish > ~/.config/fish/completions/orlop.fish', 'installs it for fish'],
  ],
  async run(parsed) {
    // Not through `print`, which rewrites advice without regard to the shell's quotes.
    process.stdout.write(`${completionScript(parsed.operands[0] as Shell, COMMANDS)}\n`)
    return 0
  },
}

const TABLE: readonly (Command & Required<Pick<Command, 'effect'>>)[] = [
  { ...buildCommand, effect: 'writes' },
  { ...upCommand, effect: 'plans' },
  { ...sshCommand, effect: 'relays' },
  { ...sshConfigCommand, effect: 'reads' },
  { ...fleetctlCommand, effect: 'relays' },
  { ...consoleCommand, effect: 'relays' },
  { ...statusCommand, effect: 'reads' },
  { ...haltCommand, effect: 'plans' },
  { ...reloadCommand, effect: 'plans' },
  { ...suspendCommand, effect: 'plans' },
  { ...resumeCommand, effect: 'plans' },
  { ...destroyCommand, effect: 'plans' },
  {
    ...networkCommand,
    effect: { status: 'reads', partition: 'plans', cut: 'plans', slow: 'plans', heal: 'plans' },
  },
  { ...clusterCommand, effect: clusterCommand.effect! },
  { ...validateCommand, effect: 'reads' },
  { ...releaseCommand, effect: 'plans' },
  { ...pushCommand, completes: 'machines', effect: 'plans' },
  { ...extensionCommand, effect: { install: 'plans', remove: 'plans', build: 'writes' } },
  { ...channelCommand, effect: 'plans' },
  // Machines learn of new keys only by `channel`.
  { ...keysCommand, effect: 'writes' },
  { ...serveCommand, effect: 'writes' },
  { ...pxeCommand, effect: 'writes' },
  { ...inspectCommand, completes: 'files', effect: 'reads' },
  { ...verifyCommand, completes: 'files', effect: 'reads' },
  { ...diffCommand, completes: 'files', effect: 'reads' },
  { ...lockCommand, effect: 'writes' },
  { ...cacheCommand, effect: { show: 'reads', prune: 'writes' } },
  { ...doctorCommand, effect: 'reads' },
  { ...completionCommand, effect: 'reads' },
  { ...versionCommand, effect: 'reads' },
]

/** Every command of `orlop`, in the order of the help. */
export const COMMANDS: readonly Command[] = TABLE.map(withPlan)
