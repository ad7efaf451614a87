// The plans of the commands for units.

import { shortId, type TargetState } from '#lib/fleet/model.ts'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import { isTemplate, nameFromArgument } from '#lib/fleet/unit/name.ts'
import type { Context } from '../command.ts'
import { mayProceed } from '../consent.ts'
import { type Creation, missingUnit } from '../creation.ts'
import { Failure } from '../io.ts'
import { messageOf } from './common.ts'
import { isGlobal } from './listing.ts'

/** Scripts were written against the original's output, on stderr too, so they get no plan unless they ask for it. */
export function isPlanShown({ flags, io }: Context): boolean {
  return flags.on('dry-run') || io.ask !== undefined
}

/** `mayChangeUnits` is `mayProceed` for the commands of the original. */
export async function mayChangeUnits(
  context: Context,
  steps: readonly string[],
  question: string | undefined,
): Promise<boolean> {
  if (!isPlanShown(context)) return true
  if (steps.length > 0) return await mayProceed(context, steps, question)
  return !context.flags.on('dry-run') || (await mayProceed(context, ['Nothing to do']))
}

/** `stepOf` is one line of a plan, such as `To stop: hello.service, launched on 5c1e09d2...`. */
export function stepOf(unit: UnitBody, action: string): string {
  const { name, machineID = '', desiredState = 'inactive' } = unit
  if (isTemplate(name)) return `To ${action}: ${name}, a template`
  const place = isGlobal(unit) ? ' on every machine' : machineID && ` on ${shortId(machineID)}...`
  return `To ${action}: ${name}, ${desiredState}${desiredState === 'inactive' ? '' : place}`
}

/**
 * `planBring` says what `submit`, `load` or `start` would do. It writes nothing.
 *
 * @returns `isLossy` if a text is replaced, or a unit stops
 * @param isDryRun otherwise the command itself follows, and gives the warnings and errors
 */
export async function planBring(
  words: readonly string[],
  creation: Creation,
  wanted: TargetState,
  isDryRun: boolean,
): Promise<{ steps: string[]; isLossy: boolean }> {
  // An instance finds a template that the same command submits.
  const written = new Map<string, UnitBody>()
  const client = { unit: async (name: string) => written.get(name) ?? (await creation.client.unit(name)) }
  const io = isDryRun ? creation.io : { ...creation.io, out: () => {}, err: () => {} }
  const steps: string[] = []
  let isLossy = false
  for (const word of words) {
    const present = await client.unit(nameFromArgument(word))
    let missing: UnitBody | undefined
    try {
      missing = await missingUnit(word, { ...creation, client, io })
    } catch (error) {
      if (isDryRun || !(error instanceof Failure))
        throw new Failure(`Error creating units: ${messageOf(error)}`)
      break
    }
    const unit = (missing ?? present)!
    const actions = [...writing(present, missing), ...raising(unit, wanted)].join(' and ')
    if (actions !== '') steps.push(present ? stepOf(present, actions) : `To ${actions}: ${unit.name}`)
    isLossy ||=
      present !== undefined &&
      (missing !== undefined || (wanted === 'loaded' && present.desiredState === 'launched'))
    written.set(unit.name, wanted === 'inactive' ? unit : { ...unit, desiredState: wanted })
  }
  return { steps, isLossy }
}

/** `readingOnce` remembers each file, so that the text that is uploaded is the one that was planned with. */
export function readingOnce(io: Creation['io']): Creation['io'] {
  const files = new Map<string, ReturnType<typeof io.readFile>>()
  return {
    out: text => io.out(text),
    err: text => io.err(text),
    readFile: path => files.get(path) ?? files.set(path, io.readFile(path)).get(path)!,
  }
}

function writing(present: UnitBody | undefined, missing: UnitBody | undefined): string[] {
  if (missing === undefined) return []
  if (present === undefined) return ['submit']
  return present.desiredState === 'launched' ? ['replace', 'restart'] : ['replace']
}

/** `load` stops a unit that runs, as the original does. */
function raising({ desiredState }: UnitBody, wanted: TargetState): string[] {
  if (wanted === 'inactive' || desiredState === wanted) return []
  return [wanted === 'launched' ? 'start' : desiredState === 'launched' ? 'stop' : 'load']
}
