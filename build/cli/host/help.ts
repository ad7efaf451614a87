import { isPackage } from '../../place.ts'
import { type Command, commandHelp, suggest, UsageError } from '../command.ts'
import { actionIn } from '../help-page.ts'
import { ACTION_PAGES, GROUPS } from '../help-texts.ts'
import { VERB_COMMANDS, VERB_GROUPS } from '../help-verbs.ts'
import { COMMANDS } from './commands.ts'

/**
 * The answer to `orlop help WORDS`.
 *
 * @param call how the user calls `orlop`
 */
export function help(words: string[], findCommand: (name: string) => Command, call: string): string {
  const [topic, ...more] = words.filter(word => word !== 'help' && word !== '--help' && word !== '-h')
  if (topic === undefined) return overview(call)
  const command = findCommand(topic)
  const [action] = more
  if (action !== undefined && command.actions?.includes(action) === false)
    throw new UsageError(`help: ${topic} has no action '${action}'`, suggest(action, command.actions))
  if (more.every(word => command.actions?.includes(word))) return commandHelp(command, action)
  throw new UsageError('help: name one command', 'usage: orlop help [COMMAND [ACTION]]')
}

/** The answer to `orlop COMMAND WORDS`, where the words ask for help. */
export function pageOf(command: Command, words: string[]): string {
  return commandHelp(command, actionIn(command, words))
}

function groupLines({ title, about, names }: (typeof GROUPS)[number]): string[] {
  return ['', `${title} (${about}):`, ...names.flatMap(rowsOf)]
}

/** The actions of `cluster` are the commands for servers, so the overview lists each. */
function rowsOf(name: string): string[] {
  if (name !== 'cluster')
    return [row(name, [...VERB_COMMANDS, ...COMMANDS].find(command => command.name === name)!.summary)]
  return Object.entries(ACTION_PAGES.cluster!).map(([action, { summary }]) =>
    row(`cluster ${action}`, summary),
  )
}

function row(words: string, summary: string): string {
  return `  ${words.padEnd(18)}  ${summary}`
}

function overview(call: string): string {
  return [
    'orlop: runs apps on a cluster of Orlop, a minimal operating system for containers, and builds that system',
    '',
    `usage: orlop COMMAND [OPTION]...${call === 'orlop' ? '' : ` (here: ${call} COMMAND …)`}`,
    ...VERB_GROUPS.flatMap(groupLines),
    '',
    'These act on the cluster of --cluster DIR, else of ORLOP_CLUSTER, else of cluster/ here or above, else on the virtual',
    'machines, which --local also chooses. For systemd units of your own, see `orlop cluster fleetctl help`.',
    ...GROUPS.flatMap(groupLines),
    '',
    '`orlop help COMMAND [ACTION]` shows its options and examples, and says what it deletes.',
    'Results go to stdout, progress and errors to stderr. Exit status: 0 done, 1 failed, 2 wrong usage.',
    '',
    'environment:',
    "  ORLOP_CLUSTER    the cluster's folder (default: cluster/ here or above, up to the top of the git repository)",
    '  ORLOP_CACHE      downloads and intermediate results (default: ~/.cache/orlop)',
    '  ORLOP_CACHE_MAX  the size to which builds prune the cache, or off (default: 5G)',
    `  ORLOP_OUT        finished images (default: out/ ${isPackage ? 'in the current folder' : 'in the checkout'})`,
    '  ORLOP_HOME       virtual machines of this user (default: ~/.local/state/orlop)',
    '  ORLOP_KEYS       keys that sign releases (default: ~/.config/orlop/keys)',
    '  ORLOP_ACCEL      kvm or tcg (default: kvm if a test guest runs with it)',
    '  ORLOP_DEBIAN_MIRROR, ORLOP_DEBIAN_SECURITY_MIRROR',
    "                   Debian's archives (default: those in apt's sources; without any of Debian, a public mirror)",
    '  ORLOP_NODE_MIRROR',
    "                   URL of Node's downloads, for its security fixes, or off",
    '  ORLOP_DEBIAN_SNAPSHOT',
    "                   URL of Debian's snapshot service, which has packages that left the mirrors, or off",
  ].join('\n')
}
