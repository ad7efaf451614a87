import { describeFailure, UserError } from '#lib/errors.ts'
import { askGuest, type Guest } from '../../extensions/host/deliver.ts'
import type { Machine } from '../../vm/machine/host/machine.ts'
import type { Arguments, CliContext } from '../command.ts'
import { lookUp, machineCalled, machineNames, needRunning, openMachine } from './machines.ts'

export interface Target {
  machine: Machine
  guest: Guest
}

/** The result for one machine. With --json it is printed as it is. */
export interface Outcome {
  machine: string
  /** The extensions that were installed or removed. */
  changed: string[]
  /** Those that the machine had already, or did not have. */
  unchanged: string[]
  error?: string
}

export interface Job {
  /** The programs and modules that each extension needs, by its name. */
  needs: ReadonlyMap<string, readonly string[]>
  /** Runs once, if at least one machine can take the extensions. */
  prepare?(targets: readonly Target[]): Promise<void>
  /** Returns the names of the extensions that it changed. */
  change(target: Target): Promise<string[]>
}

/** Does a job on the machines that `--machine` names, else on all that run. One that fails does not stop the others. */
export async function onMachines(job: Job, parsed: Arguments, context: CliContext): Promise<Outcome[]> {
  const machines: Machine[] = []
  const outcomes = new Map<Machine, Outcome>()
  const attempt = async (machine: Machine, step: () => Promise<unknown>) => {
    try {
      await step()
    } catch (thrown) {
      const error = describeFailure(thrown)
      if (error === undefined) throw thrown
      outcomes.set(machine, { machine: machine.name, changed: [], unchanged: [], error })
    }
  }
  try {
    for (const name of await chooseMachines(parsed, context))
      machines.push(await openMachine(machineCalled(name), context))
    const targets: Target[] = []
    await Promise.all(
      machines.map(machine =>
        attempt(machine, async () =>
          targets.push({ machine, guest: await askGuest(machine.ssh, job.needs) }),
        ),
      ),
    )
    if (targets.length > 0) await job.prepare?.(targets)
    const change = async (target: Target) => {
      const changed = await job.change(target)
      const unchanged = [...job.needs.keys()].filter(name => !changed.includes(name))
      outcomes.set(target.machine, { machine: target.machine.name, changed, unchanged })
    }
    await Promise.all(targets.map(target => attempt(target.machine, () => change(target))))
    return machines.map(machine => outcomes.get(machine)!)
  } finally {
    for (const machine of machines) await machine.close()
  }
}

/** `chooseMachines` returns the machines that `--machine` names, else all that run. @throws UserError */
export async function chooseMachines(
  parsed: Arguments,
  context: Pick<CliContext, 'progress'>,
): Promise<string[]> {
  const named = parsed.all('machine')
  for (const name of named) await needRunning(name)
  if (named.length > 0) return named
  const running: string[] = []
  const halted: string[] = []
  for (const name of await machineNames())
    ((await lookUp(machineCalled(name).folder))?.running ? running : halted).push(name)
  if (running.length === 0)
    throw new UserError(
      'no machine is running',
      'start them with `npm start`, or make a file for other machines with `npm run orlop -- extension build NAME`',
    )
  if (halted.length > 0) context.progress.note(`skipped stopped machines: ${halted.join(', ')}`)
  return running
}

/**
 * Prints the outcomes.
 *
 * @param words for the extensions that were changed, and for the others
 * @throws UserError that names the machines that failed, each with its reason
 */
export function reportOutcomes(
  outcomes: readonly Outcome[],
  words: { changed: string; unchanged: string },
  parsed: Arguments,
  context: CliContext,
): void {
  if (parsed.set('json')) context.print(JSON.stringify(outcomes))
  else
    for (const outcome of outcomes)
      for (const key of ['changed', 'unchanged'] as const)
        if (outcome[key].length > 0)
          context.print(`${outcome.machine}: ${words[key]} ${outcome[key].join(', ')}`)
  const failed = Map.groupBy(
    outcomes.filter(({ error }) => error !== undefined),
    ({ error }) => error,
  )
  const lines = [...failed].map(
    ([error, same]) => `${same.map(({ machine }) => machine).join(', ')}: ${error}`,
  )
  if (lines.length > 0) throw new UserError(lines.join('. '))
}
