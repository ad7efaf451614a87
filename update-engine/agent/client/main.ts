import { CONSENT_FLAGS, mayAct } from '#lib/cli/consent.ts'
import { FlagError, type FlagSpec, type Flags, parseFlags } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { busPlaces } from '#lib/dbus/address.ts'
import { type BusConnection, connectBus } from '#lib/dbus/host/connection.ts'
import { callPatiently } from '#lib/dbus/host/patient.ts'
import { DBusError, type DBusValue } from '#lib/dbus/types.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { processAsker } from '#lib/host/ask.ts'
import { requirementOf } from '#lib/update-conf/keys.ts'
import { BUS_NAME, INTERFACE, OBJECT } from '../bus.ts'
import { describeStatus, type Status } from '../status.ts'

const FLAGS: readonly FlagSpec[] = [
  { names: ['status'], type: 'bool', usage: "print the agent's status" },
  { names: ['json'], type: 'bool', usage: 'with -status: all details, as JSON' },
  { names: ['check_for_update'], type: 'bool', usage: 'look for an update, and do not wait' },
  {
    names: ['scheduled'],
    type: 'bool',
    usage: 'with -check_for_update: as the timer does, so waves and stages count',
  },
  { names: ['update'], type: 'bool', usage: 'look for an update and wait until it is installed' },
  { names: ['from'], type: 'string', placeholder: 'DIR', usage: 'with -update: take it from this folder' },
  {
    names: ['target'],
    type: 'string',
    placeholder: 'VERSION',
    usage: 'with -update: this version, or a prefix such as 1.4.',
  },
  { names: ['allow-downgrade'], type: 'bool', usage: 'with -update and -target: a lower version too' },
  {
    names: ['retry'],
    type: 'bool',
    usage: 'with -update: also a version that failed here, or was left by hand',
  },
  { names: ['watch_for_updates'], type: 'bool', usage: 'print each change until it is interrupted' },
  {
    names: ['reset_status'],
    type: 'bool',
    usage: 'cancel an update that waits for the restart; it is not taken again',
  },
  ...CONSENT_FLAGS,
  { names: ['help', 'h'], type: 'bool', usage: 'this text' },
]
const HELP = `update_engine_client: asks update_engine to look for new versions of the system

usage: update_engine_client -status
       sudo update_engine_client -update [-from=DIR] [-target=VERSION] [-retry]
       sudo update_engine_client -reset_status

flags:
`
/** The actions in their order of precedence, each with the flags that apply to it. */
const ACTIONS: Readonly<Record<string, readonly string[]>> = {
  reset_status: ['dry-run', 'yes'],
  check_for_update: ['scheduled', 'dry-run', 'yes'],
  watch_for_updates: [],
  update: ['from', 'target', 'allow-downgrade', 'retry', 'dry-run', 'yes'],
  status: ['json'],
}
const SHOW_MS = 5_000
const POLL_MS = 250
/** The agent gives way to all other programs. Its unit allows it this long to start. */
const ANSWER_MS_MAX = 10 * 60_000

/**
 * The program `update_engine_client`.
 *
 * @param args without the name of the program
 * @returns the status of the process: 0 done, 1 when the update failed, 2 for wrong flags
 */
export async function main(args: string[]): Promise<number> {
  const { flags, rest } = readFlags(args)
  for (const line of flags.overridden()) process.stderr.write(`warning: ${line}\n`)
  if (flags.on('help')) {
    process.stdout.write(`${HELP}${describeFlags(FLAGS).join('\n')}\n`)
    return 0
  }
  if (rest.length > 0)
    throw new UserError(`unexpected argument '${rest[0]}'`, 'see update_engine_client -help')
  noteIgnored(flags)
  const places = busPlaces(process.env, process.getuid!(), false).filter(({ isPeer }) => !isPeer)
  const bus = await connectBus(places)
  const client = new Client(bus)
  try {
    const action = actionOf(flags)
    if (action !== undefined && ACTIONS[action]!.includes('dry-run')) {
      const caution = { isDryRun: flags.on('dry-run'), isYes: flags.on('yes') }
      const plan = async () => planOf(action, flags, await client.status())
      if (!(await mayAct(processAsker(), caution, plan))) return 0
    }
    if (flags.on('reset_status')) await client.call('ResetStatus')
    else if (flags.on('check_for_update'))
      await client.call(flags.on('scheduled') ? 'AttemptScheduledUpdate' : 'AttemptUpdate')
    else if (flags.on('watch_for_updates')) await client.watch()
    else if (flags.on('update')) {
      const words = ['from', 'target'].flatMap(name =>
        flags.text(name) === '' ? [] : [[name, flags.text(name)]],
      )
      for (const name of ['allow-downgrade', 'retry']) if (flags.on(name)) words.push([name, 'true'])
      noteTarget(flags.text('target'))
      return await client.update(words)
    } else if (flags.on('status')) {
      const status = await client.status()
      process.stdout.write(flags.on('json') ? `${JSON.stringify(status)}\n` : describeStatus(status))
      if (!flags.on('json')) noteWhy(status)
    } else {
      process.stderr.write(`${HELP}${describeFlags(FLAGS).join('\n')}\n`)
      return 2
    }
    return 0
  } finally {
    bus.close()
  }
}

