import type { FlagSpec } from '#lib/cli/flags.ts'
import { columns, describeFlags } from '#lib/cli/help.ts'
import type { Topic } from './command.ts'

export const HELP_FLAG: FlagSpec = { names: ['help', 'h'], type: 'bool', usage: 'show help' }
export const VERSION_FLAG: FlagSpec = { names: ['version', 'v'], type: 'bool', usage: 'print the version' }

/** The help of the program. */
export function programHelp(
  commands: readonly Topic[],
  globals: readonly FlagSpec[],
  version: string,
  ownFlags: readonly FlagSpec[] = [HELP_FLAG, VERSION_FLAG],
  program = { name: 'etcdctl', purpose: 'a command line for etcd' },
): string {
  const rows = [...commands.map(({ name, usage }) => [name, usage] as const), HELP_ROW]
  return sections([
    ['NAME', [`   ${program.name} - ${program.purpose}.`]],
    ['USAGE', [`   ${program.name} [global options] command [command options] [arguments...]`]],
    ['VERSION', [`   ${version}`]],
    ['COMMANDS', columns(rows)],
    ['GLOBAL OPTIONS', describeFlags([...globals, ...ownFlags])],
  ])
}

interface Api {
  commands: readonly Topic[]
  globals: readonly FlagSpec[]
}

/** The help of the program while `ETCDCTL_API` is not set. */
export function helpOfBoth({ v2, v3 }: { v2: Api; v3: Api }, version: string): string {
  const list = ({ commands }: Api): string[] =>
    columns(commands.map(({ name, usage }) => [name, usage] as const))
  return sections([
    ['NAME', ['   etcdctl - a command line for etcd.']],
    [
      'USAGE',
      ['   etcdctl [global options] command [command options] [arguments...]', '   etcdctl help command'],
    ],
    ['VERSION', [`   ${version}`]],
    ['TWO APIS', WHICH_API.map(line => `   ${line}`.trimEnd())],
    ['COMMANDS OF V3', list(v3)],
    ['COMMANDS OF V2', list(v2)],
    ['GLOBAL OPTIONS OF V3', describeFlags(v3.globals)],
    ['GLOBAL OPTIONS OF V2', describeFlags([...v2.globals, HELP_FLAG, VERSION_FLAG])],
  ])
}

const WHICH_API = [
  'etcd has two APIs, each with its own keys and users. New programs use v3; fleet and locksmith use v2.',
  '',
  '$ etcdctl put foo bar && etcdctl get foo              # v3',
  '$ etcdctl set /message Hello && etcdctl get /message  # v2',
  '',
  'ETCDCTL_API=3 or ETCDCTL_API=2 chooses one. Otherwise a command or option that only one of them has decides.',
  "'get KEY' and 'watch KEY' ask both, and v3's key comes first. member, user, role and auth stay with v2.",
]

/** The help of one command, or of a group. */
export function commandHelp(path: string, command: Topic): string {
  const { usage, operands, description, flags = [], commands } = command
  const options = flags.length > 0 ? ' [command options]' : ''
  const synopsis =
    commands === undefined
      ? `${options}${operands === undefined ? '' : ` ${operands}`}`
      : ' command [command options] [arguments...]'
  const blocks: [string, string[]][] = [
    ['NAME', [`   ${path} - ${usage}`]],
    ['USAGE', [`   ${path}${synopsis}`]],
  ]
  if (description !== undefined) blocks.push(['DESCRIPTION', description.map(line => `   ${line}`.trimEnd())])
  if (commands !== undefined) {
    blocks.push(['COMMANDS', columns(commands.map(item => [item.name, item.usage] as const))])
    blocks.push(['OPTIONS', describeFlags([HELP_FLAG])])
  } else if (flags.length > 0) blocks.push(['OPTIONS', describeFlags(flags)])
  return sections(blocks)
}

const HELP_ROW = ['help, h', 'list the commands, or show the help of one'] as const

function sections(blocks: readonly (readonly [string, readonly string[]])[]): string {
  return blocks.map(([title, lines]) => `${title}:\n${lines.join('\n')}\n`).join('\n')
}
