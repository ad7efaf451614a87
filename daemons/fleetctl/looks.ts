import { shortId, type TargetState } from '#lib/fleet/model.ts'
import type { UnitStateBody } from '#lib/fleet/shapes.ts'
import type { View } from './view.ts'

/**
 * `Look` is the result of one check of a unit: it has the wanted state, may still reach it, or never will.
 *
 * `news` is printed at once. `stuck` is the error to report if nothing changes. It is `''` while something that will
 * finish by itself is at work, such as systemd.
 */
export type Look =
  | { kind: 'done'; line: string }
  | { kind: 'wait'; news: string; stuck: string }
  | { kind: 'failed'; reason: string }

/** `Expected` lists the conditions under which a reported state counts. */
export interface Expected {
  /** The hash of the text that should run; undefined for any. */
  hash?: string | undefined
  /** The restart demand that is to be fulfilled. */
  restart?: string | undefined
  /** `isLaunched` says whether to ignore states from before the agent started the unit. */
  isLaunched?: boolean
  /** `hadFailed` says whether the unit had failed before, so that a failed state may be old. */
  hadFailed?: boolean
  /** `isGlobal` says whether the unit is global. Its failures then name the machine. */
  isGlobal?: boolean
  /** `waitedMs` is the time waited so far. */
  waitedMs?: number
  /** Collects the machines on which the unit was seen running. If it no longer runs on one, it was stopped there. */
  ranOn?: Set<string>
}

/**
 * After this time, a state from the original's agent cannot predate the command. That agent does not report its own
 * state along with systemd's. It polls every five seconds and publishes a second later.
 */
export const UNSURE_MS = 10_000

const DONE: Look = { kind: 'done', line: '' }

function wait(stuck: string, news = ''): Look {
  return { kind: 'wait', news, stuck }
}

/**
 * `lookAtState` checks whether a unit has the wanted state. It fails if the unit is gone, or if its desired state has
 * changed meanwhile.
 */
export async function lookAtState(view: View, name: string, wanted: TargetState): Promise<Look> {
  const unit = view.unit(name)
  if (unit === undefined) return { kind: 'failed', reason: `Unit ${name} does not exist` }
  const refused = wanted === 'inactive' ? undefined : refusalOf(view, name)
  if (refused !== undefined) return { kind: 'failed', reason: refused }
  const { machineID, reason, desiredState = 'inactive' } = unit
  // An unloaded unit must also have been unscheduled from its machine.
  if (unit.currentState === wanted && (wanted !== 'inactive' || machineID === undefined))
    return { kind: 'done', line: await view.line(name, wanted) }
  if (desiredState !== wanted && reason === undefined) return unwanted(name, wanted, desiredState)
  if (wanted === 'launched' && machineID !== undefined) {
    const check = lookAtSystemd(name, view.states(name), { hash: view.hash(name), isLaunched: true })
    if (check.kind === 'failed') return check
  }
  // A unit that the engine cannot place carries a reason until it gets a machine.
  const news = reason === undefined ? '' : `Unit ${name} cannot be placed: ${reason}`
  if (machineID === undefined)
    return wait(`Unit ${name} was not scheduled, and no engine has given a reason`, news)
  const machine = `its machine ${shortId(machineID)}...`
  return unit.currentState === wanted
    ? wait(`Unit ${name} is still on ${machine}: no engine has unscheduled it`, news)
    : wait(`Unit ${name} is not ${wanted}: ${machine} does not react`, news)
}

/** `lookAtGlobal` does the check of `lookAtState` for a global unit, on every machine that can run it. */
export async function lookAtGlobal(
  view: View,
  name: string,
  wanted: TargetState,
  expected: Expected = {},
): Promise<Look> {
  const { desiredState = 'inactive' } = view.unit(name) ?? {}
  const why = await view.why(name)
  if (why === undefined) return { kind: 'failed', reason: `Unit ${name} does not exist` }
  if (desiredState !== wanted) return unwanted(name, wanted, desiredState)
  const all = view.states(name)
  const [first] = all
  if (wanted === 'inactive' && first !== undefined)
    return wait(`Unit ${name} is still loaded: machine ${shortId(first.machineID ?? '')}... does not react`)
  if (wanted === 'inactive') return { kind: 'done', line: await view.line(name, wanted) }
  const hosts = why.machines.filter(({ problem }) => !problem).map(({ id }) => id)
  if (hosts.length === 0) {
    const news = `Unit ${name} runs nowhere: ${why.reason}`
    return wait(news, news)
  }
  const states = all.filter(({ machineID = '' }) => hosts.includes(machineID))
  const check =
    wanted === 'launched'
      ? lookAtSystemd(name, states, { hash: view.hash(name), isLaunched: true, isGlobal: true, ...expected })
      : checkStopped(name, states, expected)
  if (check.kind === 'failed') return check
  const silent = hosts.find(id => !states.some(({ machineID }) => machineID === id))
  if (silent !== undefined)
    return wait(`Unit ${name} is not ${wanted}: machine ${shortId(silent)}... does not react`)
  return check.kind === 'done' ? { kind: 'done', line: await view.line(name, wanted) } : check
}

function unwanted(name: string, wanted: TargetState, desired: TargetState): Look {
  return {
    kind: 'failed',
    reason: `Unit ${name} will not be ${wanted}: its desired state was changed to ${desired}`,
  }
}

