import { FlagError, type FlagSpec, type Flags, flagsFirst, parseFlags } from '#lib/cli/flags.ts'
import { describeFailure } from '#lib/errors.ts'
import { Keys } from '#lib/fleet/registry/keys.ts'
import { FLEET_VERSION } from '#lib/fleet/version.ts'
import { type Client, RequestError } from './client.ts'
import type { Command } from './command.ts'
import { alsoForApps } from './commands/app-or-units.ts'
import { APP_COMMANDS } from './commands/apps.ts'
import { DASHBOARD_COMMAND } from './commands/dashboard.ts'
import { LISTING_COMMANDS } from './commands/listing.ts'
import { LOOK_COMMANDS } from './commands/look.ts'
import { REMOTE_COMMANDS } from './commands/remote.ts'
import { RESTART_COMMANDS } from './commands/restart.ts'
import { STATE_COMMANDS } from './commands/state.ts'
import { ApiClient } from './drivers/api.ts'
import { RegistryClient } from './drivers/etcd.ts'
import { patientApi } from './drivers/patience.ts'
import { tracedApi, tracedStore } from './drivers/trace.ts'
import { versionBanner } from './drivers/version.ts'
import { GLOBAL_FLAGS, readSettings, type Settings } from './fleetctl-flags.ts'
import { commandHelp, programHelp } from './help.ts'
import { Failure, type Io } from './io.ts'

const USAGE_STATUS = 2
const HELP_FLAG: FlagSpec = { names: ['help', 'h'], type: 'bool', usage: 'show this help' }

/** The commands in the order in which they came. One that is not named here is newer than all of them. */
const GENERATIONS = [
  'cat destroy events fd-forward journal list-machines list-unit-files list-units load restart ssh start status stop submit unload update version why',
  'apps dashboard deploy exec export logs rollback undeploy',
  'drain login logout run undrain',
  'alerts backup backups move recover restore',
]

const VERSION_COMMAND: Command = {
  name: 'version',
  effect: 'reads',
  summary: 'Print the version and exit',
  usage: '',
  description: 'Prints the version of fleetctl.\n\nfleetctl version',
  async run({ io }) {
    io.out(`fleetctl version ${FLEET_VERSION}\n`)
    return 0
  },
}

const VERIFY_COMMAND: Command = {
  name: 'verify',
  effect: 'reads',
  summary: 'DEPRECATED - No longer works',
  usage: 'UNIT',
  description: 'Units are not signed any more.',
  hidden: true,
  async run({ io }) {
    io.err('DEPRECATED - The signed/verified units feature is DEPRECATED and cannot be used.\n')
    return USAGE_STATUS
  },
}

export const COMMANDS: readonly Command[] = [
  ...APP_COMMANDS,
  DASHBOARD_COMMAND,
  ...LISTING_COMMANDS,
  ...LOOK_COMMANDS,
  ...REMOTE_COMMANDS,
  ...[...RESTART_COMMANDS, ...STATE_COMMANDS].map(alsoForApps),
  VERSION_COMMAND,
  VERIFY_COMMAND,
].sort((a, b) => (a.name < b.name ? -1 : 1))

/**
 * Runs a command line.
 *
 * @param words without the name of the program
 * @returns the status of the process
 */
export async function runProgram(words: readonly string[], io: Io): Promise<number> {
  try {
    return await runWords(words, io)
  } catch (error) {
    if (error instanceof Failure) {
      if (error.message !== '') io.err(`${error.message}\n`)
      return error.status
    }
    const line = error instanceof RequestError ? error.message : describeFailure(error)
    if (line === undefined) throw error
    io.err(`${line}\n`)
    return 1
  }
}

async function runWords(words: readonly string[], io: Io): Promise<number> {
  const [first] = words
  if (first === '--version' || first === '-v') return await VERSION_COMMAND.run({ io } as never)
  const { name, before, after } = splitCommand(words, io)
  const wantsHelp = before.some(isHelp)
  if (name === undefined || name === 'help' || wantsHelp) {
    if (name === undefined && !wantsHelp) checkGlobals(before, io)
    return help(name === 'help' ? after[0] : name, io)
  }
  const command = findCommand(name)
  if (after.some((word, at) => isHelp(word) && !isPassedOn(command, after, at)))
    return show(commandHelp(command, io.clusters?.shownFlags), io)
  const { flags, rest } = parse(command, [...before, ...after], io)
  for (const line of flags.overridden()) io.err(`WARNING: ${line}\n`)
  const settings = await settingsFor(command, flags, rest, io)
  let client: Client | undefined
  const connect = async (): Promise<Client> => {
    client ??= await open(settings, io)
    return client
  }
  try {
    const status = await command.run({ flags, words: rest, settings, io, connect })
    // The original ignores such words, so scripts may have them.
    if (status === 0 && command.usage === '' && rest.length > 0)
      io.err(
        `WARNING: ${command.name} takes no arguments, and has ignored ${JSON.stringify(rest.join(' '))}\n`,
      )
    return status
  } finally {
    client?.close()
  }
}

