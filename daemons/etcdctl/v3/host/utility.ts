import { HELP_FLAG, programHelp } from '../../help.ts'
import { EXIT, fail } from '../exit.ts'
import { FORMAT_FLAG } from '../settings.ts'
import type { Command } from './call.ts'
import {
  DATA_FLAGS,
  defragmentFiles,
  HASH_COMMAND,
  RESTORE_COMMAND,
  STATUS_COMMAND,
} from './commands/offline.ts'
import { completionCommand, type Program, VERSION, versionCommand } from './run.ts'

const COMMANDS: readonly Command[] = [
  { name: 'snapshot', usage: 'show and restore snapshots', commands: [STATUS_COMMAND, RESTORE_COMMAND] },
  HASH_COMMAND,
  {
    name: 'defrag',
    usage: 'reclaim the space that compactions have freed in a data directory',
    flags: DATA_FLAGS,
    run: async call => {
      if (call.flags.text('data-dir') === '') throw fail(EXIT.error, 'required flag(s) "data-dir" not set')
      return await defragmentFiles(call)
    },
  },
  completionCommand(() => ETCDUTL),
  versionCommand('etcdutl'),
]

export const ETCDUTL: Program = {
  name: 'etcdutl',
  commands: COMMANDS,
  globals: [FORMAT_FLAG],
  help: programHelp(COMMANDS, [FORMAT_FLAG], VERSION, [HELP_FLAG], {
    name: 'etcdutl',
    purpose: "a command line for etcd's snapshots and data directories",
  }),
}
