import { setFlagsFromString } from 'node:v8'
import { FlagError, type FlagSpec, parseFlags } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { armFailpoints } from '#lib/host/failpoint.ts'
import { Engine } from './host/engine.ts'
import { judgeBoot } from './host/judge.ts'
import { Machine } from './host/machine.ts'
import { UpdateService } from './host/service.ts'
import { Store } from './host/store.ts'
import { describeStatus, type Status } from './status.ts'

const FLAGS: readonly FlagSpec[] = [
  { names: ['judge'], type: 'bool', usage: 'record the outcome of the last update, and exit' },
  { names: ['now'], type: 'bool', usage: 'check for an update without D-Bus, and exit when it is installed' },
  { names: ['from'], type: 'string', usage: 'with -now: a folder with releases, in place of MIRROR' },
  { names: ['target'], type: 'string', usage: 'with -now: this version' },
  { names: ['root'], type: 'string', default: '/', usage: 'folder that replaces the machine, for tests' },
  { names: ['esp'], type: 'string', usage: 'folder that replaces the boot partition, for tests' },
  { names: ['help', 'h'], type: 'bool', usage: 'this text' },
]
const HELP = `update_engine: installs new versions of the system into the inactive slot

usage: update_engine [flags]

It is started by a timer and by calls on the system bus, and exits when it is idle. To control it, use
update_engine_client. Settings are in /etc/coreos/update.conf.

flags:
`

/**
 * The program `update_engine`.
 *
 * @param args without the name of the program
 * @returns the status of the process: 0 done, 1 when an update that was asked for failed, 2 for wrong flags
 */
export async function main(args: string[]): Promise<number> {
  armFailpoints(process.env)
  // Assembling an image creates many short-lived objects. V8's young generation is kept from growing, so that the agent
  // takes no memory from the containers.
  setFlagsFromString('--semi-space-growth-factor=1')
  const { flags, rest } = readFlags(args)
  for (const line of flags.overridden()) process.stderr.write(`warning: ${line}\n`)
  if (flags.on('help')) {
    process.stdout.write(`${HELP}${describeFlags(FLAGS).join('\n')}\n`)
    return 0
  }
  if (rest.length > 0) throw new UserError(`unexpected argument '${rest[0]}'`, 'see update_engine -help')
  const log = (line: string): void => void process.stderr.write(`${line}\n`)
  const machine = new Machine(flags.text('root'), flags.text('esp') || undefined)
  const store = new Store(machine, log)
  await store.prepare()
  if (flags.on('judge')) {
    await judgeBoot(machine, store, log)
    return 0
  }
  let service: UpdateService | undefined
  const isAlone = flags.on('now')
  const changed = (status: Status): void => {
    if (isAlone) process.stdout.write(describeStatus(status))
    else service?.tell(status)
  }
  const engine = new Engine({ machine, store, status: await store.readStatus(), log, changed })
  const ended = new AbortController()
  for (const signal of ['SIGTERM', 'SIGINT'] as const)
    process.once(signal, () => {
      engine.stop()
      ended.abort()
    })
  if (isAlone) {
    await engine.check({
      isOnDemand: true,
      from: flags.text('from') || undefined,
      target: flags.text('target') || undefined,
    })
    return engine.status.hasFailed ? 1 : 0
  }
  service = await UpdateService.start(engine, log, process.env)
  if (service === undefined) return 0
  // Our timer calls by the bus. A user's own timer may start this unit directly, and systemd then names it.
  if (process.env.TRIGGER_UNIT?.endsWith('.timer')) service.begin({ isOnDemand: false })
  await service.untilIdle(ended.signal)
  return 0
}

function readFlags(args: readonly string[]) {
  try {
    return parseFlags(FLAGS, args)
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    throw new UserError(error.message, 'see update_engine -help')
  }
}

// Tests run this file directly. In the binary, the entry point calls `main`.
if (import.meta.main)
  void main(process.argv.slice(2)).then(
    status => process.exit(status),
    (error: unknown) => {
      const line = describeFailure(error) ?? (error instanceof Error ? error.stack : String(error))
      process.stderr.write(`update_engine: ${line}\n`)
      process.exit(1)
    },
  )