/** `refusalOf` returns an error message if systemd on the unit's machine has rejected its text. */
function refusalOf(view: View, name: string): string | undefined {
  const hash = view.hash(name)
  const state = view.states(name).find(one => one.systemdLoadState === 'error' && (one.hash ?? hash) === hash)
  return state === undefined ? undefined : failureOf(name, state, false)
}

/** `failureOf` describes a failure. It quotes systemd's refusal, which does not appear in the unit's journal. */
function failureOf(name: string, state: UnitStateBody, isGlobal: boolean): string {
  const { reason, machineID = '' } = state
  const where = isGlobal ? ` on machine ${shortId(machineID)}...` : ''
  return `Unit ${name} has failed${where}${reason === undefined ? seeJournal(name, state, isGlobal) : `: ${reason}`}`
}

/** `seeJournal` suggests the command that shows the journal. For a global unit it names the machine. */
function seeJournal(name: string, { machineID = '' }: UnitStateBody, isGlobal: boolean): string {
  return `; see: fleetctl journal ${isGlobal ? `--machine=${shortId(machineID)} ` : ''}${name}`
}

/** `checkStopped` tells whether a global unit has been loaded, or stopped, where it is. */
function checkStopped(name: string, states: readonly UnitStateBody[], expected: Expected): Look {
  const { waitedMs = 0, ranOn = new Set() } = expected
  const refused = states.find(({ systemdLoadState }) => systemdLoadState === 'error')
  if (refused !== undefined) return { kind: 'failed', reason: failureOf(name, refused, true) }
  const runs = ({ systemdActiveState = '' }: UnitStateBody): boolean =>
    !['inactive', 'failed'].includes(systemdActiveState)
  for (const state of states) if (runs(state)) ranOn.add(state.machineID ?? '')
  const open = states.find(state => {
    if (state.agentState !== undefined) return state.agentState !== 'loaded'
    // A unit that was never seen running only seems stopped, so give the agent time to stop it.
    return runs(state) || (!ranOn.has(state.machineID ?? '') && waitedMs < UNSURE_MS)
  })
  if (open === undefined) return DONE
  return wait(`Unit ${name} is not stopped on machine ${shortId(open.machineID ?? '')}...`)
}

/**
 * `lookAtSystemd` tells whether a unit that was started has reached its intended state. A unit that ran to its end
 * without failing has done its work, as one of type oneshot does. States of an older text are ignored.
 *
 * @param states of the unit, on the machines that count
 */
export function lookAtSystemd(name: string, states: readonly UnitStateBody[], expected: Expected = {}): Look {
  const { hash, restart, isLaunched = false, isGlobal = false } = expected
  const isOld = (state: UnitStateBody): boolean => hash !== undefined && (state.hash ?? hash) !== hash
  const isEarly = (state: UnitStateBody): boolean => isLaunched && state.agentState === 'loaded'
  const isSure = (state: UnitStateBody): boolean => !isEarly(state) && !isUnsure(state, expected)
  const counts = (state: UnitStateBody): boolean => !isOld(state) && isSure(state)
  const failed = states.find(state => state.systemdActiveState === 'failed' && counts(state))
  if (failed !== undefined) return { kind: 'failed', reason: failureOf(name, failed, isGlobal) }
  const isDone = (state: UnitStateBody): boolean =>
    counts(state) &&
    state.systemdLoadState === 'loaded' &&
    (state.systemdActiveState === 'active' || state.systemdActiveState === 'inactive') &&
    (restart === undefined || state.restart === restart)
  const open = states.find(state => !isDone(state))
  if (states.length > 0 && open === undefined) return DONE
  if (open === undefined) return wait(`no machine reports unit ${name}`)
  if (isOld(open)) return wait(`Unit ${name} has not been updated on its machine`, refusalIn(name, open))
  if (isEarly(open)) return wait(`Unit ${name} has not been started on its machine`, refusalIn(name, open))
  return isSure(open) ? checkOpen(name, open, isGlobal) : wait('')
}

/** `refusalIn` returns the reason why a running unit has not taken up a change and runs as before. */
function refusalIn(name: string, { reason }: UnitStateBody): string {
  return reason === undefined ? '' : `Unit ${name}: ${reason}`
}

/** `checkOpen` explains why a state is not the wanted one. */
function checkOpen(name: string, state: UnitStateBody, isGlobal: boolean): Look {
  if (state.systemdLoadState !== 'loaded')
    return wait(`Unit ${name} cannot run: systemd says that it is ${state.systemdLoadState}`)
  if (state.systemdSubState === 'auto-restart')
    return wait(`Unit ${name} keeps failing and restarting${seeJournal(name, state, isGlobal)}`)
  return state.systemdActiveState === 'activating' || state.systemdActiveState === 'deactivating'
    ? wait('')
    : wait(`Unit ${name} does not change: it is ${state.systemdActiveState}`, refusalIn(name, state))
}

/** `isUnsure` checks whether a state may predate the start, for agents that report no `agentState`. */
function isUnsure(
  { agentState, reason, systemdActiveState }: UnitStateBody,
  { isLaunched = false, hadFailed = false, waitedMs = UNSURE_MS }: Expected,
): boolean {
  if (!isLaunched || agentState !== undefined || reason !== undefined || waitedMs >= UNSURE_MS) return false
  return systemdActiveState === 'inactive' || (systemdActiveState === 'failed' && hadFailed)
}
