import { join, resolve } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { silent } from '#lib/progress.ts'
import { nearest } from '#lib/text/nearest.ts'
import { isPackage, root } from '../place.ts'
import { checkMachineName } from '../vm/machine/record.ts'
import { asCalled, IN_CHECKOUT } from './calling.ts'
import {
  asksForHelp,
  asUsage,
  type CliContext,
  type Command,
  flagsKeptByNpm,
  parseCommandLine,
  refuseCautionKeptByNpm,
  UsageError,
} from './command.ts'
import { keepCacheBound } from './host/cache.ts'
import { COMMANDS } from './host/commands.ts'
import { help, pageOf } from './host/help.ts'
import { TickingScreen } from './host/ticker.ts'
import { terminalProgress } from './terminal.ts'

const EXIT_FAILED = 1
const EXIT_USAGE = 2
const EXIT_INTERRUPTED = 130

/** The names that other tools have for our commands. */
const SYNONYMS = new Map(
  Object.entries({
    start: 'up',
    stop: 'halt',
    down: 'halt',
    restart: 'reload',
    rm: 'destroy',
    ls: 'status',
    ps: 'status',
  }),
)

const screen = new TickingScreen()

/** How the user calls `orlop`, according to the launcher. */
const call = process.env.ORLOP_COMMAND || IN_CHECKOUT

async function main(words: string[]): Promise<number> {
  // pnpm passes on the `--` of `pnpm run orlop -- status`, which npm removes.
  const [name, ...rest] = words[0] === '--' ? words.slice(1) : words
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
  const context = makeContext(parsed.set('quiet'))
  const status = await command.run(parsed, context)
  await keepCacheBound(context.progress)
  return status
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
    print: line => screen.print(`${asCalled(call, line)}\n`),
    progress: quiet ? silent : { ...progress, note: line => progress.note(asCalled(call, line)) },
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
  const names = COMMANDS.map(command => command.name)
  const near = SYNONYMS.get(name) ?? nearest(name, [...names, 'help'])
  const advice = near === undefined ? `it has ${names.join(', ')}` : `did you mean '${near}'?`
  const hint = name.startsWith('-') && near === undefined ? 'flags come after the command' : advice
  throw new UsageError(`orlop has no command '${name}'`, hint)
}

function answer(text: string): number {
  process.stdout.write(`${asCalled(call, text)}\n`)
  return 0
}

process.stdout.on('error', error => {
  // A reader such as `head` that has seen enough is not a failure.
  if ('code' in error && error.code === 'EPIPE') process.exit(0)
  throw error
})

try {
  process.exitCode = await main(process.argv.slice(2))
} catch (error) {
  screen.repeat(undefined)
  // Node's own functions answer an aborted signal with an error that wraps the reason.
  const line = describeFailure(error instanceof Error && error.name === 'AbortError' ? error.cause : error)
  if (line === undefined) console.error(error)
  else
    process.stderr.write(
      `${process.stderr.isTTY ? '\r\x1b[K' : ''}orlop: ${asCalled(call, error instanceof UsageError ? printable(line) : line)}\n`,
    )
  process.exitCode = error instanceof UsageError ? EXIT_USAGE : EXIT_FAILED
}
// A pipe may not have taken a long answer yet.
await new Promise(resolve => process.stdout.write('', resolve))
// Sockets and timers of abandoned work must not keep a finished command alive.
process.exit(process.exitCode)
