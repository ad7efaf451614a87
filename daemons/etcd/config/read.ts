import { FlagError, Flags, parseFlags } from '#lib/cli/flags.ts'
import { UserError } from '#lib/errors.ts'
import { buildConfig } from './build.ts'
import type { Notice, Start } from './config.ts'
import { flagsOfFile } from './file.ts'
import { FLAGS, IGNORED, OLD_NAMES } from './flags.ts'
import { helpText, versionText } from './help.ts'
import { idleNotices, riskNotices } from './idle.ts'
import { hideSecrets, shownValue } from './secrets.ts'
import { v3Notices } from './v3.ts'
import { wordOfKey, wordOfVariable } from './words.ts'

export interface ConfigFile {
  path: string
  value: unknown
}

/** `FOREIGN` matches ETCD_ variables that belong to the client program or to units, not to the server. */
const FOREIGN = /^ETCD_(VERSION|UNSUPPORTED_ARCH)$/

/** The file that a command line or the environment names, or undefined. Invalid flags are reported elsewhere. */
export function findConfigFile(
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): string | undefined {
  try {
    const { flags } = parseFlags(FLAGS, args)
    if (flags.on('help') || flags.on('version')) return undefined
    const given = flags.text('config-file')
    return (given === '' ? env['ETCD_CONFIG_FILE'] : given) || undefined
  } catch {
    return undefined
  }
}

/**
 * Reads settings: those of a file alone when there is one, else flags, then environment, then defaults.
 *
 * @param runtime what the program runs on, for `--version`
 */
export function readStart(
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
  file: ConfigFile | undefined,
  runtime: string,
): Start {
  let flags: Flags
  let rest: readonly string[]
  /** Flags that the environment has set. */
  let fromEnvironment: ReadonlySet<string> = new Set()
  try {
    const parsed = parseFlags(FLAGS, args)
    flags = parsed.flags
    rest = parsed.rest
  } catch (error) {
    if (error instanceof FlagError) return end(2, '', `${error.message}\nsee 'etcd --help'\n`)
    throw error
  }
  if (flags.on('help')) return end(0, helpText(), '')
  if (flags.on('version')) return end(0, versionText(runtime), '')
  const notices: Notice[] = []
  try {
    if (rest.length > 0) throw new UserError(`'${rest[0]}' is not a valid flag`)
    for (const line of flags.overridden()) note(notices, 'warn', line)
    if (file === undefined) fromEnvironment = addEnvironment(flags, env, notices)
    else {
      const ignored = besideFile(flags, env)
      flags = readFile(file, notices)
      if (ignored.length > 0)
        note(notices, 'warn', `ignored because a configuration file is given: ${ignored.join(', ')}`)
    }
    addOldNames(flags, fromEnvironment, notices)
    const config = buildConfig(flags)
    notices.push(...idleNotices(flags), ...v3Notices(flags), ...riskNotices(config))
    return { kind: 'run', config, notices }
  } catch (error) {
    if (error instanceof ConflictError) return end(1, '', `${error.message}\n`)
    if (!(error instanceof UserError || error instanceof FlagError)) throw error
    const hint = error instanceof UserError && error.hint !== undefined ? `; ${error.hint}` : ''
    return end(1, '', `error verifying flags, ${error.message}${hint}. See 'etcd --help'.\n`)
  }
}

class ConflictError extends UserError {}

