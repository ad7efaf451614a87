import { isOurs, type Machine, type TargetState, type UnitState } from '../model.ts'
import type { ScheduleUnit } from '../placing/able.ts'
import { sentenceOf } from '../placing/sentence.ts'
import { type MachineProblem, problemsByMachine } from '../placing/why.ts'
import type { MachineBody, UnitBody, UnitStateBody, WhyBody } from '../shapes.ts'
import { readRequirements } from '../unit/requirements.ts'
import { type BrokenJob, isBroken, type Job } from './job.ts'

/*
 * Converts the registry's contents to the bodies that clients get. The API uses it, and so does fleetctl when it reads
 * the registry directly.
 */

/**
 * `currentState` computes the state that a unit is in, which nobody stores (docs/protocols/fleet.md, "Unit states").
 */
export function currentState(job: Job, hasState: (machineId: string) => boolean): TargetState {
  if (job.target === undefined || !hasState(job.target)) return 'inactive'
  return job.heartbeat === job.target ? 'launched' : 'loaded'
}

/**
 * `unitBody` converts a unit to its API form.
 *
 * @param hasState whether a machine has published a state of it
 * @param isListed in a listing, a global unit has the current state inactive, and alone it has none
 */
export function unitBody(
  job: Job | BrokenJob,
  hasState: (machineId: string) => boolean,
  isListed: boolean,
): UnitBody {
  if (isBroken(job)) {
    const { name, reason, target } = job
    return { name, desiredState: 'inactive', currentState: 'inactive', reason, ...machineField(target) }
  }
  const { name, options, desired, requirements, target, problem } = job
  const { isGlobal } = requirements
  return {
    name,
    options: [...options],
    desiredState: desired,
    ...(isGlobal && !isListed ? {} : { currentState: isGlobal ? 'inactive' : currentState(job, hasState) }),
    ...machineField(isGlobal ? undefined : target),
    ...(problem === '' ? {} : { reason: problem }),
  }
}

/** `stateBody` converts a unit's state on a machine to its API form. */
export function stateBody(state: UnitState): UnitStateBody {
  return {
    name: state.name,
    hash: state.hash,
    machineID: state.machineId,
    systemdLoadState: state.load,
    systemdActiveState: state.active,
    systemdSubState: state.sub,
    ...(state.restart === '' ? {} : { restart: state.restart }),
    ...(state.agentState === '' ? {} : { agentState: state.agentState }),
    ...(state.reason === '' ? {} : { reason: state.reason }),
  }
}

/** `machineBody` converts a machine to its API form. */
export function machineBody({ id, ip, metadata, capacity }: Machine): MachineBody {
  const { cpuMillis, memoryBytes } = capacity
  return {
    id,
    primaryIP: ip,
    ...(Object.keys(metadata).length === 0 ? {} : { metadata: { ...metadata } }),
    ...(cpuMillis === 0 && memoryBytes === 0 ? {} : { capacity }),
  }
}

/**
 * `heedRestart` checks that all machines that are to restart a unit support restart demands. Those are the machines
 * that have the unit, limited to `named` if given.
 *
 * @param reporting the machines that report a state of the unit
 */
export function heedRestart(
  { target, requirements }: Pick<Job, 'target' | 'requirements'>,
  reporting: readonly string[],
  machines: readonly Machine[],
  named?: readonly string[],
): boolean {
  const hosts = requirements.isGlobal ? reporting : [target]
  const concerned = machines.filter(({ id }) => hosts.includes(id) && (named?.includes(id) ?? true))
  return concerned.every(isOurs)
}

/** `Placed` holds the fields that decide where a unit runs, or explain why it does not. */
type Placed = ScheduleUnit & Pick<Job, 'problem'>

/** `jobOfBody` converts a unit back from its API form. */
export function jobOfBody({ name, options = [], desiredState, machineID, reason }: UnitBody): Placed {
  const requirements = readRequirements(name, options)
  return { name, requirements, desired: desiredState ?? 'inactive', target: machineID, problem: reason ?? '' }
}

/** `machineOfBody` converts a machine back from its API form. Only our daemons report a capacity. */
export function machineOfBody({ id, primaryIP = '', metadata = {}, capacity }: MachineBody): Machine {
  const own = { ip: primaryIP, metadata, version: '', api: '' }
  return capacity === undefined
    ? { id, ...own, capacity: { cpuMillis: 0, memoryBytes: 0 }, boot: '' }
    : { id, ...own, capacity, boot: id }
}

/** `whyBody` says why a unit has its machine or none, by the rules of the engine. */
export function whyBody(
  job: Placed | BrokenJob,
  others: readonly ScheduleUnit[],
  machines: readonly Machine[],
): WhyBody {
  const { name } = job
  if ('reason' in job)
    return { name, desiredState: 'inactive', reason: `it cannot be read: ${job.reason}`, machines: [] }
  const problems = problemsByMachine(job, others, machines)
  const reason = reasonOf(job, machines, problems)
  return { name, desiredState: job.desired, ...machineField(job.target), reason, machines: problems }
}

function machineField(machineId: string | undefined): { machineID?: string } {
  return machineId === undefined ? {} : { machineID: machineId }
}

function spreadClause(machineId: string, problems: readonly MachineProblem[]): string {
  const here = problems.find(({ id }) => id === machineId)?.spread
  if (here === undefined) return ''
  const beside = `, beside ${here === 1 ? '1 unit' : `${here} units`} that Spread names`
  const hasBetter = problems.some(({ problem, spread = 0 }) => problem === '' && spread < here)
  return hasBetter ? `${beside}; another machine has fewer now, but Spread moves no unit` : beside
}

function reasonOf(job: Placed, machines: readonly Machine[], problems: readonly MachineProblem[]): string {
  if (job.desired === 'inactive') return 'it is neither loaded nor started'
  const free = problems.filter(({ problem }) => problem === '').length
  if (job.requirements.isGlobal && free > 0)
    return `it is global: ${free} of ${machines.length} machines can run it`
  if (job.requirements.isGlobal)
    return `it is global, and ${sentenceOf(problems.map(({ problem }) => problem))}`
  if (job.target !== undefined) {
    const isThere = machines.some(({ id }) => id === job.target)
    return isThere
      ? `it is on machine ${job.target}${spreadClause(job.target, problems)}`
      : `its machine ${job.target} has gone, and is waited for`
  }
  if (job.problem !== '') return job.problem
  return free > 0 ? 'the engine is about to place it' : sentenceOf(problems.map(({ problem }) => problem))
}
