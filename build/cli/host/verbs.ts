// fleetctl on the user's computer, where it finds its cluster by itself.

import { existsSync } from 'node:fs'
import type { FlagSpec, Flags } from '#lib/cli/flags.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import type { Command } from '../../../daemons/fleetctl/command.ts'
import { GLOBAL_FLAGS } from '../../../daemons/fleetctl/fleetctl-flags.ts'
import { endWithReader, processIo } from '../../../daemons/fleetctl/host/process.ts'
import { type Clusters, Failure, type Io } from '../../../daemons/fleetctl/io.ts'
import { COMMANDS, runProgram } from '../../../daemons/fleetctl/program.ts'
import { asCalled, IN_CHECKOUT } from '../calling.ts'
import { UsageError } from '../command.ts'
import { advise, type Caller, VERBS } from '../verbs.ts'
import { SshAccess } from './access.ts'
import { type Choice, chooseCluster, flagsFor, folderHint, standWhereTyped } from './choice.ts'
import { entriesOf, type Found } from './entries.ts'

/**
 * How the user has started the program:
 * - `verb`, as `orlop deploy`, never leaves the cluster that it has chosen;
 * - `relayed`, as `orlop cluster fleetctl`, also takes fleetctl's own flags for another endpoint there;
 * - `fleetctl` chooses only if the user has set no endpoint or tunnel.
 */
export type Form = 'verb' | 'relayed' | 'fleetctl'

const FLAGS: readonly FlagSpec[] = [
  {
    names: ['cluster'],
    type: 'string',
    placeholder: 'DIR',
    usage:
      "the cluster's folder; default: ORLOP_CLUSTER, else cluster/ here or above, else the virtual machines",
    isRepeatable: true,
  },
  { names: ['local'], type: 'bool', usage: 'the virtual machines on this computer, also beside a folder' },
]
/** These flags, and their variables, name a cluster by its address. */
const ADDRESSING = ['endpoint', 'tunnel', 'driver']
/** These lines of a page name the program, and are not to be typed. */
const HELP_TITLE = /^\tfleetctl (?=\S+ (- |\[options\]))/gm
/** A user who types one of these verbs alone may mean the virtual machines. */
const FOR_MACHINES: Readonly<Record<string, string>> = { start: 'up', stop: 'halt', restart: 'reload' }
const OWN_FLEET = '/var/run/fleet.sock'
/** The output of these is the user's own text, or data. */
const VERBATIM = ['logs', 'journal', 'cat', 'events', 'export', 'cp']

/** `runFleetctl` runs a command line of fleetctl, and returns its status. */
export async function runFleetctl(form: Form, words: string[]): Promise<number> {
  standWhereTyped()
  endWithReader()
  const io: Io = {
    ...processIo(),
    runApps: async (name, context) =>
      (await import('../../../daemons/fleetctl/apps/host/run.ts')).runApps(name, context),
    runDashboard: async context =>
      (await import('../../../daemons/fleetctl/dashboard/host/run.ts')).runDashboard(context),
  }
  const status = await runProgram(words, new Chooser(form, io).io)
  // A pipe may not have taken a long answer yet.
  await new Promise(resolve => process.stdout.write('', resolve))
  return status
}

class Chooser implements Clusters {
  readonly flags = FLAGS
  readonly shownFlags: readonly FlagSpec[]
  readonly io: Io
  readonly #form: Form
  #caller: Caller
  #isVerbatim = false

