import { hashText, hasInstall, parseUnit, UnitSyntaxError } from '#lib/fleet/unit/file.ts'
import { readRequirements } from '#lib/fleet/unit/requirements.ts'
import { jsonIn } from '#lib/object.ts'
import type { UnitStatus } from '../systemd/manager.ts'
import type { Held, Step } from './steps.ts'

/** States of systemd in which a unit has been started and nobody has stopped it. */
const RUNNING = new Set(['active', 'activating', 'reloading'])

/** `Remembered` holds the saved state of a unit. */
export interface Remembered extends Held {
  /** `isUnsure` says whether the agent was about to start, stop or unload the unit, so that the outcome is unknown. */
  isUnsure: boolean
}

/**
 * `encodeMemory` serializes the agent's units for the state file, which survives a restart of the daemon.
 *
 * @param steps that are about to be done
 */
export function encodeMemory(held: ReadonlyMap<string, Held>, steps: readonly Step[] = []): string {
  const begun = new Set(steps.map(step => (step.type === 'reload' ? '' : step.name)))
  const unloads = new Set(steps.map(step => (step.type === 'unload' ? step.name : '')))
  const remembered = [...held.values()].map((entry): Remembered => {
    const { name } = entry
    // An unload may have removed the unit's link, even if the unit was to be loaded again.
    return { ...entry, hash: unloads.has(name) ? '' : entry.hash, isUnsure: begun.has(name) }
  })
  return `${JSON.stringify(remembered)}\n`
}

/** `decodeMemory` parses the state file and drops unreadable entries. */
export function decodeMemory(text: string | undefined): Map<string, Remembered> {
  const held = new Map<string, Remembered>()
  // A machine that lost power in the moment of writing has no units any more either.
  const entries = jsonIn(text ?? '[]')
  for (const entry of Array.isArray(entries) ? entries : [])
    if (isRemembered(entry)) held.set(entry.name, entry)
  return held
}

/**
 * `adopt` returns the units that an agent takes over from an earlier one: the files in the directory, with their saved
 * state. Where that state is missing or unsure, systemd's status decides whether the unit runs.
 */
export function adopt(
  files: ReadonlyMap<string, string>,
  remembered: ReadonlyMap<string, Remembered>,
  statuses: ReadonlyMap<string, UnitStatus>,
): Map<string, Held> {
  const held = new Map<string, Held>()
  for (const [name, text] of files) {
    const known = remembered.get(name)
    const status = statuses.get(name)
    const found = heldFromText(name, text, status)
    // A file that systemd does not know must be loaded. So must a text that differs from the saved hash, because
    // systemd may not have read or started it.
    const isLoaded = status?.load !== 'not-found' && (known === undefined || known.hash === found.hash)
    const state = known === undefined || known.isUnsure ? found.state : known.state
    held.set(name, { ...found, state, restart: known?.restart ?? '', hash: isLoaded ? found.hash : '' })
  }
  return held
}

function heldFromText(name: string, text: string, status: UnitStatus | undefined): Held {
  const state = RUNNING.has(status?.active ?? '') ? 'launched' : 'loaded'
  try {
    const options = parseUnit(text)
    const { isGlobal } = readRequirements(name, options)
    return { name, hash: hashText(text), state, hasInstall: hasInstall(options), isGlobal, restart: '' }
  } catch (error) {
    if (!(error instanceof UnitSyntaxError)) throw error
    // Another program left this file half written. The agent will replace or remove it.
    return { name, hash: '', state, hasInstall: false, isGlobal: false, restart: '' }
  }
}

function isRemembered(entry: unknown): entry is Remembered {
  if (typeof entry !== 'object' || entry === null) return false
  const { name, hash, state, hasInstall, isGlobal, restart, isUnsure } = entry as Record<string, unknown>
  const areTexts = [name, hash, restart].every(value => typeof value === 'string')
  const areFlags = [hasInstall, isGlobal, isUnsure].every(value => typeof value === 'boolean')
  return areTexts && areFlags && (state === 'loaded' || state === 'launched')
}
