import { HELP_FLAG, programHelp } from '../../help.ts'
import { applyVariables, GLOBAL_FLAGS } from '../settings.ts'
import type { Command } from './call.ts'
import { AUTH_COMMANDS } from './commands/auth.ts'
import { CHECK_COMMANDS } from './commands/check.ts'
import { COPY_COMMAND } from './commands/copy.ts'
import { DEFRAG_COMMAND, ENDPOINT_COMMANDS } from './commands/endpoints.ts'
import { KEY_COMMANDS } from './commands/keys.ts'
import { LEASE_COMMANDS } from './commands/leases.ts'
import { ELECT_COMMAND, LOCK_COMMAND } from './commands/locks.ts'
import { ALARM_COMMANDS, MEMBER_COMMANDS, MOVE_LEADER_COMMAND } from './commands/members.ts'
import { MIRROR_COMMAND } from './commands/mirror.ts'
import { ROLE_COMMANDS } from './commands/roles.ts'
import { SNAPSHOT_COMMANDS } from './commands/snapshot.ts'
import { USER_COMMANDS } from './commands/users.ts'
import { WATCH_COMMAND } from './commands/watch.ts'
import { completionCommand, type Program, VERSION, versionCommand } from './run.ts'

const COMMANDS: readonly Command[] = [
  ...KEY_COMMANDS,
  WATCH_COMMAND,
  LEASE_COMMANDS,
  LOCK_COMMAND,
  ELECT_COMMAND,
  MEMBER_COMMANDS,
  MOVE_LEADER_COMMAND,
  ENDPOINT_COMMANDS,
  ALARM_COMMANDS,
  DEFRAG_COMMAND,
  SNAPSHOT_COMMANDS,
  MIRROR_COMMAND,
  COPY_COMMAND,
  CHECK_COMMANDS,
  USER_COMMANDS,
  ROLE_COMMANDS,
  AUTH_COMMANDS,
  completionCommand(() => ETCDCTL),
  versionCommand('etcdctl'),
]

export const ETCDCTL: Program = {
  name: 'etcdctl',
  commands: COMMANDS,
  globals: GLOBAL_FLAGS,
  applyVariables,
  help: programHelp(COMMANDS, GLOBAL_FLAGS, VERSION, [HELP_FLAG]),
}
