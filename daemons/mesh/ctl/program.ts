import { CONSENT_FLAGS, mayAct } from '#lib/cli/consent.ts'
import { FlagError, type FlagSpec, flagsFirst, parseFlags } from '#lib/cli/flags.ts'
import { columns, describeFlags } from '#lib/cli/help.ts'
import { describeFailure } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { COMMANDS, type Command } from './commands.ts'
import type { Io } from './io.ts'

const HELP_FLAG: FlagSpec = { names: ['help', 'h'], type: 'bool', usage: 'this text' }

const HELP = `meshctl: who belongs to the cluster, and the names of its containers

usage: meshctl COMMAND [flags]

Machines with the same coreos.mesh.secret find one another, and speak through WireGuard. Only they and their guests
reach etcd, fleet and Docker's API. A change can be made on any machine, and spreads to all.

${columns(COMMANDS.map(({ name, operands, summary }) => [`${name} ${operands}`, summary])).join('\n')}

"meshctl COMMAND --help" says more. The exit status is 0 if done, 1 if failed, and 2 for a wrong command line.
`

/** `runProgram` runs a command line of meshctl, without the program's name, and returns the exit status. */
export async function runProgram(words: readonly string[], io: Io): Promise<number> {
  const asksForHelp = /^(help|--?help|-h)$/.test(words[0] ?? 'help')
  const rest = asksForHelp ? words.slice(1) : words
  const command = COMMANDS.findLast(({ name }) => name.split(' ').every((word, at) => word === rest[at]))
  try {
    if (command === undefined && rest.length > 0) throw new FlagError(`unknown command ${shown(rest[0]!)}`)
    if (command !== undefined && !asksForHelp)
      return await run(command, rest.slice(command.name.split(' ').length), io)
    io.out(command === undefined ? HELP : helpOf(command))
    return 0
  } catch (error) {
    const more = `see meshctl ${command === undefined ? '' : `${command.name} `}--help`
    const line = error instanceof FlagError ? `${error.message}; ${more}` : describeFailure(error)
    if (line === undefined) throw error
    io.err(`meshctl: ${printable(line)}\n`)
    return error instanceof FlagError ? 2 : 1
  }
}

async function run(command: Command, words: readonly string[], io: Io): Promise<number> {
  const specs = [...flagsOf(command), HELP_FLAG]
  const { flags, rest: operands } = parseFlags(specs, flagsFirst(specs, words))
  if (flags.on('help')) {
    io.out(helpOf(command))
    return 0
  }
  // No name begins with a dash, and a mistyped --keep-secret must not pass for one.
  const unknown = operands.find(word => /^-./.test(word))
  if (unknown !== undefined) throw new FlagError(`flag provided but not defined: ${unknown.split('=')[0]}`)
  if (!command.fits(operands)) throw new FlagError(`usage: ${usageOf(command)}`)
  const call = { operands, flags, io }
  if (command.plan !== undefined) {
    const asker = { out: io.out, err: io.err, ask: io.askUser }
    const caution = { isDryRun: flags.on('dry-run'), isYes: flags.on('yes') }
    if (!(await mayAct(asker, caution, async () => (await command.plan!(call)).map(line => printable(line)))))
      return 0
  }
  return (await command.run(call)) ?? 0
}

function flagsOf({ flags, plan }: Command): readonly FlagSpec[] {
  return plan === undefined ? flags : [...flags, ...CONSENT_FLAGS]
}

function helpOf(command: Command): string {
  const { name, summary, description } = command
  const flags = flagsOf(command)
  const list = flags.length === 0 ? '' : `\nflags:\n${describeFlags(flags).join('\n')}\n`
  return `meshctl ${name}: ${summary}\n\nusage: ${usageOf(command)}\n\n${description}\n${list}`
}

function usageOf(command: Command): string {
  return ['meshctl', command.name, command.operands, flagsOf(command).length === 0 ? '' : '[flags]']
    .filter(word => word !== '')
    .join(' ')
}

/** A long word may be a secret that was pasted in the wrong place. */
function shown(word: string): string {
  return JSON.stringify(word.length > 20 ? `${word.slice(0, 4)}…` : word)
}