async function settingsFor(
  command: Command,
  flags: Flags,
  words: readonly string[],
  io: Io,
): Promise<Settings> {
  const chosen = await io.clusters?.choose(command, flags, words)
  if (chosen === undefined) return await readSettings(flags, io)
  // The user's variables are for another cluster.
  const settings = await readSettings(flags, { ...io, env: {} })
  const ssh = { ...settings.ssh, tunnel: chosen.name, access: chosen.access }
  return { ...settings, ssh, connect: { ...settings.connect, tunnel: chosen.name, ssh } }
}

function globalFlags(io: Io): FlagSpec[] {
  return [...(io.clusters?.flags ?? []), ...GLOBAL_FLAGS]
}

/** The cluster, through an API or by its registry. */
async function open(settings: Settings, io: Io): Promise<Client> {
  const { driver, keyPrefix, connect, isDebug } = settings
  if (driver === 'API') {
    const transport = await io.connect(connect)
    const traced = isDebug ? tracedApi(transport, io) : transport
    return new ApiClient(patientApi(traced, { io, timeoutMs: connect.timeoutMs }))
  }
  const store = await io.connectStore(connect)
  const client = new RegistryClient(isDebug ? tracedStore(store, io) : store, new Keys(keyPrefix), io.newId)
  try {
    io.err(versionBanner(await client.versions()))
  } catch (error) {
    client.close()
    throw error
  }
  return client
}

/** `checkGlobals` rejects bad flags on a command line without a command, which otherwise shows the help. */
function checkGlobals(words: readonly string[], io: Io): void {
  try {
    parseFlags(globalFlags(io), words)
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    throw new Failure(`${unknownFlag(error)}; run "fleetctl help" for a list of options`, USAGE_STATUS)
  }
}

/** The message of the flag parser in fleetctl's words. */
function unknownFlag({ message }: FlagError): string {
  return message.replace(/^flag provided but not defined: -/, 'unknown flag: --')
}

/** The first word that is neither a flag nor the value of one is the command. */
function splitCommand(
  words: readonly string[],
  io: Io,
): {
  name: string | undefined
  before: string[]
  after: string[]
} {
  for (let at = 0; at < words.length; at++) {
    const word = words[at]!
    if (!word.startsWith('-') || word.length < 2)
      return { name: word, before: words.slice(0, at), after: words.slice(at + 1) }
    const spec = globalFlags(io).find(({ names }) => names.includes(/^--?([^=]+)/.exec(word)?.[1] ?? ''))
    if (spec !== undefined && spec.type !== 'bool' && !word.includes('=')) at++
  }
  return { name: undefined, before: [...words], after: [] }
}

function findCommand(name: string): Command {
  const exact = COMMANDS.find(command => command.name === name)
  if (exact !== undefined) return exact
  const all = COMMANDS.filter(command => command.hidden !== true && command.name.startsWith(name))
  const firstRank = Math.min(...all.map(rankOf))
  const matching = all.filter(command => rankOf(command) === firstRank)
  if (matching.length === 1) return matching[0]!
  const hint =
    matching.length > 1
      ? `it may be ${matching.map(command => command.name).join(', ')}`
      : 'run "fleetctl help" for a list of commands'
  throw new Failure(`unknown command ${JSON.stringify(name)} for "fleetctl"; ${hint}`, USAGE_STATUS)
}

/** Scripts abbreviate commands, such as `de` for destroy and `und` for undeploy, so a newer command yields to an older. */
function rankOf({ name }: Command): number {
  const rank = GENERATIONS.findIndex(names => names.split(' ').includes(name))
  return rank === -1 ? GENERATIONS.length : rank
}

function parse(command: Command, words: readonly string[], io: Io): ReturnType<typeof parseFlags> {
  const specs = [...(command.flags ?? []), ...globalFlags(io), HELP_FLAG]
  try {
    // Flags within a remote command belong to that command.
    if (command.passesOn === true) return parseFlags(specs, words)
    const parsed = parseFlags(specs, flagsFirst(specs, words))
    const stray = parsed.rest.find(word => /^--?[a-zA-Z]/.test(word))
    if (stray !== undefined) throw new FlagError(`unknown flag: ${stray}`)
    return parsed
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    throw new Failure(
      `${unknownFlag(error)}; run "fleetctl help ${command.name}" for its options`,
      USAGE_STATUS,
    )
  }
}

function isHelp(word: string): boolean {
  return ['--help', '-help', '-h', '--h'].includes(word)
}

/** `isPassedOn` tells whether a word belongs to a command that is run elsewhere. */
function isPassedOn(command: Command, words: readonly string[], at: number): boolean {
  return command.passesOn === true && words.slice(0, at).some(word => word === '--' || !word.startsWith('-'))
}

function help(name: string | undefined, io: Io): number {
  const globals = io.clusters?.shownFlags
  return show(
    name === undefined ? programHelp(COMMANDS, globals) : commandHelp(findCommand(name), globals),
    io,
  )
}

function show(text: string, io: Io): number {
  io.out(text)
  return 0
}
