import { DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Cluster } from '../../vm/cluster/host/cluster.ts'
import { TimeoutError, unlessAborted } from '../../vm/machine/host/deadline.ts'
import { forgetMemory, Machine } from '../../vm/machine/host/machine.ts'
import type { Arguments, CliContext, Command, Plan } from '../command.ts'
import {
  CONFIG_FLAG,
  lookUp,
  machineNames,
  type NamedMachine,
  namedMachines,
  notRunning,
  openCluster,
  openMachine,
  openTools,
  stopShared,
} from './machines.ts'

/** The maximum number of machines in a cluster. */
export const NAMES_MAX = 50

/**
 * The machines that the command line names, each once, else all.
 *
 * @throws UserError that lists the machines when a named one does not exist
 */
export async function existingMachines(parsed: Arguments): Promise<NamedMachine[]> {
  const names = await machineNames()
  const operands = [...new Set(parsed.operands)]
  const missing = operands.find(name => !names.includes(name))
  if (missing === undefined) return await namedMachines({ ...parsed, operands })
  const hint = names.length === 0 ? undefined : `the machines are ${names.join(', ')}`
  throw new UserError(`there is no machine ${missing}`, hint)
}

/** Presses the power button; a guest that does not react in time is cut off. */
export async function shutDown(machine: Machine, context: CliContext): Promise<void> {
  const task = context.progress.begin(`Shutting ${machine.name} down`)
  try {
    // A paused machine cannot react.
    await machine.cont()
    await unlessAborted(machine.powerdown(), context.signal)
    task.end()
  } catch (error) {
    if (!(error instanceof TimeoutError)) throw error
    await machine.quit()
    task.end('no response, powered off')
  }
}

async function withMachine(
  named: NamedMachine,
  context: CliContext,
  act: (machine: Machine) => Promise<void>,
): Promise<void> {
  await using machine = await openMachine(named, context)
  await act(machine)
}

/** Runs `act` concurrently on the named machines, or on all. */
async function withEach(parsed: Arguments, act: (named: NamedMachine) => Promise<void>): Promise<number> {
  const results = await Promise.allSettled((await existingMachines(parsed)).map(act))
  const failed = results.find(result => result.status === 'rejected')
  if (failed !== undefined) throw failed.reason
  return 0
}

/** `planFor` says what a command does to the named machines, or to all. A later command undoes it, so it asks nothing. */
async function planFor(parsed: Arguments, line: (names: string) => string): Promise<Plan> {
  const names = (await existingMachines(parsed)).map(({ name }) => name)
  return { lines: [line(names.join(', '))], asks: false }
}

async function halt(named: NamedMachine, force: boolean, context: CliContext): Promise<void> {
  const found = await lookUp(named.folder)
  if (found === undefined) throw notRunning(named.name, false)
  if (!found.running) {
    if (force) await forgetMemory(named.folder)
    context.print(`Machine ${named.name} is not running.`)
    return
  }
  await withMachine(named, context, async machine => {
    if (force) await machine.quit()
    else await shutDown(machine, context)
    context.print(`Machine ${named.name} is down.`)
  })
}

export const haltCommand: Command = {
  name: 'halt',
  summary: 'shut machines down and keep their disks',
  usage: '[NAME]... [--force]',
  flags: { force: { type: 'boolean', help: 'power off without a clean shutdown' } },
  operands: { min: 0, max: NAMES_MAX },
  completes: 'machines',
  examples: [
    ['npm run orlop -- halt && npm run orlop -- up', 'stops all machines, and starts them again'],
    ['npm run orlop -- halt core-02', 'stops one machine'],
  ],
  plan: parsed =>
    planFor(parsed, names =>
      parsed.set('force')
        ? `This powers off ${names} without a clean shutdown, and discards any saved memory.`
        : `This shuts down ${names}.`,
    ),
  async run(parsed, context) {
    const status = await withEach(parsed, named => halt(named, parsed.set('force'), context))
    await stopShared()
    return status
  },
}

