import { type ParseArgsOptionDescriptor, parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { nearest } from '#lib/text/nearest.ts'
import { checkVersion } from '../../update-engine/release/version.ts'
import { helpPage } from './help-page.ts'

/** A flag of a command, for parsing and for its help. */
export interface Flag {
  type: 'boolean' | 'string'
  short?: string
  /**
   * The placeholder for the value in the help, such as `MIB`. Shells complete a `FILE` and a `DIR`, an `X.Y.Z` is
   * checked as a version, and only a `TEXT` may be empty.
   */
  value?: string
  help: string
  default?: string
  /** The flag may be repeated: see `Arguments.all`. */
  multiple?: boolean
  /** The value is a list with commas. The lists of a repeated flag add up. */
  isList?: boolean
  choices?: readonly string[]
  /** Checks a value before any work begins. @throws UserError, which counts as wrong usage */
  check?(value: string, flag: string): unknown
  /** The actions that use the flag. Other actions warn that they ignore it. */
  actions?: readonly string[]
  /** It asks a command to change less, so an action that changes something and would ignore it is refused. */
  isCautious?: boolean
}

/**
 * The effect of a command or an action:
 * - `reads` changes nothing;
 * - `writes` makes files or runs a server on this computer, and no machine changes by that;
 * - `plans` changes machines or the releases that they get, so it shows a plan and takes `--dry-run`;
 * - `relays` hands the user's words to another program, which has its own flags.
 */
export type Effect = 'reads' | 'writes' | 'plans' | 'relays'

export interface Plan {
  /** None if nothing would change. */
  lines: string[]
  /** No other command takes the change back, so a person at a terminal is asked first. */
  asks: boolean
}

/** One command of `orlop`: what the help says and what is run. */
export interface Command {
  name: string
  /** One line for the list of commands. */
  summary: string
  /** The text after `orlop NAME` in the usage line, such as `[NAME] [--json]`. */
  usage: string
  flags: Record<string, Flag>
  operands: { min: number; max: number }
  /** The words that the first operand may be. */
  actions?: readonly string[]
  defaultAction?: string
  /** The operands that shells complete, after the action if there is one. */
  completes?: 'machines' | 'files'
  /** The command reads `Arguments.rest`. For other commands, the words after `--` are operands. */
  takesRest?: boolean
  /** All words are `Arguments.rest`, because they belong to another program. */
  isVerbatim?: boolean
  /** The same for the words after one of these actions. */
  verbatimActions?: readonly string[]
  /** Command lines that can be pasted, each with what it does. */
  examples: [line: string, meaning: string][]
  /** For the whole command, or for each action. */
  effect?: Effect | Readonly<Record<string, Effect>>
  /** Says what `run` would change, and changes nothing. `withPlan` shows it. */
  plan?(parsed: Arguments, context: CliContext): Promise<Plan>
  run(parsed: Arguments, context: CliContext): Promise<number>
}

export interface Arguments {
  operands: string[]
  /** The arguments after a bare `--`, untouched; undefined when there was none. */
  rest: string[] | undefined
  /** A line for each part of the command line that has no effect. */
  warnings?: string[]
  text(flag: string): string | undefined
  /** The values of a flag that may be repeated. */
  all(flag: string): string[]
  /** Whether the command defines this flag, given or not. */
  has(flag: string): boolean
  set(flag: string): boolean
  /** A whole number within bounds, or undefined when the flag is not given. */
  count(flag: string, bounds: { min: number; max: number }): number | undefined
}

export interface CliContext {
  /** The repository this command belongs to, or the npm package, which holds its image/ and kernel-config/. */
  root: string
  /** The folder for images: `ORLOP_OUT`, else `out/` in the repository, or in the current folder if installed. */
  out: string
  /** Prints a result to stdout. Progress and notes go to stderr. */
  print(line: string): void
  progress: Progress
  /** Aborted by the first SIGINT or SIGTERM; the second one ends the process at once. */
  signal: AbortSignal
  /** True when stdout and stdin are a terminal. */
  interactive: boolean
}

/** The command line itself is wrong, as opposed to the work it asks for: exit status 2. */
export class UsageError extends UserError {}

const PASS_FLAGS = 'to pass flags on, write -- before the first one'

export const COMMON_FLAGS: Record<string, Flag> = {
  help: { type: 'boolean', short: 'h', help: 'show this help' },
  quiet: { type: 'boolean', short: 'q', help: 'print only results and errors, no progress' },
}

/** The advice for a word that is not among the known ones: the nearest, else all of them. */
export function suggest(word: string, known: readonly string[]): string {
  const near = nearest(word, known)
  return near === undefined ? `use one of ${known.join(', ')}` : `did you mean '${near}'?`
}

/** Runs a function that reads a part of the command line, and reports its `UserError` as wrong usage. */
export function asUsage<T>(command: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof UserError) || error instanceof UsageError) throw error
    throw new UsageError(`${command}: ${error.message}`, error.hint, { cause: error })
  }
}