  constructor(form: Form, io: Io) {
    const orlop = form === 'fleetctl' ? undefined : process.env.ORLOP_COMMAND || IN_CHECKOUT
    this.#form = form
    this.shownFlags = [
      ...FLAGS,
      ...GLOBAL_FLAGS.filter(({ names }) => form !== 'verb' || names[0] === 'debug'),
    ]
    this.#caller = { orlop, kind: undefined, flags: [] }
    const out = (text: string) => io.out(this.#isVerbatim ? text : this.advise(text))
    this.io = { ...io, out, err: text => io.err(this.advise(text)), clusters: this }
  }

  advise(text: string): string {
    const names = COMMANDS.map(({ name }) => name)
    const titled = this.#form === 'verb' ? text.replace(HELP_TITLE, '\torlop ') : text
    return advise(this.#caller, names, asCalled(this.#caller.orlop ?? 'orlop', titled))
  }

  async choose(command: Command, flags: Flags, operands: readonly string[]): ReturnType<Clusters['choose']> {
    const isOn = (name: string) => flags.find(name)?.type === 'bool' && flags.on(name)
    this.#isVerbatim = VERBATIM.includes(command.name) || isOn('json') || isOn('print')
    if (isOn('print') || command.name === 'version') return undefined
    try {
      const other = this.#form === 'verb' && operands.length === 0 && FOR_MACHINES[command.name]
      if (other)
        throw new UsageError(
          `${command.name}: name an app`,
          `for virtual machines run \`npm run orlop -- ${other}\``,
        )
      const choice = await this.#choice(flags)
      if (choice && command.passesOn) refuseLateChoice(command, flags, operands)
      const found = choice && (await this.#find(choice, command, flags))
      if (choice === undefined || found === undefined) return undefined
      this.#caller = { ...this.#caller, kind: choice.kind, flags: await flagsFor(choice) }
      delete process.env.FLEETCTL_APPS_ENDPOINT
      // `orlop fleetctl` has always meant the virtual machines, and says so only where there is a folder too.
      const isPlain = this.#form === 'relayed' && choice.kind === 'local' && this.#caller.flags.length === 0
      if (command.effect !== 'reads' && !isPlain) this.io.err(`cluster: ${found.name}\n`)
      const entries = flags.given('tunnel') ? startingAt(flags.text('tunnel'), found) : found.entries
      return { name: found.name, access: new SshAccess(entries, line => this.io.err(`note: ${line}\n`)) }
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      const prefix = this.#form === 'fleetctl' ? '' : 'orlop: '
      throw new Failure(`${prefix}${describeFailure(error)}`, error instanceof UsageError ? 2 : 1)
    }
  }

  async #choice(flags: Flags): Promise<Choice | undefined> {
    const [cluster, second] = new Set(flags.all('cluster'))
    if (second !== undefined) throw new UsageError('--cluster is given twice', 'give it once')
    const isNamed = cluster !== undefined || flags.on('local')
    const addressing = ADDRESSING.find(name => flags.given(name))
    if (addressing !== undefined && (this.#form === 'verb' || (this.#form === 'fleetctl' && isNamed)))
      throw new UsageError(
        `--${addressing} could lead to another cluster`,
        this.#form === 'verb' ? 'leave it out, or give it to the program fleetctl' : 'leave it out',
      )
    if (this.#form !== 'fleetctl') refuseKeptByNpm()
    else if (!isNamed && (addressing !== undefined || hasOwnEndpoint())) return undefined
    return await chooseCluster({ cluster, isLocal: flags.on('local') })
  }

  async #find(choice: Choice, { name }: Command, flags: Flags): Promise<Found | undefined> {
    if (choice.kind === 'folder') return await entriesOf(choice.path)
    const found = await (await import('./local-entries.ts')).localEntries()
    if (found !== undefined || (this.#form === 'fleetctl' && !flags.on('local'))) return found
    const start = 'start them with `npm start`'
    const servers = await folderHint(VERBS.includes(name) ? name : `cluster fleetctl ${name}`)
    if (flags.on('local'))
      throw new UserError('no machine of a cluster runs', servers ? `${start}, or ${servers}` : start)
    const tunnel = process.env.FLEETCTL_TUNNEL ? '; only the program fleetctl reads FLEETCTL_TUNNEL' : ''
    throw new UserError(
      'there is no cluster/ here or above in a git repository, and no virtual machine runs',
      `name the cluster's folder with --cluster DIR, or start machines with \`npm start\`${tunnel}`,
    )
  }
}

function hasOwnEndpoint(): boolean {
  const variables = [...ADDRESSING, 'apps_endpoint'].map(name => `FLEETCTL_${name.toUpperCase()}`)
  return variables.some(name => process.env[name]) || existsSync(OWN_FLEET)
}

/** In `exec shop web ls --cluster staging` the flag is for `ls`, and the command would run in production. */
function refuseLateChoice({ name }: Command, flags: Flags, operands: readonly string[]): void {
  const own = operands.includes('--') ? operands.slice(0, operands.indexOf('--')) : operands
  const late = own.find(word => /^--(cluster(=|$)|local$)/.test(word))?.split('=')[0]
  if (late !== undefined && !flags.given('cluster') && !flags.given('local'))
    throw new UsageError(
      `${name}: ${late} would go to the remote command`,
      'write it first to choose the cluster, or write -- before that command',
    )
}

function startingAt(address: string, { name, entries }: Found): Found['entries'] {
  const first = entries.find(entry => entry.address === address)
  if (first === undefined) throw new UsageError(`--tunnel names no machine of ${name}`, 'leave it out')
  return [first, ...entries.filter(entry => entry !== first)]
}

/** In `npm run orlop deploy --local`, npm keeps the flag, and reads that one as `--no-global`. */
function refuseKeptByNpm(): void {
  const { npm_lifecycle_event, npm_config_cluster, npm_config_global, npm_config_dry_run } = process.env
  const kept = [
    npm_config_cluster && 'cluster',
    npm_config_global === '' && 'local',
    npm_config_dry_run && 'dry-run',
  ]
  const name = npm_lifecycle_event === 'orlop' && kept.find(Boolean)
  if (name)
    throw new UsageError(
      `npm took --${name} for itself, so nothing was done`,
      'to pass flags on, write -- before the first one',
    )
}
