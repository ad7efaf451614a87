import { join, resolve } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { silent } from '#lib/progress.ts'
import { nearest } from '#lib/text/nearest.ts'
import { isPackage, root } from '../../place.ts'
import { shellQuote } from '../../vm/machine/arguments.ts'
import { checkMachineName } from '../../vm/machine/record.ts'
import { asCalled, IN_CHECKOUT } from '../calling.ts'
import {
  asksForHelp,
  asUsage,
  type CliContext,
  type Command,
  flagsKeptByNpm,
  parseCommandLine,
  refuseCautionKeptByNpm,
  UsageError,
} from '../command.ts'
import { terminalProgress } from '../terminal.ts'
import { VERBS, withChoice } from '../verbs.ts'
import { keepCacheBound } from './cache.ts'
import { flagsFor, standWhereTyped } from './choice.ts'
import { clusterCommand, clusterFolder } from './cluster.ts'
import { COMMANDS } from './commands.ts'
import { help, pageOf } from './help.ts'
import { TickingScreen } from './ticker.ts'

const EXIT_FAILED = 1
const EXIT_USAGE = 2
const EXIT_INTERRUPTED = 130

/** The names that other tools have for our commands. */
const SYNONYMS = new Map(
  Object.entries({
    down: 'halt',
    rm: 'destroy',
    ls: 'status',
    ps: 'status',
  }),
)

const screen = new TickingScreen()

/** How the user calls `orlop`, according to the launcher. */
const call = process.env.ORLOP_COMMAND || IN_CHECKOUT

/** The flags that advice needs, so that it reaches the cluster of this command. */
let choiceFlags: readonly string[] = []

async function main(choice: string[], [name, ...words]: string[]): Promise<number> {
  const rest = [...ownChoice(choice, name), ...words]
  if (name === undefined || name === '--help' || name === '-h' || name === 'help')
    return answer(help(rest, findCommand, call))
  const command = findCommand(name === '--version' || name === '-v' ? 'version' : name)
  if (asksForHelp(command, rest)) return answer(pageOf(command, rest))
  for (const line of flagsKeptByNpm(command, process.env)) warn(line)
  const parsed = parseCommandLine(command, rest)
  refuseCautionKeptByNpm(command, parsed, process.env)
  if (command.completes === 'machines' && command.actions === undefined)
    for (const operand of parsed.operands) asUsage(command.name, () => checkMachineName(operand))
  for (const line of parsed.warnings ?? []) warn(line)
  if (command.name === 'cluster') {
    standWhereTyped()
    choiceFlags = await flagsFor({ kind: 'folder', path: await clusterFolder(parsed) })
  }
  const context = makeContext(parsed.set('quiet'))
  const status = await command.run(parsed, context)
  await keepCacheBound(context.progress)
  return status
}

/** `ownChoice` returns the flags before a command as flags of that command. */
function ownChoice(choice: string[], name = 'help'): string[] {
  if (choice.length === 0 || name === 'cluster') return choice
  const hint = ['status', 'ssh', 'ssh-config', 'fleetctl'].includes(name)
    ? `for servers run \`npm run orlop -- ${[...choice.map(shellQuote), 'cluster', name].join(' ')}\`; for virtual machines leave it out`
    : 'it goes with `cluster` and with the verbs of apps'
  throw new UsageError(`${choice[0]!.replace(/=.*/s, '')} does not apply to ${name}`, hint)
}

function advised(text: string): string {
  return withChoice(choiceFlags, asCalled(call, text))
}

function warn(line: string): void {
  screen.write(`orlop: ${line}\n`)
}

function makeContext(quiet: boolean): CliContext {
  const progress = terminalProgress(screen, () => performance.now())
  return {
    root,
    // An installed package's folder may belong to another user, and the next version replaces it.
    out: process.env.ORLOP_OUT || (isPackage ? resolve('out') : join(root, 'out')),
    print: line => screen.print(`${advised(line)}\n`),
    progress: quiet ? silent : { ...progress, note: line => progress.note(advised(line)) },
    signal: abortOnSignals(),
    interactive: process.stdin.isTTY === true && process.stdout.isTTY === true,
  }
}

/** The first signal asks everything to stop and clean up; a second one does not wait for that. */
function abortOnSignals(): AbortSignal {
  const controller = new AbortController()
  let asked = 0
  const onSignal = () => {
    asked += 1
    if (asked > 1) process.exit(EXIT_INTERRUPTED)
    controller.abort(new UserError('interrupted', 'run the same command again: finished parts are kept'))
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, onSignal)
  return controller.signal
}

function findCommand(name: string): Command {
  const found = COMMANDS.find(command => command.name === name)
  if (found) return found
  const names = [...VERBS, ...COMMANDS.map(command => command.name)]
  const near = SYNONYMS.get(name) ?? nearest(name, [...names, 'help'])
  const advice = near === undefined ? '`npm run orlop -- help` lists its commands' : `did you mean '${near}'?`
  const ofServers = clusterCommand.actions!.includes(name)
    ? `for servers run \`npm run orlop -- cluster ${name}\``
    : advice
  const hint = name.startsWith('-') && near === undefined ? 'flags come after the command' : ofServers
  throw new UsageError(`orlop has no command '${name}'`, hint)
}

function answer(text: string): number {
  process.stdout.write(`${asCalled(call, text)}\n`)
  return 0
}

/**
 * `runProgram` runs a command of `orlop` that is no verb of apps, and ends the process.
 *
 * @param choice the flags before the command, which choose a cluster
 */
export async function runProgram(choice: string[], words: string[]): Promise<never> {
  process.stdout.on('error', error => {
    // A reader such as `head` that has seen enough is not a failure.
    if ('code' in error && error.code === 'EPIPE') process.exit(0)
    throw error
  })

  try {
    process.exitCode = await main(choice, words)
  } catch (error) {
    screen.repeat(undefined)
    // Node's own functions answer an aborted signal with an error that wraps the reason.
    const line = describeFailure(error instanceof Error && error.name === 'AbortError' ? error.cause : error)
    if (line === undefined) console.error(error)
    else
      process.stderr.write(
        `${process.stderr.isTTY ? '\r\x1b[K' : ''}orlop: ${advised(error instanceof UsageError ? printable(line) : line)}\n`,
      )
    process.exitCode = error instanceof UsageError ? EXIT_USAGE : EXIT_FAILED
  }
  // A pipe may not have taken a long answer yet.
  await new Promise(resolve => process.stdout.write('', resolve))
  // Sockets and timers of abandoned work must not keep a finished command alive.
  process.exit(process.exitCode)
}
