import type { FlagSpec } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { FLEET_VERSION } from '#lib/fleet/version.ts'
import type { Command } from './command.ts'
import { GLOBAL_FLAGS } from './fleetctl-flags.ts'
import { DELETES, GROUPS } from './topics.ts'

/** Help of the program: sections, their bodies indented by a tab. */
export function programHelp(commands: readonly Command[], globals = GLOBAL_FLAGS): string {
  const listed = commands.filter(({ hidden }) => hidden !== true)
  const width = Math.max(...listed.map(({ name }) => name.length))
  const groups = GROUPS.map(({ title, about, names }) => {
    const members = names.flatMap(name => listed.filter(command => command.name === name))
    const rows = members.map(({ name, summary }) => `${name.padEnd(width)}  ${summary}`)
    return [`${title.toUpperCase()} (${about})`, rows] as const
  })
  return sections([
    ['NAME', ['fleetctl - run apps and systemd units on the cluster, and look after their data']],
    ['USAGE', ['fleetctl [global options] <command> [command options] [arguments...]']],
    ['VERSION', [FLEET_VERSION]],
    ...groups,
    ['GLOBAL OPTIONS', flagLines(globals)],
    [
      '',
      [
        'Global options can also be set by the environment: --endpoint by FLEETCTL_ENDPOINT, and so on.',
        'Run "fleetctl help <command>" for a command\'s options and examples, and for what it deletes.',
      ],
    ],
  ])
}

/** Help of a command. */
export function commandHelp(command: Command, globals = GLOBAL_FLAGS): string {
  return sections([
    ['NAME', [`fleetctl ${command.name} - ${command.summary}`]],
    ['USAGE', [`fleetctl ${command.name} [options] ${command.usage}`.trimEnd()]],
    ['DESCRIPTION', command.description.trim().split('\n')],
    [
      'DELETES',
      (DELETES[command.name] ?? (command.effect === 'reads' ? 'Nothing.' : '')).split('\n').filter(Boolean),
    ],
    ['OPTIONS', flagLines(command.flags ?? [])],
    ['GLOBAL OPTIONS', flagLines(globals)],
  ])
}

function sections(parts: readonly (readonly [title: string, lines: readonly string[]])[]): string {
  return parts
    .filter(([, lines]) => lines.length > 0)
    .map(([title, lines]) => {
      const head = title === '' ? '' : `${title}:\n`
      return (
        head + lines.map(line => (line === '' ? '\n' : title === '' ? `${line}\n` : `\t${line}\n`)).join('')
      )
    })
    .join('\n')
}

function flagLines(specs: readonly FlagSpec[]): string[] {
  return describeFlags(specs).map(line => line.trim())
}
