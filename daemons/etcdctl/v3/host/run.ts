import { FlagError, type FlagSpec, type Flags } from '#lib/cli/flags.ts'
import { parseGnuFlags } from '#lib/cli/gnu-flags.ts'
import { quote } from '#lib/cli/quote.ts'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { isError } from '#lib/etcd/v3/failure.ts'
import { boolFlag, surplusWarnings } from '../../command.ts'
import { Failure } from '../../exit.ts'
import { commandHelp, HELP_FLAG } from '../../help.ts'
import type { FullIo } from '../../io.ts'
import { completionScript, SHELLS } from '../completion.ts'
import { EXIT, fail } from '../exit.ts'
import { findCommand } from '../tree.ts'
import { Call, type Command } from './call.ts'

/** The version that our server reports. */
export const VERSION = '3.5.30'

/** A `Program` is etcdctl of the v3 API, or etcdutl. */
export interface Program {
  name: string
  commands: readonly Command[]
  globals: readonly FlagSpec[]
  help: string
  /** Sets flags from the environment, and returns warnings. */
  applyVariables?: (flags: Flags, env: FullIo['env']) => string[]
}

/**
 * `run` runs a command line.
 *
 * @param words without the name of the program
 * @returns the status of the program
 */
export async function run(program: Program, words: readonly string[], io: FullIo): Promise<number> {
  try {
    return await runLine(program, words, io)
  } catch (error) {
    return report(error, io)
  }
}

/** `report` writes an error to standard error, and returns its status. A bug is thrown on, to show its stack. */
export function report(error: unknown, io: FullIo): number {
  if (error instanceof TypeError || error instanceof ReferenceError) throw error
  const failure = error instanceof Failure ? error : fail(EXIT.error, error)
  io.err(failure.text)
  if (!io.env.ETCDCTL_API && (isError(error, ERRORS.userNotFound) || isError(error, ERRORS.roleNotFound)))
    io.err("warning: each API has its own users and roles; set ETCDCTL_API=3 for 'user add' and 'role add'\n")
  return failure.code
}

/** `openCall` reads the global flags, those of a command, and the variables. @throws FlagError, Failure */
export function openCall(
  program: Pick<Program, 'globals' | 'applyVariables'>,
  own: readonly FlagSpec[],
  words: readonly string[],
  io: FullIo,
): Call {
  const line = parseGnuFlags([...own, ...program.globals, HELP_FLAG], words, ['endpoints'])
  if (!line.flags.on('help'))
    for (const warning of [
      ...line.flags.overridden(),
      ...(program.applyVariables?.(line.flags, io.env) ?? []),
    ])
      io.err(`warning: ${warning}\n`)
  return new Call(line, io)
}

/** `versionCommand` makes the command `version`. */
export function versionCommand(name: string): Command {
  const text = `${name} version: ${VERSION}\nAPI version: 3.5`
  return { name: 'version', usage: 'print the version', run: call => call.say(text) }
}

/** `completionCommand` makes the command `completion` of the program that it is part of. */
export function completionCommand(programOf: () => Program): Command {
  return {
    name: 'completion',
    usage: 'print a script that completes commands and flags',
    commands: SHELLS.map(shell => ({
      name: shell,
      usage: `print the script for ${shell}`,
      flags: [boolFlag('no-descriptions', 'has no effect')],
      run: async call => {
        const program = programOf()
        if (call.words.length > 0) throw unknownCommand(call.words[0]!, `${program.name} completion ${shell}`)
        await call.say(completionScript(shell, program).trimEnd())
      },
    })),
  }
}

async function runLine(program: Program, words: readonly string[], io: FullIo): Promise<number> {
  const { name } = program
  const { path, rest, unknown, candidates } = findCommand(program.commands, program.globals, words)
  const command = path.at(-1)
  const title = [name, ...path.map(one => one.name)].join(' ')
  if (unknown !== undefined) throw unknownCommand(unknown, title, candidates)
  const help = command === undefined ? program.help : commandHelp(title, command)
  let call: Call
  try {
    call = openCall(program, command?.flags ?? [], rest, io)
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    io.out(help)
    throw new Failure(EXIT.error, `Error: ${error.message}\n\nError: ${error.message}\n`)
  }
  try {
    if (command?.run !== undefined && !call.flags.on('help')) {
      const status = (await command.run(call)) ?? EXIT.success
      for (const line of surplusWarnings(title, command, call.words)) call.warn(line)
      return status
    }
    // No command is looked for behind `--`.
    if (command?.run === undefined && call.words.length > 0) throw unknownCommand(call.words[0]!, title)
    io.out(help)
    return EXIT.success
  } finally {
    call.close()
  }
}

/** `unknownCommand` makes the failure for a word that is not a command. The original says it twice, too. */
function unknownCommand(word: string, title: string, candidates: readonly string[] = []): Failure {
  const line = `Error: unknown command ${quote(word)} for "${title}"\n`
  const choice = candidates.length > 0 ? `It may be ${candidates.join(' or ')}.\n` : ''
  return new Failure(EXIT.error, `${line}${choice}Run '${title} --help' for usage.\n${line}`)
}
