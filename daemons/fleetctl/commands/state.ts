import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { FlagSpec } from '#lib/cli/flags.ts'
import type { TargetState } from '#lib/fleet/model.ts'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import type { Client } from '../client.ts'
import type { Command, Context } from '../command.ts'
import type { Creation } from '../creation.ts'
import { Failure } from '../io.ts'
import { type Expected, lookAtGlobal, lookAtState, lookAtSystemd, UNSURE_MS } from '../looks.ts'
import { View } from '../view.ts'
import { Forgiving, type Patience, waitAll } from '../waits.ts'
import { findUnits, inOrder, messageOf, noUnits, patienceOf, putAll, tellLate, WAITING } from './common.ts'
import { type Brought, createAll } from './create.ts'
import { isGlobal } from './listing.ts'
import { isPlanShown, mayChangeUnits, planBring, readingOnce, stepOf } from './unit-plan.ts'

const REPLACE: FlagSpec = {
  names: ['replace'],
  type: 'bool',
  usage: 'use the local file if the registry has a different version',
}
const SIGN: FlagSpec = { names: ['sign'], type: 'bool', usage: 'deprecated', hidden: true }
/** Limits the wait after `destroy`. The states of an unresponsive machine stay until their TTL expires. */
const DESTROY_ATTEMPTS = 20
const USAGE_STATUS = 2

export const STATE_COMMANDS: readonly Command[] = [
  {
    name: 'submit',
    effect: 'changes',
    summary: 'Upload one or more units to the cluster without starting them',
    usage: 'UNIT...',
    description: `Uploads unit files; they are not placed on a machine.

fleetctl submit hello.service
fleetctl submit foo@.service                a template
fleetctl submit --replace hello.service     with another text`,
    flags: [REPLACE, SIGN, ...CONSENT_FLAGS],
    run: async context => await bring(context, 'inactive', ['inactive']),
  },
  {
    name: 'load',
    effect: 'changes',
    summary: 'Schedule one or more units in the cluster, first submitting them if necessary.',
    usage: 'UNIT...',
    description: `Schedules units and loads them into systemd on their machines, without starting them.

fleetctl load hello.service`,
    flags: [REPLACE, SIGN, ...WAITING, ...CONSENT_FLAGS],
    run: async context => await bring(context, 'loaded', ['inactive', 'loaded']),
  },
  {
    name: 'start',
    effect: 'changes',
    summary:
      'Instruct systemd to start one or more units in the cluster, first submitting and loading if necessary.',
    usage: 'UNIT...',
    description: `Starts units, and waits until systemd says that they run, a global unit on every machine that can run it. A unit
that has failed ends the wait with status 1, and so does one that no machine can run, after a minute.

fleetctl start hello.service
fleetctl start foo@1.service foo@2.service
fleetctl start --no-block hello.service
fleetctl start --block-attempts=20 hello.service    wait 40 seconds at most`,
    flags: [REPLACE, SIGN, ...WAITING, ...CONSENT_FLAGS],
    run: async context => await bring(context, 'launched', ['inactive', 'loaded', 'launched']),
  },
  {
    name: 'stop',
    effect: 'changes',
    summary: 'Instruct systemd to stop one or more units in the cluster.',
    usage: 'UNIT...',
    description:
      'Stops units and waits for that; they stay on their machines.\n\nfleetctl stop hello.service',
    flags: [...WAITING, ...CONSENT_FLAGS],
    run: async context => await lower(context, 'loaded', 'stop'),
  },
  {
    name: 'unload',
    effect: 'changes',
    summary: 'Unschedule one or more units in the cluster.',
    usage: 'UNIT...',
    description:
      'Stops units and removes them from their machines; they stay in the cluster.\n\nfleetctl unload hello.service',
    flags: [...WAITING, ...CONSENT_FLAGS],
    run: async context => await lower(context, 'inactive', 'unload'),
  },
  {
    name: 'destroy',
    effect: 'changes',
    summary: 'Destroy one or more units in the cluster',
    usage: 'UNIT...',
    description: `Stops units and removes them from the cluster. It waits until their machines have unloaded them.

fleetctl destroy hello.service
fleetctl destroy --no-block hello.service`,
    flags: [...WAITING, ...CONSENT_FLAGS],
    run: destroy,
  },
]