export const suspendCommand: Command = {
  name: 'suspend',
  summary: 'pause machines and keep their state',
  usage: '[NAME]... [--to-disk]',
  flags: {
    'to-disk': {
      type: 'boolean',
      help: 'save their memory to disk, which frees it and survives a reboot of this host',
    },
  },
  operands: { min: 0, max: NAMES_MAX },
  completes: 'machines',
  examples: [
    ['npm run orlop -- suspend core-01', 'pauses core-01 until `resume`'],
    ['npm run orlop -- suspend --to-disk', 'saves all machines to disk'],
  ],
  plan: parsed =>
    planFor(parsed, names =>
      parsed.set('to-disk') ? `This saves ${names} to disk.` : `This pauses ${names}.`,
    ),
  async run(parsed, context) {
    const status = await withEach(parsed, named =>
      withMachine(named, context, async machine => {
        const task = parsed.set('to-disk') ? context.progress.begin(`Saving ${machine.name}`) : undefined
        await (task === undefined ? machine.stop() : machine.save())
        task?.end()
        context.print(`Machine ${machine.name} is suspended.`)
      }),
    )
    if (parsed.set('to-disk')) await stopShared()
    return status
  },
}

export const resumeCommand: Command = {
  name: 'resume',
  summary: 'resume suspended machines',
  usage: '[NAME]...',
  flags: { config: CONFIG_FLAG },
  operands: { min: 0, max: NAMES_MAX },
  completes: 'machines',
  examples: [['npm run orlop -- resume core-01', 'continues where it was suspended']],
  plan: parsed => planFor(parsed, names => `This resumes ${names}.`),
  async run(parsed, context) {
    await shareForSaved(await existingMachines(parsed), await openCluster(parsed, context))
    return await withEach(parsed, async named => {
      await wake(named, context)
      context.print(`Machine ${named.name} is running.`)
    })
  },
}

/** Resumes a machine, however it was suspended. */
async function wake(named: NamedMachine, context: CliContext): Promise<void> {
  const found = await lookUp(named.folder)
  if (found?.record.isSaved && !found.running) return await wakeSaved(named, context)
  await withMachine(named, context, async machine => {
    const status = await machine.status()
    if (status !== 'paused' && status !== 'running')
      throw new UserError(`cannot resume machine ${machine.name}: its state in QEMU is ${status}`)
    await machine.cont()
  })
}

/** Starts the cluster's shared services if one of these machines was suspended to disk: no other may be running. */
export async function shareForSaved(machines: readonly NamedMachine[], cluster: Cluster): Promise<void> {
  const found = await Promise.all(machines.map(({ folder }) => lookUp(folder)))
  const saved = machines.filter((_, at) => found[at]?.record.isSaved && !found[at].running)
  const members = saved.map(({ name }) => cluster.member(name)).filter(member => member !== undefined)
  if (members.length > 0) await cluster.share(members)
}

/** Resumes a machine that was suspended to disk. The shared services must be running. */
export async function wakeSaved({ name, folder }: NamedMachine, context: CliContext): Promise<void> {
  const { host } = await openTools(context, (await lookUp(folder))?.record.arch ?? DEFAULT_ARCH)
  const machine = await Machine.resume(folder, host, 'detached').catch((error: unknown) => {
    if (!(error instanceof UserError)) throw error
    const way = `\`npm run orlop -- halt --force ${name}\` discards its saved memory, and \`up\` boots it`
    throw new UserError(`cannot resume machine ${name}: ${error.message}`, way)
  })
  // The guest's clock stopped while it was suspended, and would next be synchronised with the host in half an hour.
  // The machine runs even if this fails.
  await machine.ssh.exec('sudo systemctl try-restart systemd-timesyncd').catch(() => undefined)
  await machine.close()
}
