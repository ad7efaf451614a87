import type { FlagSpec } from '#lib/cli/flags.ts'
import { type Command, namesMeant } from './command.ts'

/**
 * A `Choice` says which API a command line means. `either` is a command on members, users, roles or authentication
 * that both have in this form. `get` and `watch` ask both. `help` is the help of a command of both, or of the program.
 */
export type Choice =
  | { api: 'v2' }
  | { api: 'v3' }
  | { api: 'either'; globals: string[]; path: string[] }
  | { api: 'get' | 'watch'; globals: string[]; key: string }
  | { api: 'help'; path: string[] }

/** The commands that only v3 has. They are named here so that choosing v2 loads nothing of v3. */
export const ONLY_V3: readonly string[] = [
  ...'put del txn compaction lease lock elect move-leader endpoint alarm defrag snapshot'.split(' '),
  ...'make-mirror copy check completion version'.split(' '),
  ...['member promote', 'user delete', 'user grant-role', 'user revoke-role'],
  ...['role delete', 'role grant-permission', 'role revoke-permission', 'auth status'],
]
/** The commands that both have. */
export const IN_BOTH: readonly string[] = [
  ...['get', 'watch', 'member', 'user', 'role', 'auth', 'auth enable', 'auth disable'],
  ...['member list', 'member add', 'member update', 'member remove'],
  ...['user add', 'user get', 'user list', 'user passwd', 'role add', 'role get', 'role list'],
]
const FLAGS_OF_BOTH = ['--endpoints', '--debug', '--discovery-srv', '--insecure-discovery']
const HELP = ['--help', '-h']
const V2: Choice = { api: 'v2' }
const V3: Choice = { api: 'v3' }

/**
 * `chooseApi` decides by the words alone, for a user who has not set `ETCDCTL_API`. A line that only v2 can read, or
 * neither, is v2's. docs/etcdctl.md, "Which API", has the rules.
 *
 * @param commands those of v2, and `globals` its global flags
 */
export function chooseApi(
  words: readonly string[],
  commands: readonly Command[],
  globals: readonly FlagSpec[],
): Choice {
  let at = 0
  let isV2 = false
  for (; isFlag(words[at]); at++) {
    const [flag, value] = words[at]!.split('=')
    if (HELP.includes(flag!)) return chooseApi(['help', ...words.slice(at + 1)], commands, globals)
    const spec = specOf(flag!, globals)
    if (spec === undefined) return isV2 || isSingleDashed(flag!) ? V2 : V3
    isV2 ||= !FLAGS_OF_BOTH.includes(flag!)
    if (spec.type !== 'bool' && value === undefined) at++
  }
  const { path, command, rest, wantsHelp } = walk(words.slice(at), commands)
  if (path.length === 0) return isV2 ? V2 : { api: 'help', path }
  if (ONLY_V3.includes(path.join(' '))) return V3
  if (isV2 || command === undefined || !IN_BOTH.includes(path.join(' '))) return V2
  const dash = rest.indexOf('--')
  const flags = (dash < 0 ? rest : rest.slice(0, dash)).filter(isFlag).map(word => word.split('=')[0]!)
  // A word behind a group's `--` or `--help` may be no command.
  const isUnchecked = command.commands !== undefined && !rest.every(isFlag)
  if (isUnchecked && flags.every(flag => HELP.includes(flag))) return V2
  if (wantsHelp || flags.some(flag => HELP.includes(flag))) return { api: 'help', path }
  if (flags.some(flag => specOf(flag, command.flags ?? []) !== undefined)) return V2
  if (flags.length > 0) return V3
  if (command.commands !== undefined) return { api: 'help', path }
  return chooseByOperands(path, dash === 0 ? rest.slice(1) : rest, words.slice(0, at))
}

/**
 * `spellOut` replaces the beginning of a command of v3 by its name, so that both choose the same API. A word that is or
 * begins another command of v2 stays.
 *
 * @param commands those of v2, and `globals` its global flags
 */
export function spellOut(
  words: readonly string[],
  commands: readonly Command[],
  globals: readonly FlagSpec[],
): string[] {
  const spelled = [...words]
  let [group, level] = ['', commands]
  for (let at = 0; at < words.length; at++) {
    const word = words[at]!
    if (['help', 'h', ...HELP].includes(word)) continue
    if (isFlag(word)) {
      const spec = specOf(word.split('=')[0]!, globals)
      // v3 reads such a line by itself.
      if (spec === undefined) break
      if (spec.type !== 'bool' && !word.includes('=')) at++
      continue
    }
    const ofV3 = [...ONLY_V3, ...IN_BOTH]
      .filter(path => path.startsWith(group) && !path.includes(' ', group.length))
      .map(path => path.slice(group.length))
    const [name, other] = namesMeant(word, [...ofV3, ...level.map(command => command.name)])
    if (name === undefined || other !== undefined || !ofV3.includes(name)) break
    spelled[at] = name
    const below = level.find(command => command.name === name)?.commands
    if (below === undefined) break
    group = `${name} `
    level = below
  }
  return spelled
}

function chooseByOperands(path: string[], operands: readonly string[], globals: string[]): Choice {
  const [name, action] = path
  if (name === 'get' || name === 'watch') {
    const [key] = operands
    // Only v2 has a name for its root, which an empty key is.
    return !key ? V2 : operands.length > 1 ? V3 : { api: name, globals, key }
  }
  // v3 takes the peer URLs by a flag.
  if (name === 'member' && (action === 'add' || action === 'update')) return V2
  return { api: 'either', globals, path }
}

/** `walk` follows the names of v2's commands. The last name of `path` may be none of them. */
function walk(words: readonly string[], commands: readonly Command[]) {
  const path: string[] = []
  const rest = [...words]
  let command: Command | undefined
  let wantsHelp = false
  for (let level: readonly Command[] | undefined = commands; level && rest.length > 0 && !isFlag(rest[0]);) {
    const word = rest.shift()!
    if (word === 'help' || word === 'h') {
      wantsHelp = true
      continue
    }
    path.push(word)
    command = level.find(({ name }) => name === word)
    level = command?.commands
  }
  return { path, command, rest, wantsHelp }
}

function isFlag(word: string | undefined): boolean {
  return word !== undefined && word.length > 1 && word.startsWith('-') && word !== '--'
}

/** `-name` is v2's syntax. In v3 it is `-w` or `-d` with its value. */
function isSingleDashed(flag: string): boolean {
  return /^-[^-wd]./.test(flag)
}

function specOf(flag: string, specs: readonly FlagSpec[]): FlagSpec | undefined {
  return specs.find(({ names }) => names.includes(flag.replace(/^--?/, '')))
}
