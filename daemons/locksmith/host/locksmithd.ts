import { FlagError, type FlagSpec, parseFlags } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { describeFailure } from '#lib/errors.ts'
import { type Config, readConfig } from '../core/config.ts'
import { Daemon } from '../core/daemon.ts'
import type { Strategy } from '../core/decide.ts'
import { type Environment, FLAGS, readStore, type StoreSettings } from '../core/locksmith-flags.ts'
import { VERSION } from '../ctl/program.ts'
import { lookAtUnits } from './bus.ts'
import { Coordinator } from './coordinator.ts'
import { withUpdateConf } from './update-conf.ts'
import { LocalWorld } from './world.ts'

const ALL_FLAGS: readonly FlagSpec[] = [
  ...FLAGS,
  {
    names: ['update-conf'],
    type: 'string',
    placeholder: 'files',
    usage: 'read settings from these files too; comma-separated, the first wins',
  },
  { names: ['help', 'h'], type: 'bool', usage: 'this text' },
]
const HELP = `locksmithd: restarts this machine for an update when the others of the cluster can spare it

usage: locksmithd [flags]

It is started when an update waits for the restart, and exits when there is nothing to wait for. REBOOT_STRATEGY in
/etc/coreos/update.conf says how; each flag can be set by a variable, -etcd-cafile by LOCKSMITHD_ETCD_CAFILE. To manage
the lock, use locksmithctl.

flags:
`

/**
 * The daemon `locksmithd`: restarts the machine when an update waits for it and others can spare it, and gives the lock
 * back afterwards. It ends when there is nothing to wait for.
 *
 * @param args without the name of the program
 * @returns the status of the process: 1 for invalid settings, 2 for an invalid command line
 */
export async function main(args: string[]): Promise<number> {
  try {
    const { flags, rest } = parseFlags(ALL_FLAGS, args)
    for (const line of flags.overridden()) process.stderr.write(`warning: ${line}\n`)
    if (flags.on('help')) {
      process.stdout.write(`${HELP}${describeFlags(ALL_FLAGS).join('\n')}\n`)
      return 0
    }
    if (flags.on('version')) {
      process.stdout.write(`locksmithd version ${VERSION}\n`)
      return 0
    }
    const { env, config, problem } = await read(flags.text('update-conf').split(',').filter(Boolean))
    const store = readStore(flags, args.slice(0, args.length - rest.length), env, 'LOCKSMITHD')
    const strategy = await strategyOf(config, store)
    const coordinator = await Coordinator.open(strategy)
    const world = new LocalWorld({ env: process.env, coordinator })
    const daemon = new Daemon(world, { strategy, store, window: config.window })
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => daemon.stop())
    await daemon.run()
    world.close()
    await coordinator.close()
    if (problem === undefined) return 0
    throw problem
  } catch (error) {
    const line = error instanceof FlagError ? error.message : describeFailure(error)
    if (line === undefined) throw error
    process.stderr.write(`locksmithd: ${line}\n`)
    return error instanceof FlagError ? 2 : 1
  }
}

/** `read` turns restarts off if the settings are invalid, so that a lock from before is still released. */
async function read(
  files: readonly string[],
): Promise<{ env: Environment; config: Config; problem?: unknown }> {
  let env: Environment = process.env
  try {
    env = await withUpdateConf(env, files, line => process.stderr.write(`locksmithd: ${line}\n`))
    return { env, config: readConfig(env) }
  } catch (problem) {
    return { env, config: { strategy: 'off', window: undefined }, problem }
  }
}

async function strategyOf({ strategy }: Config, { api }: StoreSettings): Promise<Strategy> {
  if (strategy !== 'best-effort') return strategy
  const { units } = await lookAtUnits(process.env, ['etcd.service'])
  // A cluster that has moved to an etcd on other machines must not begin to restart all at once.
  const found = units[0]?.state === 'inactive' && api !== 3 ? 'reboot' : 'etcd-lock'
  process.stderr.write(`locksmithd: the strategy best-effort is obsolete, and is treated as ${found} here\n`)
  return found
}

// Called as a file of its own, as tests do; in the binary, its entry calls `main`.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
