import { isPackage } from '../../place.ts'
import { type Command, commandHelp, UsageError } from '../command.ts'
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
  // `help keys init` is a fair question, and the command's help answers it.
  if (more.every(word => command.actions?.includes(word))) return commandHelp(command)
  throw new UsageError('help: name one command', 'usage: orlop help [COMMAND]')
}

/** The answer to `orlop COMMAND WORDS`, where the words ask for help. */
export function pageOf(command: Command, _words: string[]): string {
  return commandHelp(command)
}

function overview(call: string): string {
  return [
    'orlop: builds and runs images of Orlop, a minimal operating system for containers',
    '',
    `usage: orlop COMMAND [OPTION]...${call === 'orlop' ? '' : ` (here: ${call} COMMAND …)`}`,
    '',
    'commands:',
    ...COMMANDS.map(command => `  ${command.name.padEnd(11)} ${command.summary}`),
    '',
    'orlop COMMAND --help explains a command and shows examples.',
    'Results go to stdout, progress and errors to stderr. Exit status: 0 done, 1 failed, 2 wrong usage.',
    '',
    'environment:',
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