/** Splits the arguments after the command's name at `--`. */
function splitWords(command: Command, words: string[]): { before: string[]; after: string[] | undefined } {
  if (command.isVerbatim && !words[0]?.match(/^(--help|-h)$/))
    return { before: [], after: words[0] === '--' ? words.slice(1) : words }
  const action = words.findIndex(word => command.actions?.includes(word))
  if (command.verbatimActions?.includes(words[action] ?? '') && !words[action + 1]?.match(/^(--help|-h)$/))
    return {
      before: words.slice(0, action + 1),
      after: words.slice(action + (words[action + 1] === '--' ? 2 : 1)),
    }
  // pnpm passes on the `--` of `pnpm start -- --instances 1`, which npm removes.
  const own = words[0] === '--' && !command.takesRest ? words.slice(1) : words
  const cut = own.indexOf('--')
  return cut < 0
    ? { before: own, after: undefined }
    : { before: own.slice(0, cut), after: own.slice(cut + 1) }
}

/** `asksForHelp` tells whether the arguments after the command's name have `--help` or `-h`. */
export function asksForHelp(command: Command, words: string[]): boolean {
  return splitWords(command, words).before.some(word => word === '--help' || word === '-h')
}

/** Parses the arguments after the command's name. Errors say which flag and what it must be. */
export function parseCommandLine(command: Command, words: string[]): Arguments {
  const flags = { ...command.flags, ...COMMON_FLAGS }
  const { before, after } = splitWords(command, words)
  const { given, positionals } = readWords(command, flags, before)
  const operands = command.takesRest ? positionals : [...positionals, ...(after ?? [])]
  checkOperands(command, operands)
  for (const [name, values] of given) asUsage(command.name, () => checkValues(name, flags[name]!, values))
  const text = (name: string) => {
    const [flag, values] = [flags[name], given.get(name)]
    if (values === undefined) return flag?.default
    return flag?.multiple || flag?.type === 'boolean' ? undefined : values.join(',')
  }
  const action = operands[0] ?? command.defaultAction ?? ''
  const unused = [...given.keys()].filter(name => flags[name]!.actions?.includes(action) === false)
  const effect = effectOf(command, action)
  for (const name of unused) refuseCaution(`${command.name} ${action}`, effect, name, flags[name]!)
  if (effect === 'plans' && after?.includes('--dry-run'))
    throw new UsageError(
      `${command.name}: --dry-run stands after --, where it would not count`,
      'put it before --',
    )
  return {
    operands,
    rest: command.takesRest ? after : undefined,
    // A command that only reads is a dry run already.
    warnings: unused
      .filter(name => name !== 'dry-run')
      .map(
        name =>
          `${command.name} ${action}: --${name} is ignored; it is for ${flags[name]!.actions!.join(', ')}`,
      ),
    text,
    all: flag => given.get(flag) ?? [],
    has: flag => flag in flags,
    set: flag => flags[flag]?.type === 'boolean' && given.has(flag),
    count: (flag, bounds) => {
      const value = text(flag)
      if (value === undefined) return undefined
      const number = Number(value)
      if (/^\d+$/.test(value) && number >= bounds.min && number <= bounds.max) return number
      throw new UsageError(
        `${command.name}: --${flag} must be a whole number from ${bounds.min} to ${bounds.max}, not '${value}'`,
      )
    },
  }
}

function effectOf({ effect }: Command, action: string): Effect | undefined {
  return typeof effect === 'object' ? effect[action] : effect
}

/** `refuseCaution` judges a flag of another action. Other such flags only get a warning, so that scripts go on working. */
function refuseCaution(title: string, effect: Effect | undefined, name: string, flag: Flag): void {
  if (!flag.isCautious || effect === 'reads') return
  // Files on this computer are at no risk from a flag about machines, but a dry run must write none.
  if (effect === 'writes' && name !== 'dry-run') return
  const hint = effect === 'relays' ? ', and flags for the other program come after the action' : ''
  throw new UsageError(
    `${title}: --${name} does not apply, so nothing was done`,
    `it is for ${flag.actions!.join(', ')}${hint}`,
  )
}

