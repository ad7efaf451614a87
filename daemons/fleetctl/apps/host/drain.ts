// `fleetctl drain` and `undrain`. They need appd only in a cluster that has apps.

import type { DrainBody } from '#lib/apps/drain/shapes.ts'
import type { MachinesBody } from '#lib/apps/machines.ts'
import { APPS_UNIT } from '#lib/apps/names.ts'
import { DRAINED_KEY, isRestarting } from '#lib/fleet/drain.ts'
import type { MachineBody } from '#lib/fleet/shapes.ts'
import type { Client } from '../../client.ts'
import type { Context } from '../../command.ts'
import { mayProceed } from '../../consent.ts'
import { Failure } from '../../io.ts'
import { type DrainPlan, drainedUnits, drainLines, endLines } from '../drain.ts'
import { jsonText, linesText } from '../text.ts'
import { type Appd, AppdError, isPassing } from './appd.ts'
import { operands } from './named.ts'

/** The command waits no longer. The drain itself goes on. */
const WAIT_MS_MAX = 20 * 60_000
const POLL_MS = 1_000

type Machine = MachineBody & { name: string }

/** `drain` shows the plan, marks the machine, and waits until all that can move has. */
export async function drain(context: Context, appd: Appd): Promise<number> {
  const { flags, io } = context
  const client = await context.connect()
  const machine = await machineNamed(context, 'drain', client, appd)
  const hasApps = (await client.unit(APPS_UNIT))?.options?.some(({ value }) => value === 'appd.service')
  const path = `/v1/machines/${machine.id}/drain`
  const readPlan = async (): Promise<DrainPlan> => ({
    machine: { id: machine.id, name: machine.name },
    instances: hasApps ? (await appd.json<DrainBody>('GET', path)).instances : [],
    units: drainedUnits(machine.id, await client.units(), await client.machines()),
  })
  const plan = await readPlan()
  const say = (lines: string[]): void => io[flags.on('json') ? 'err' : 'out'](linesText(lines))
  io.out(flags.on('json') ? jsonText(plan) : linesText(drainLines(plan)))
  if (flags.on('dry-run')) return 0
  await mayProceed(context, [], 'Drain?')
  await client.setMetadata!(machine.id, DRAINED_KEY, 'yes')
  if (flags.on('no-block')) return 0

  const late = AbortSignal.timeout(WAIT_MS_MAX)
  let waiting = ''
  const tell = (what: string): void => {
    if (what !== waiting) io.err(linesText([`waiting for ${what}`]))
    waiting = what
  }
  for (let isDone = !hasApps; !isDone && !late.aborted;) {
    isDone = await appd.lines(path, {}, tell, late).then(
      () => true,
      error => (isPassing(error) ? io.sleep(POLL_MS).then(() => false) : Promise.reject(error)),
    )
  }
  const moving = plan.units.flatMap(({ unit, stays }) => (stays === undefined ? unit : []))
  while (!late.aborted) {
    const left = (await client.states()).filter(
      ({ name, machineID }) => machineID === machine.id && moving.includes(name),
    )
    if (left.length === 0) break
    tell(left.map(({ name }) => name).join(', '))
    await io.sleep(POLL_MS)
  }
  if (late.aborted)
    throw new Failure(
      `${machine.name} still waits for ${waiting} after ${WAIT_MS_MAX / 60_000} minutes. The drain goes on; fleetctl apps APP says why`,
    )
  say(endLines(await readPlan()))
  return 0
}

/** `undrain` takes the mark of `drain` away. */
export async function undrain(context: Context, appd: Appd): Promise<number> {
  const { flags } = context
  const client = await context.connect()
  const { id, name, metadata = {} } = await machineNamed(context, 'undrain', client, appd)
  const wasDrained = metadata[DRAINED_KEY] !== undefined
  const plan = wasDrained
    ? [`${name} is to take work again`]
    : flags.on('dry-run')
      ? [`${name} is not drained`]
      : []
  if (!(await mayProceed(context, plan, wasDrained ? 'Undrain?' : undefined))) return 0
  if (wasDrained) await client.setMetadata!(id, DRAINED_KEY, undefined)
  const state = isRestarting({ metadata })
    ? 'is about to restart, and takes work again after that'
    : wasDrained
      ? 'takes work again'
      : 'is not drained'
  context.io.out(linesText([`${name} ${state}`]))
  return 0
}

async function machineNamed(context: Context, verb: string, client: Client, appd: Appd): Promise<Machine> {
  const [word = ''] = operands(context, 1, 1, `${verb} MACHINE`)
  // Only appd knows host names, and a cluster without a mesh has none.
  const { names } = await appd.json<Pick<MachinesBody, 'names'>>('GET', '/v1/machines').catch(error => {
    if (error instanceof AppdError || error instanceof Failure) return { names: {} as MachinesBody['names'] }
    throw error
  })
  const all = (await client.machines()).map(one => ({ ...one, name: names[one.id] ?? one.id.slice(0, 8) }))
  const exact = all.filter(({ id, name, primaryIP }) => [id, name, primaryIP].includes(word))
  const start = word.replace(/\.\.\.$/, '')
  const found = exact.length > 0 ? exact : all.filter(({ id }) => start !== '' && id.startsWith(start))
  if (found.length === 1) return found[0]!
  const known = (found.length > 1 ? found : all)
    .map(({ name }) => name)
    .sort()
    .join(', ')
  const problem = found.length > 1 ? 'names several machines' : 'names no machine that is up; those are'
  throw new Failure(`${JSON.stringify(word)} ${problem}: ${known}`)
}
