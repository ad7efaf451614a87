import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { FlagSpec } from '#lib/cli/flags.ts'
import type { UnitOption } from '#lib/fleet/model.ts'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import { hashUnit } from '#lib/fleet/unit/file.ts'
import { isTemplate, nameFromArgument } from '#lib/fleet/unit/name.ts'
import type { Client } from '../client.ts'
import type { Command, Context } from '../command.ts'
import { checkUnit, readLocal } from '../creation.ts'
import { Failure } from '../io.ts'
import { type Look, lookAtGlobal, lookAtState, lookAtSystemd, UNSURE_MS } from '../looks.ts'
import { View } from '../view.ts'
import { OldFailures, type Patience, waitAll } from '../waits.ts'
import { instancesOf, noUnits, patienceOf, tellLate, WAITING } from './common.ts'
import { isGlobal } from './listing.ts'
import { restartThere, stopAndStart } from './original.ts'
import { SSH_PORT } from './there.ts'
import { mayChangeUnits, stepOf } from './unit-plan.ts'

const ROLLING: FlagSpec = { names: ['rolling'], type: 'bool', usage: 'one after the other' }

export const RESTART_COMMANDS: readonly Command[] = [
  {
    name: 'restart',
    effect: 'changes',
    summary: 'Instruct systemd to restart one or more units in the cluster.',
    usage: 'UNIT...',
    description: `Restarts units where they run, and waits until they run again. A template stands for all its instances.

fleetctl restart hello.service
fleetctl restart --rolling web@1.service web@2.service   one after the other
fleetctl restart --rolling web@.service                  all of them, one after the other
fleetctl restart --rolling agent.service                 a global unit machine by machine`,
    flags: [...WAITING, ROLLING, SSH_PORT, ...CONSENT_FLAGS],
    run: restart,
  },
  {
    name: 'update',
    effect: 'changes',
    summary: 'Replace the contents of one or more units without changing their desired state',
    usage: 'UNIT...',
    description: `Takes the texts of units from local files. Units that run are restarted with the new text where they are, and
waited for. With a template, all its instances get the new text.

fleetctl update hello.service
fleetctl update --rolling web@.service   one after the other; the first that fails ends it`,
    flags: [...WAITING, ROLLING, ...CONSENT_FLAGS],
    run: update,
  },
]

interface Target {
  unit: UnitBody
  /** The machines to restart it on; undefined for all that run it. */
  machines: readonly string[] | undefined
}

async function restart(context: Context): Promise<number> {
  if (noUnits(context)) return 0
  const { io, flags } = context
  const client = await context.connect()
  const patience = patienceOf(context, client)
  const isRolling = flags.on('rolling')
  const targets: Target[] = []
  for (const unit of await findMeant(context, client)) {
    if ((unit.desiredState ?? 'inactive') === 'inactive')
      io.err(`Unable to restart unit ${unit.name} in state inactive\n`)
    else if (isRolling && isGlobal(unit) && unit.desiredState === 'launched') {
      const machines = (await client.states(unit.name)).map(({ machineID = '' }) => machineID).sort()
      targets.push(...machines.map(machine => ({ unit, machines: [machine] })))
    } else targets.push({ unit, machines: undefined })
  }
  const steps = [...new Set(targets.map(({ unit }) => unit))].map(unit =>
    stepOf(unit, unit.desiredState === 'loaded' ? 'start' : 'restart'),
  )
  if (!(await mayChangeUnits(context, steps, 'Restart?'))) return 0
  for (const batch of isRolling ? targets.map(target => [target]) : [targets]) {
    const status = await restartAll(context, client, batch, patience)
    if (status !== 0) return status
  }
  return 0
}

/** `findMeant` returns the named units, each once. A template means all its instances, even if it is gone itself. */
async function findMeant({ words, io }: Context, client: Client): Promise<UnitBody[]> {
  const all = new Map<string, UnitBody>()
  let isFound = false
  const names = [...new Set(words.map(nameFromArgument))]
  const view = await View.of(client, names)
  for (const name of names) {
    const named = view.unit(name)
    const meant = isTemplate(name) ? await instancesOf(client, name) : named === undefined ? [] : [named]
    for (const unit of meant) all.set(unit.name, unit)
    if (named !== undefined && meant.length === 0) io.err(`There is no instance of template ${name}\n`)
    isFound ||= named !== undefined || meant.length > 0
  }
  if (!isFound) io.err('Units not found in registry\n')
  return [...all.values()]
}