/** Returns the distinct values of each flag that is given, and the operands. */
function readWords(command: Command, flags: Record<string, Flag>, words: string[]) {
  const options: Record<string, ParseArgsOptionDescriptor> = {}
  for (const [name, { type, short }] of Object.entries(flags))
    options[name] = short === undefined ? { type } : { type, short }
  const { tokens, positionals } = parseArgs({ args: words, options, strict: false, tokens: true })
  const given = new Map<string, string[]>()
  const page = [command.name, ...positionals.slice(0, 1).filter(word => command.actions?.includes(word))]
  const help = `see orlop ${page.join(' ')} --help`
  for (const token of tokens) {
    if (token.kind !== 'option') continue
    const { name, rawName, value } = token
    if (!Object.hasOwn(flags, name)) {
      // `-quick` arrives letter by letter, so the whole word is compared.
      const word = words[token.index]!.split('=', 1)[0]!
      const near = word.length > 2 ? nearest(word.replace(/^-+/, ''), Object.keys(flags)) : undefined
      const hint = near === undefined ? help : `did you mean '--${near}'?`
      throw new UsageError(`${command.name}: Unknown option '${word}'`, hint)
    }
    const flag = flags[name]!
    if (flag.type === 'boolean' && value !== undefined)
      throw new UsageError(`${command.name}: ${rawName} takes no value`, help)
    if (flag.type === 'string' && (value === undefined || (!token.inlineValue && /^-./.test(value)))) {
      const hint = value === undefined ? help : `if '${value}' is the value, write --${name}=${value}`
      throw new UsageError(`${command.name}: ${rawName} needs a value`, hint)
    }
    const values = value === undefined ? [] : flag.isList ? value.split(',') : [value]
    given.set(name, [...new Set([...(given.get(name) ?? []), ...values])])
  }
  return { given, positionals }
}

function checkValues(name: string, flag: Flag, values: readonly string[]): void {
  if (values.length > 1 && !flag.multiple && !flag.isList)
    throw new UserError(`--${name} is given twice, as '${values[0]}' and '${values[1]}'`, 'give it once')
  for (const value of values) {
    if (value.trim() === '' && flag.value !== 'TEXT')
      throw new UserError(`--${name} has an empty value`, 'give one, or leave the flag out')
    if (flag.choices?.includes(value) === false) {
      const near = nearest(value, flag.choices)
      const hint = near === undefined ? undefined : `did you mean '${near}'?`
      throw new UserError(`--${name} must be one of ${flag.choices.join(', ')}, not '${value}'`, hint)
    }
    if (flag.value === 'X.Y.Z') checkVersion(value, `--${name}`)
    flag.check?.(value, `--${name}`)
  }
}

function checkOperands({ name, usage, operands: { min, max }, actions }: Command, operands: string[]): void {
  const hint = `usage: orlop ${name} ${usage}`.trimEnd()
  const [first] = operands
  if (first !== undefined && actions?.includes(first) === false)
    throw new UsageError(
      `${name}: unknown ${max === 1 ? 'operand' : 'action'} '${first}'`,
      suggest(first, actions),
    )
  if (operands.length < min || operands.length > max)
    throw new UsageError(`${name}: wrong number of operands`, hint)
  if (operands.includes('')) throw new UsageError(`${name}: an operand is empty`, hint)
}

/**
 * Warns of flags that npm kept for itself. It does so with all that stand before `--`, as in `npm run build --quick`,
 * and passes them on as variables.
 */
export function flagsKeptByNpm(command: Command, environment: Record<string, string | undefined>): string[] {
  // Many set `yes` in their .npmrc, for npx. Without the flag a command only asks.
  const flags = Object.keys(command.flags).filter(name => name !== 'yes')
  return keptByNpm(flags, environment).map(name => `npm took --${name} for itself; ${PASS_FLAGS}`)
}

/** `refuseCautionKeptByNpm` stops `npm run orlop destroy --dry-run`, which would destroy. @throws UsageError */
export function refuseCautionKeptByNpm(
  command: Command,
  { operands }: Pick<Arguments, 'operands'>,
  environment: Record<string, string | undefined>,
): void {
  if (effectOf(command, operands[0] ?? command.defaultAction ?? '') === 'reads') return
  // A program behind this one, such as fleetctl, may know --dry-run too.
  const cautious = ['dry-run', ...Object.keys(command.flags).filter(name => command.flags[name]!.isCautious)]
  // npm passes a flag that is switched off as an empty value.
  const [name] = keptByNpm(cautious, environment).filter(name => environment[variableOf(name)] !== '')
  if (name !== undefined)
    throw new UsageError(`npm took --${name} for itself, so nothing was done`, PASS_FLAGS)
}

function keptByNpm(flags: readonly string[], environment: Record<string, string | undefined>): string[] {
  if (!['start', 'build', 'orlop'].includes(environment.npm_lifecycle_event ?? '')) return []
  return flags.filter(name => environment[variableOf(name)] !== undefined)
}

function variableOf(flag: string): string {
  return `npm_config_${flag.replaceAll('-', '_')}`
}

/** The help of one command, or of one of its actions. */
export function commandHelp(command: Command, action?: string): string {
  return helpPage({ ...command, flags: { ...command.flags, ...COMMON_FLAGS } }, action)
}