function addEnvironment(
  flags: Flags,
  env: Readonly<Record<string, string | undefined>>,
  notices: Notice[],
): Set<string> {
  const used = new Set<string>()
  for (const variable of Object.keys(env).toSorted()) {
    const value = env[variable]
    if (!variable.startsWith('ETCD_') || value === undefined || FOREIGN.test(variable)) continue
    if (value === '') {
      note(notices, 'info', `ignored empty environment variable ${variable}`)
      continue
    }
    const name = variable.slice('ETCD_'.length).toLowerCase().replaceAll('_', '-')
    const spec = flags.find(name)
    if (spec === undefined) {
      note(
        notices,
        'warn',
        `unrecognized environment variable ${variable}=${shownValue(variable, value, false)}`,
      )
      continue
    }
    if (flags.given(name))
      throw new ConflictError(
        `conflicting environment variable "${variable}" is shadowed by corresponding command-line flag (either unset environment variable or disable flag)`,
      )
    note(
      notices,
      'info',
      `recognized and used environment variable ${variable}=${shownValue(variable, value, true)}`,
    )
    try {
      flags.set(name, wordOfVariable(spec.type, value))
      used.add(name)
    } catch (error) {
      if (!(error instanceof FlagError)) throw error
      throw new FlagError(`invalid value ${JSON.stringify(value)} for ${variable}: parse error`)
    }
  }
  return used
}

function readFile({ path, value }: ConfigFile, notices: Notice[]): Flags {
  const others =
    'Other configuration command line flags and environment variables will be ignored if provided.'
  notices.push({
    level: 'info',
    from: 'etcdmain',
    text: `Loading server configuration from ${JSON.stringify(path)}. ${others}`,
  })
  const flags = new Flags(FLAGS)
  const empty: string[] = []
  for (const [name, text] of flagsOfFile(value, path, empty))
    flags.set(name, wordOfKey(flags.find(name)!.type, text))
  if (empty.length > 0) note(notices, 'info', `${path}: ignored keys without a value: ${empty.join(', ')}`)
  // Two spellings of a key, or a nested key and its flag.
  for (const line of flags.overridden()) note(notices, 'warn', `${path}: ${line}`)
  return flags
}

/** The flags and variables that a configuration file takes the place of. */
function besideFile(flags: Flags, env: Readonly<Record<string, string | undefined>>): string[] {
  const given = FLAGS.map(({ names }) => names[0]).filter(name => name !== 'config-file' && flags.given(name))
  const variables = Object.keys(env).filter(
    name => name.startsWith('ETCD_') && name !== 'ETCD_CONFIG_FILE' && !FOREIGN.test(name) && env[name],
  )
  return [...given.map(name => `--${name}`), ...variables.toSorted()]
}

/**
 * `addOldNames` maps old flags to their replacements. An old variable beside the new setting is ignored, as a leftover
 * in some file.
 */
function addOldNames(flags: Flags, fromEnvironment: ReadonlySet<string>, notices: Notice[]): void {
  const isLeftOver = (old: string, name: string): boolean => {
    if (!fromEnvironment.has(old) || !flags.given(name)) return false
    const variable = `ETCD_${old.toUpperCase().replaceAll('-', '_')}`
    note(notices, 'warn', `${variable} is deprecated and is overridden by --${name}`)
    return true
  }
  for (const [old, name] of OLD_NAMES) {
    if (!flags.given(old) || isLeftOver(old, name)) continue
    if (flags.given(name)) throw new UserError(`cannot set both --${old} and --${name}`, `use --${name} only`)
    flags.set(name, `http://${flags.text(old)}`)
    note(notices, 'warn', `--${old} is deprecated; use --${name}`)
  }
  for (const [old, ca, demand] of [
    ['ca-file', 'trusted-ca-file', 'client-cert-auth'],
    ['peer-ca-file', 'peer-trusted-ca-file', 'peer-client-cert-auth'],
  ] as const) {
    if (!flags.given(old) || flags.text(old) === '') continue
    if (!fromEnvironment.has(old) || !flags.given(ca)) flags.set(ca, flags.text(old))
    flags.set(demand, 'true')
    note(notices, 'warn', `--${old} is deprecated; use --${ca} and --${demand}`)
  }
  for (const name of IGNORED.keys())
    if (flags.given(name)) note(notices, 'warn', `--${name} is deprecated and has no effect`)
}

function note(notices: Notice[], level: 'info' | 'warn', text: string): void {
  notices.push({ level, from: 'pkg/flags', text })
}

function end(status: number, out: string, err: string): Start {
  return { kind: 'end', status, out, err: hideSecrets(err) }
}