async function restartAll(
  context: Context,
  client: Client,
  targets: readonly Target[],
  patience: Patience | undefined,
): Promise<number> {
  const { io } = context
  const names = [...new Set(targets.map(({ unit }) => unit.name))]
  const old = new OldFailures(await View.of(client, names), names)
  const ids = new Map<string, string>()
  const unheeded: UnitBody[] = []
  for (const { unit, machines } of targets) {
    const { name } = unit
    if (unit.desiredState === 'loaded') await client.put({ name, desiredState: 'launched' })
    else {
      const id = await client.restart(name, machines === undefined ? {} : { machines: [...machines] })
      if (id !== undefined) ids.set(name, id)
      else if (machines === undefined) unheeded.push(unit)
      else for (const machineId of machines) await restartThere(context, client, name, machineId)
    }
  }
  const running = await stopAndStart(patience ?? { io, client, attempts: 0 }, unheeded)
  if (tellLate(context, running, 'stop') !== undefined) return 1
  if (patience === undefined) {
    for (const { unit } of targets) io.out(`Triggered unit ${unit.name} restart\n`)
    return 0
  }
  const machinesOf = new Map(targets.map(({ unit, machines }) => [unit.name, machines]))
  const late = await waitAll(patience, names, async (view, name, waitedMs) => {
    const restarted = { machines: machinesOf.get(name), id: ids.get(name), waitedMs }
    return old.judge(view, name, await checkRestart(view, name, restarted), waitedMs)
  })
  return tellLate(context, late, 'restart') === undefined ? 0 : 1
}

async function checkRestart(
  view: View,
  name: string,
  restarted: { machines: readonly string[] | undefined; id: string | undefined; waitedMs: number },
): Promise<Look> {
  const { machines, id, waitedMs } = restarted
  const unit = view.unit(name)
  if (unit === undefined) return { kind: 'failed', reason: `Unit ${name} does not exist` }
  const expected = { restart: id, isLaunched: true, waitedMs: id === undefined ? waitedMs : UNSURE_MS }
  if (isGlobal(unit) && machines === undefined) return await lookAtGlobal(view, name, 'launched', expected)
  if (id === undefined && !isGlobal(unit) && unit.currentState !== 'launched')
    return await lookAtState(view, name, 'launched')
  const states = view.states(name).filter(({ machineID = '' }) => machines?.includes(machineID) ?? true)
  const check = lookAtSystemd(name, states, { ...expected, isGlobal: isGlobal(unit) })
  return check.kind === 'done'
    ? { kind: 'done', line: await view.line(name, 'launched', machines?.[0]) }
    : check
}

async function update(context: Context): Promise<number> {
  if (noUnits(context)) return 0
  const { io, words, flags } = context
  const client = await context.connect()
  const patience = patienceOf(context, client)
  const changes: { unit: UnitBody; options: UnitOption[] }[] = []
  for (const word of words) {
    const name = nameFromArgument(word)
    const present = await client.unit(name)
    const instances = isTemplate(name) ? await instancesOf(client, name) : []
    const meant = present === undefined ? instances : [present, ...instances]
    if (meant.length === 0) throw new Failure(`Unit ${name} does not exist; fleetctl submit creates it`)
    const local = await readLocal(word, io)
    if (local === undefined) throw new Failure(`${word}: no such file`)
    checkUnit(name, local.options, io)
    for (const unit of meant) {
      if (hashUnit(local.options) === hashUnit(unit.options ?? []))
        io.out(`Found same Unit(${unit.name}) in Registry, nothing to do\n`)
      else changes.push({ unit, options: local.options })
    }
  }
  const steps = changes.map(({ unit }) =>
    stepOf(unit, unit.desiredState === 'launched' ? 'replace and restart' : 'replace'),
  )
  if (!(await mayChangeUnits(context, steps, 'Update?'))) return 0
  for (const batch of flags.on('rolling') ? changes.map(change => [change]) : [changes]) {
    const status = await updateAll(context, client, batch, patience)
    if (status !== 0) return status
  }
  return 0
}

async function updateAll(
  context: Context,
  client: Client,
  changes: readonly { unit: UnitBody; options: UnitOption[] }[],
  patience: Patience | undefined,
): Promise<number> {
  const hashes = new Map<string, string>()
  const named = changes.map(({ unit }) => unit.name)
  const old = new OldFailures(await View.of(client, named), named)
  for (const { unit, options } of changes) {
    const { name, desiredState = 'inactive' } = unit
    const isHeld = (await client.states(name)).length > 0
    await client.put({ name, options, ...(isTemplate(name) ? {} : { desiredState }) })
    context.io.out(`Unit ${name} updated\n`)
    // A unit that no machine holds will never report a state.
    if (isHeld && desiredState !== 'inactive') hashes.set(name, hashUnit(options))
  }
  if (patience === undefined) return 0
  const late = await waitAll(patience, [...hashes.keys()], async (view, name, waitedMs) => {
    const unit = view.unit(name)
    if (unit === undefined) return { kind: 'failed', reason: `Unit ${name} does not exist` }
    const wanted = unit.desiredState ?? 'inactive'
    const expected = { hash: hashes.get(name), isLaunched: wanted === 'launched', waitedMs }
    const check = lookAtSystemd(name, view.states(name), { ...expected, isGlobal: isGlobal(unit) })
    if (check.kind === 'done') return { kind: 'done', line: await view.line(name, wanted) }
    return old.judge(view, name, check, waitedMs)
  })
  return tellLate(context, late, 'run with its new text') === undefined ? 0 : 1
}