async function bring(
  context: Context,
  wanted: TargetState,
  replaceable: readonly TargetState[],
): Promise<number> {
  const { words, io, flags } = context
  if (noUnits(context)) return 0
  if (flags.on('sign')) {
    io.err('DEPRECATED - units are not signed any more; leave out --sign\n')
    return USAGE_STATUS
  }
  const client = await context.connect()
  const creation: Creation = { io: readingOnce(io), client, replace: flags.on('replace'), replaceable }
  if (isPlanShown(context)) {
    const { steps, isLossy } = await planBring(words, creation, wanted, flags.on('dry-run'))
    // A start does no more than the user has typed. Only a lost text or a stop is worth a question.
    if (!(await mayChangeUnits(context, steps, isLossy ? 'Go on?' : undefined))) return 0
  }
  const units = await createAll(words, client, creation, wanted)
  if (wanted === 'inactive') return 0
  const word = wanted === 'loaded' ? 'load' : 'start'
  const raised = await raise(context, client, units, wanted).catch((error: unknown) => {
    throw new Failure(`Error ${word}ing units: ${messageOf(error)}`)
  })
  const patience = patienceOf(context, client)
  return patience === undefined ? 0 : await waitRaised(context, patience, raised, wanted)
}

/** `Raised` describes a unit that the command loads or starts. */
interface Raised {
  isGlobal: boolean
  /** It ran, or was to run, before. */
  wasLaunched: boolean
  /** `isChanged` says whether its desired state or its text has changed. */
  isChanged: boolean
  /** `hadFailed` says whether its machine had reported a failure before. */
  hadFailed: boolean
}

/** `raise` sets the desired state of units. */
async function raise(
  context: Context,
  client: Client,
  units: ReadonlyMap<string, Brought>,
  wanted: TargetState,
): Promise<Map<string, Raised>> {
  const word = wanted === 'loaded' ? 'load' : 'start'
  const isWaiting = patienceOf(context, client) !== undefined
  const rest = [...units].filter(([, { raised }]) => raised === undefined).map(([name]) => name)
  const view = rest.length === 0 ? undefined : await View.of(client, rest)
  const raised = new Map<string, Raised>()
  const lower: UnitBody[] = []
  const lines: string[] = []
  for (const [name, brought] of units) {
    const unit = brought.raised?.unit ?? view?.unit(name)
    if (unit === undefined) throw new Error(`Unit ${name} does not exist`)
    const isSo = unit.desiredState === wanted
    const isChanged = !isSo || brought.isWritten
    const states = brought.raised?.states ?? view?.states(name) ?? []
    const hadFailed = states.some(state => state.systemdActiveState === 'failed')
    const wasLaunched = (brought.raised?.before ?? unit.desiredState) === 'launched'
    raised.set(name, { isGlobal: isGlobal(unit), wasLaunched, isChanged, hadFailed })
    if (!isSo) lower.push({ name, desiredState: wanted })
    if (isChanged && isGlobal(unit)) lines.push(`Triggered global unit ${name} ${word}\n`)
    else if (isChanged && !isWaiting) lines.push(`Triggered unit ${name} ${word}\n`)
  }
  await putAll(client, lower)
  for (const line of lines) context.io.out(line)
  return raised
}

async function waitRaised(
  context: Context,
  patience: Patience,
  raised: ReadonlyMap<string, Raised>,
  wanted: TargetState,
): Promise<number> {
  const { io } = context
  const names = [...raised.keys()]
  const again = names.filter(name => raised.get(name)!.isChanged && raised.get(name)!.hadFailed)
  const forgiving = new Forgiving(io, again)
  // An unchanged unit, or one that was never started, has no outdated state.
  const sinceThen = (name: string, waitedMs: number): Expected => {
    const { isChanged, hadFailed, wasLaunched } = raised.get(name)!
    const isUnsure = isChanged && (wanted === 'launched' || wasLaunched)
    return { hadFailed, waitedMs: isUnsure ? waitedMs : UNSURE_MS }
  }
  const late = await waitAll(patience, names, async (view, name, waitedMs) => {
    const found = raised.get(name)!.isGlobal
      ? await lookAtGlobal(view, name, wanted, sinceThen(name, waitedMs))
      : await lookAtState(view, name, wanted)
    const check = forgiving.judge(view, name, found)
    // An unchanged unit prints no line, but is still checked because it may not be running.
    return check.kind === 'done' && !raised.get(name)!.isChanged ? { kind: 'done', line: '' } : check
  })
  if (tellLate(context, late, `report state ${wanted}`) !== undefined) {
    io.err('Error waiting for unit states, exit status: 1\n')
    return 1
  }
  if (wanted !== 'launched') return 0
  const placed = names.filter(name => !raised.get(name)!.isGlobal)
  const idle = await waitAll(patience, placed, (view, name, waitedMs) => {
    const expected = { ...sinceThen(name, waitedMs), hash: view.hash(name), isLaunched: true }
    return lookAtSystemd(name, view.states(name), expected)
  })
  const why = tellLate(context, idle, 'become active')
  if (why === undefined) return 0
  io.err(`Error waiting for systemd unit states, err: ${why}\n`)
  return 1
}