/** A target that matches no version is a way to check without installing, so it is named and not refused. */
function noteTarget(target: string): void {
  const requirement = requirementOf('TARGET', target)
  if (requirement !== undefined)
    process.stderr.write(`warning: no version matches -target=${target}: it must be ${requirement}\n`)
}

/** The answer to `GetDetails`. Older agents send no warnings. */
type Details = Status & { isBusy: boolean; warnings?: string[] }

/** `Client` calls the agent's methods. The bus starts the agent if it is not running. */
class Client {
  readonly #bus: BusConnection

  constructor(bus: BusConnection) {
    this.#bus = bus
  }

  /** Each method can safely be called again. */
  async call(member: string, signature = '', body: readonly DBusValue[] = []): Promise<readonly DBusValue[]> {
    const call = { destination: BUS_NAME, path: OBJECT, interface: INTERFACE, member, signature, body }
    try {
      return await callPatiently(this.#bus, call, ANSWER_MS_MAX, () =>
        note('waiting for update_engine to start'),
      )
    } catch (error) {
      if (!(error instanceof Error)) throw error
      if (!(error instanceof DBusError))
        throw new UserError(
          `update_engine does not answer: ${error.message}`,
          'see journalctl -u update-engine',
        )
      if (error.errorName.endsWith('.AccessDenied')) throw new UserError('only root can do this', 'use sudo')
      throw new UserError(error.message)
    }
  }

  async status(): Promise<Details> {
    const [text] = await this.call('GetDetails')
    return JSON.parse(String(text))
  }

  /** `update` requests an update, waits for it to end, and prints its progress periodically. */
  async update(words: readonly string[][]): Promise<number> {
    if (words.length === 0) await this.call('AttemptUpdate')
    else await this.call('AttemptUpdateWith', 'a{ss}', [words])
    let shown = Number.NEGATIVE_INFINITY
    for (;;) {
      const status = await this.status()
      const isAtRest = status.operation === 'IDLE' || status.operation === 'UPDATED_NEED_REBOOT'
      // A busy agent at rest is between another check and ours.
      const isOver = isAtRest && !status.isBusy
      // The bus has started a new agent, which shows the status that the last one left.
      if (!isAtRest && !status.isBusy)
        throw new UserError('update_engine exited during the update', 'run this again to resume it')
      if (isOver || performance.now() - shown >= SHOW_MS) {
        shown = performance.now()
        process.stdout.write(describeStatus(status))
      }
      if (isOver) {
        noteWhy(status)
        return status.hasFailed ? 1 : 0
      }
      await new Promise(resolve => setTimeout(resolve, POLL_MS))
    }
  }

  async watch(): Promise<void> {
    await this.#bus.addMatch(`type='signal',interface='${INTERFACE}',path='${OBJECT}'`)
    this.#bus.onSignal(({ member, body }) => {
      if (member !== 'StatusUpdate') return
      const [time, progress, operation, version, size] = body
      note(`Got status update: ${time}, ${Number(progress).toFixed(6)}, ${operation}, ${version}, ${size}`)
    })
    await new Promise<void>(resolve => this.#bus.onClose(resolve))
    throw new UserError('the connection to the system bus was closed')
  }
}

function actionOf(flags: Flags): string | undefined {
  return Object.keys(ACTIONS).find(name => flags.on(name))
}

/** Only a check finds the version, and the agent installs what it finds. So the plan names what is asked for. */
function planOf(action: string, flags: Flags, { operation, newVersion }: Status): string[] {
  if (action === 'reset_status') {
    const update =
      operation === 'UPDATED_NEED_REBOOT' ? `version ${newVersion}, which waits` : 'any update that waits'
    return [`To cancel: ${update} for the restart; it is not taken again`]
  }
  const [from, target] = action === 'update' ? [flags.text('from'), flags.text('target')] : ['', '']
  const lower = action === 'update' && flags.on('allow-downgrade') ? ', even a lower one' : ''
  return [
    `To install: ${target === '' ? 'a newer version' : `version ${target}`}${lower}, if ${from || 'the channel'} offers it, into the other slot`,
    'To restart: this machine after that, unless its reboot strategy is off',
  ]
}

function noteIgnored(flags: Flags): void {
  const action = actionOf(flags)
  if (action === undefined) return
  for (const name of FLAGS.map(({ names }) => names[0]!))
    if (name !== action && flags.given(name) && !ACTIONS[action]!.includes(name))
      note(`warning: -${name} is ignored with -${action}`)
}

function noteWhy({ reason, warnings = [] }: Details): void {
  for (const warning of warnings) note(`warning: ${warning}`)
  if (reason !== '') note(reason)
}

function note(line: string): void {
  process.stderr.write(`${line}\n`)
}

function readFlags(args: readonly string[]) {
  try {
    return parseFlags(FLAGS, args)
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    throw new UserError(error.message, 'see update_engine_client -help')
  }
}

// Tests run this file directly. In the binary, the entry point calls `main`.
if (import.meta.main)
  void main(process.argv.slice(2)).then(
    status => process.exit(status),
    (error: unknown) => {
      const line = describeFailure(error) ?? (error instanceof Error ? error.stack : String(error))
      process.stderr.write(`update_engine_client: ${line}\n`)
      process.exit(1)
    },
  )
