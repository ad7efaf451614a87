import type { TargetState } from '#lib/fleet/model.ts'
import type { UnitBody, UnitStateBody } from '#lib/fleet/shapes.ts'
import { isTemplate, nameFromArgument } from '#lib/fleet/unit/name.ts'
import type { Client } from '../client.ts'
import { type Creation, lookAhead, missingUnit, partsOf, writeUnit } from '../creation.ts'
import { Failure } from '../io.ts'
import { Lines } from '../lines.ts'
import { atOnce, messageOf } from './common.ts'
import { isGlobal } from './listing.ts'

/** `Brought` records the result of `createAll` for one unit. */
export interface Brought {
  /** It was created or replaced. */
  isWritten: boolean
  /**
   * Set if the unit was created directly in the desired state. Holds the unit, its previous desired state, and the
   * states that machines had reported under its name.
   */
  raised?: { unit: UnitBody; before: TargetState; states: readonly UnitStateBody[] }
}

/**
 * `createAll` creates the missing units. It stops at the first failure; units created until then stay, unstarted.
 *
 * @param wanted the state that new units get at once, if no later unit can still fail
 */
export async function createAll(
  words: readonly string[],
  client: Client,
  creation: Creation,
  wanted: TargetState,
): Promise<Map<string, Brought>> {
  const units = new Map<string, Brought>()
  try {
    const parts = partsOf(words)
    for (const [at, part] of parts.entries())
      await createPart(part, client, creation, at === parts.length - 1 ? wanted : 'inactive', units)
  } catch (error) {
    throw new Failure(`Error creating units: ${messageOf(error)}`)
  }
  return units
}

/**
 * `createPart` creates independent units. It checks all of them, then writes those before the first faulty one.
 * Messages appear in the order of the units.
 */
async function createPart(
  words: readonly string[],
  client: Client,
  creation: Creation,
  wanted: TargetState,
  units: Map<string, Brought>,
): Promise<void> {
  const { io } = creation
  const lines = new Lines(io)
  const missing: (UnitBody | undefined)[] = []
  let failure: { at: number; error: unknown } | undefined
  const view = await lookAhead(words, client)
  const seen: Creation =
    view === undefined ? creation : { ...creation, client: { unit: async name => view.unit(name) } }
  await atOnce(words.entries(), async ([at, word]) => {
    if (failure !== undefined && failure.at < at) return
    try {
      const voice = { ...lines.of(at), readFile: (path: string) => io.readFile(path) }
      missing[at] = await missingUnit(word, { ...seen, io: voice })
    } catch (error) {
      if (failure === undefined || at < failure.at) failure = { at, error }
    }
  })
  const right = words.slice(0, failure?.at)
  for (const [at, word] of right.entries()) {
    const name = nameFromArgument(word)
    units.set(name, { isWritten: missing[at] !== undefined || units.get(name)?.isWritten === true })
  }
  const written = right.flatMap((_, at) => missing[at] ?? [])
  const goal = failure === undefined && view !== undefined ? wanted : 'inactive'
  const together = written.map(unit => aimAt(unit, goal))
  const say = (at: number): void => {
    const unit = missing[at]
    if (unit?.desiredState === 'inactive')
      lines.of(at).out(`Unit ${unit.name} ${isGlobal(unit) ? '' : 'inactive'}\n`)
    lines.done(at)
  }
  try {
    if (written.length > 0 && (await client.putBulk?.(together)) === true) {
      for (const [at, unit] of view === undefined ? [] : together.entries()) {
        const { desiredState: before = 'inactive' } = written[at]!
        if (unit.desiredState !== wanted) continue
        units.set(unit.name, { isWritten: true, raised: { unit, before, states: view!.states(unit.name) } })
      }
      for (const at of right.keys()) say(at)
    } else
      await atOnce(right.keys(), async at => {
        const unit = missing[at]
        if (unit !== undefined) await writeUnit(unit, client)
        say(at)
      })
  } finally {
    if (failure !== undefined) lines.done(failure.at)
    lines.end()
  }
  if (failure !== undefined) throw failure.error
}

/** `aimAt` gives a new unit the wanted state. A replaced unit keeps its desired state. */
function aimAt(unit: UnitBody, wanted: TargetState): UnitBody {
  return unit.desiredState === 'inactive' && !isTemplate(unit.name) ? { ...unit, desiredState: wanted } : unit
}
