import { FlagError, type Flags, flagsFirst, parseFlags } from '#lib/cli/flags.ts'
import { columns, describeFlags } from '#lib/cli/help.ts'
import { describeFailure } from '#lib/errors.ts'
import { FLAGS, readStore } from '../core/locksmith-flags.ts'
import { COMMANDS, type Command } from './commands.ts'
import type { Io } from './io.ts'

/** The last version of the original, which tools compare. */
export const VERSION = '0.6.2'

const NAME = 'locksmithctl'
const USAGE_STATUS = 2

/**
 * Runs a command line of `locksmithctl`.
 *
 * @param words without the name of the program
 * @returns the status of the process
 */
export async function runProgram(words: readonly string[], io: Io): Promise<number> {
  const parsed = parse(FLAGS, words, io)
  if (typeof parsed === 'number') return parsed
  const { flags, rest } = parsed
  if (flags.on('version')) return show(`${NAME} version ${VERSION}\n`, io)
  const [name = 'help', ...operands] = rest
  if (name === 'help') return help(operands[0], io)
  const command = COMMANDS.find(candidate => candidate.name === name)
  if (command === undefined) {
    // The original prints this on standard output too.
    io.out(`${NAME}: unknown subcommand: ${JSON.stringify(name)}\nRun '${NAME} help' for usage.\n`)
    return USAGE_STATUS
  }
  const specs = command.flags ?? []
  const own = parse(specs, flagsFirst(specs, operands), io)
  if (typeof own === 'number') return own
  // The original ignores a flag after an operand, so `unlock ID --dryrun` would unlock.
  const stray = own.rest.find(word => /^--?[a-zA-Z]/.test(word))
  if (stray !== undefined && specs.length > 0) {
    io.err(`flag provided but not defined: ${stray.replace(/^--/, '-')}\nRun '${NAME} help' for usage.\n`)
    return USAGE_STATUS
  }
  const given = words.slice(0, words.length - rest.length)
  return await run(command, { flags, given, own: own.flags, operands: own.rest, io })
}

interface Parsed {
  flags: Flags
  /** The words of the flags. */
  given: readonly string[]
  /** The flags after the command. */
  own: Flags
  operands: readonly string[]
  io: Io
}

async function run(command: Command, { flags, given, own, operands, io }: Parsed): Promise<number> {
  try {
    const settings = readStore(flags, given, io.env, 'LOCKSMITHCTL')
    const trace = flags.on('debug') ? (line: string) => io.err(`${line}\n`) : undefined
    return await command.run({
      operands,
      flags: own,
      settings,
      io,
      connect: () => io.connect(settings, trace),
    })
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    io.err(`${line}\n`)
    return 1
  }
}

/** Reads flags; the status of the program when they are wrong, or ask for help. */
function parse(
  specs: typeof FLAGS,
  words: readonly string[],
  io: Io,
): ReturnType<typeof parseFlags> | number {
  try {
    const parsed = parseFlags(specs, words)
    for (const line of parsed.flags.overridden()) io.err(`warning: ${line}\n`)
    return parsed
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    if (/: -(h|help)$/.test(error.message)) return show(programHelp(), io)
    io.err(`${error.message}\nRun '${NAME} help' for usage.\n`)
    return USAGE_STATUS
  }
}

function help(name: string | undefined, io: Io): number {
  if (name === undefined) return show(programHelp(), io)
  const command = COMMANDS.find(candidate => candidate.name === name)
  if (command !== undefined) return show(commandHelp(command), io)
  io.out(`Unrecognized command: ${name}\n`)
  return 1
}

function programHelp(): string {
  const commands = columns(COMMANDS.map(({ name, summary }) => [name, summary] as const))
  return `NAME:
   ${NAME} - Manage the cluster wide reboot lock.

USAGE:
   ${NAME} [global options] <command> [arguments...]

VERSION:
   ${VERSION}

COMMANDS:
${commands.join('\n')}

GLOBAL OPTIONS:
${describeFlags(FLAGS).join('\n')}

Each option can be set by a variable, -etcd-cafile by LOCKSMITHCTL_ETCD_CAFILE.
Run "${NAME} help <command>" for more on a command.
`
}

function commandHelp({ name, summary, operands, description, flags }: Command): string {
  const options = flags === undefined ? '' : `\nOPTIONS:\n${describeFlags(flags).join('\n')}\n`
  return `NAME:
   ${name} - ${summary}

USAGE:
   ${NAME} ${[name, operands].join(' ').trimEnd()}

DESCRIPTION:
${description.map(line => `   ${line}`).join('\n')}
${options}`
}

function show(text: string, io: Io): number {
  io.out(text)
  return 0
}