async function lower(context: Context, wanted: TargetState, word: 'stop' | 'unload'): Promise<number> {
  if (noUnits(context)) return 0
  const { io } = context
  const client = await context.connect()
  const units = await findUnits(context, client)
  const patience = patienceOf(context, client)
  // A global unit has no single current state. Stopping a unit that is not loaded would load it.
  const stateOf = (unit: UnitBody): TargetState | undefined =>
    isGlobal(unit) ? (unit.desiredState ?? 'inactive') : unit.currentState
  const refused = units.findIndex(unit => word === 'stop' && stateOf(unit) === 'inactive')
  const done = (refused < 0 ? units : units.slice(0, refused)).filter(unit => unit.desiredState !== wanted)
  const steps = done.map(unit => stepOf(unit, word))
  const refusal =
    refused < 0 ? undefined : new Failure(`Unable to stop unit ${units[refused]!.name} in state inactive`)
  if (!(await mayChangeUnits(context, steps, word === 'stop' ? 'Stop?' : 'Unload?'))) {
    if (refusal !== undefined) throw refusal
    return 0
  }
  await putAll(
    client,
    done.map(({ name }) => ({ name, desiredState: wanted })),
  )
  for (const unit of done) {
    if (isGlobal(unit)) io.out(`Triggered global unit ${unit.name} ${word}\n`)
    else if (patience === undefined) io.out(`Triggered unit ${unit.name} ${word}\n`)
  }
  if (refusal !== undefined) throw refusal
  const names = done.map(({ name }) => name).join(' ')
  if (patience !== undefined) {
    const globals = new Set(done.filter(isGlobal).map(({ name }) => name))
    const ranOn = new Map(done.map(({ name }) => [name, new Set<string>()]))
    const late = await waitAll(patience, [...ranOn.keys()], async (view, name, waitedMs) =>
      globals.has(name)
        ? await lookAtGlobal(view, name, wanted, { waitedMs, ranOn: ranOn.get(name)! })
        : await lookAtState(view, name, wanted),
    )
    const why = tellLate(context, late, `report state ${wanted}`)
    if (why !== undefined) {
      io.err(`Failed to ${word} units [${names}]. err: ${why}\n`)
      return 1
    }
  }
  io.err(`Successfully ${word === 'stop' ? 'stopped' : 'unloaded'} units [${names}].\n`)
  return 0
}

async function destroy(context: Context): Promise<number> {
  if (noUnits(context)) return 0
  const { io } = context
  const client = await context.connect()
  const patience = patienceOf(context, client)
  const units = await findUnits(context, client)
  const steps = units.map(unit => stepOf(unit, 'destroy'))
  if (!(await mayChangeUnits(context, steps, 'Destroy?'))) return 0
  const refused = new Set<string>()
  await inOrder(io, units, async ({ name }, { out, err }) => {
    try {
      await client.destroy(name)
      if (patience === undefined) out(`Destroyed ${name}\n`)
    } catch (error) {
      err(`Error destroying units: ${messageOf(error)}\n`)
      refused.add(name)
    }
  })
  const status = refused.size === 0 ? 0 : 1
  if (patience === undefined) return status
  const destroyed = units.map(({ name }) => name).filter(name => !refused.has(name))
  // Wait until no machine reports the unit, or a new unit of that name would collide with the old one.
  const attempts = patience.attempts === 0 ? DESTROY_ATTEMPTS : patience.attempts
  const late = await waitAll({ ...patience, attempts }, destroyed, (view, name) =>
    view.unit(name) === undefined && view.states(name).length === 0
      ? { kind: 'done', line: `Destroyed ${name}` }
      : { kind: 'wait', news: '', stuck: '' },
  )
  for (const { name } of late)
    io.err(`Error destroying units: timed out waiting for unit ${name} to disappear\n`)
  return late.length > 0 ? 1 : status
}
