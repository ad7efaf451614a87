import type { FilesystemStep } from '../plan/plan.ts'

/** `WIPES_FILE` records which wipes have acted. `orlop-reset` keeps its folder, because it keeps the data disks. */
export const WIPES_FILE = '/var/lib/orlop/wiped/filesystems.json'

/** `Held` describes what a device holds. A blank device has no type. */
export interface Held {
  type?: string | undefined
  label?: string | undefined
  uuid?: string | undefined
}

export interface Wipe extends Pick<FilesystemStep, 'device' | 'format' | 'label' | 'uuid' | 'options'> {
  /** The UUID of the resulting file system, which identifies the disk under any name. */
  filesystem?: string
}

/** `Wipes` is the content of `WIPES_FILE`. */
export interface Wipes {
  version: 1
  /**
   * True if the record covers the whole life of this STATE. The image puts such a record into a new /var, so a machine
   * without one has run a release that wiped without recording it.
   */
  complete: boolean
  /** Oldest first. */
  wipes: Wipe[]
}

/** `Verdict` says what to do with a device. `why` explains a wipe that does not act, or a refusal. */
export type Verdict =
  { action: 'make' | 'wipe' } | { action: 'keep'; why?: string } | { action: 'refuse'; why: string }

/** A record is added only when an entry or a disk changes. */
const WIPES_MAX = 1000

/** `parseWipes` reads the record. It returns undefined for a damaged one, which must not be taken for an empty one. */
export function parseWipes(text: string | undefined): Wipes | undefined {
  if (text === undefined) return { version: 1, complete: false, wipes: [] }
  try {
    const { version, complete, wipes } = JSON.parse(text) as Wipes
    const isValid = wipes.every(({ device, options }) => typeof device === 'string' && Array.isArray(options))
    return version === 1 && isValid ? { version, complete: complete === true, wipes } : undefined
  } catch {
    return undefined
  }
}

/** `withWipe` returns the record after the wipe of an entry, or the same object if it says so already. */
export function withWipe(record: Wipes, step: FilesystemStep, filesystem?: string): Wipes {
  const { device, format, label, uuid, options } = step
  const text = JSON.stringify({ device, format, label, uuid, options, filesystem })
  if (JSON.stringify(lastFor(record, device)) === text) return record
  const others = record.wipes.filter(
    one => one.device !== device || (one.filesystem ?? filesystem) !== filesystem,
  )
  const wipes = [...others, JSON.parse(text) as Wipe]
  return {
    version: 1,
    complete: record.complete && wipes.length <= WIPES_MAX,
    wipes: wipes.slice(-WIPES_MAX),
  }
}

/** `fits` tells whether a device holds the file system that an entry asks for. */
export function fits({ format, label, uuid }: FilesystemStep, held: Held): boolean {
  const isSameUuid = uuid === undefined || plainUuid(uuid) === plainUuid(held.uuid ?? '')
  return held.type === format && (label ?? held.label) === held.label && isSameUuid
}

/** `hasActed` tells whether the wipe of an entry has acted on a device of this name, and the entry asks for nothing new. */
export function hasActed(record: Wipes, step: FilesystemStep): boolean {
  const last = lastFor(record, step.device)
  if (last === undefined || last.format !== step.format || !hasSameOptions(last, step)) return false
  return (step.label ?? last.label) === last.label && (step.uuid ?? last.uuid) === last.uuid
}

/**
 * `judge` decides what happens to a device. When in doubt it keeps the data: a missed wipe can be made up for by hand.
 *
 * @param record the wipes so far, or the reason why they are unknown
 * @param entries all file systems of the configuration
 */
export function judge(
  step: FilesystemStep,
  held: Held,
  record: Wipes | string,
  entries: readonly FilesystemStep[],
): Verdict {
  if (held.type === undefined) return { action: step.format === 'none' ? 'keep' : 'make' }
  const holds = `${step.device} holds ${describeHeld(held)}`
  if (!step.wipe)
    return fits(step, held)
      ? { action: 'keep' }
      : { action: 'refuse', why: `${holds}, and wipeFilesystem is not set` }
  const why = typeof record === 'string' ? record : whySpared(step, held, record, entries)
  if (why === undefined) return { action: 'wipe' }
  if (fits(step, held) || step.format === 'none') return { action: 'keep', why }
  const advice = 'check the name of the device, or erase it with wipefs --all'
  return { action: 'refuse', why: `${holds}, and is not wiped: ${why}; ${advice}` }
}

/** `describeHeld` names what a device holds, for messages. */
export function describeHeld({ type, label }: Held): string {
  return label === undefined ? `${type}` : `${type} labelled ${label}`
}

function whySpared(
  step: FilesystemStep,
  held: Held,
  record: Wipes,
  entries: readonly FilesystemStep[],
): string | undefined {
  const ofDisk = record.wipes.findLast(
    ({ filesystem }) => filesystem !== undefined && filesystem === held.uuid,
  )
  const known = ofDisk ?? lastFor(record, step.device)
  if (hasActed(record, step) || (known !== undefined && fits(step, held) && hasSameOptions(known, step)))
    return 'this entry has already wiped it once'
  if (known === undefined && !record.complete && fits(step, held))
    return 'an earlier release may have wiped it already'
  // Disks can swap their names between two boots.
  const owner = entries.find(other => {
    if (other.device === step.device) return false
    if (other.device === ofDisk?.device) return true
    const isNamed = (other.label ?? other.uuid) !== undefined && fits(other, held) && !fits(step, held)
    return isNamed && (!other.wipe || !record.complete || ofDisk !== undefined)
  })
  return owner === undefined ? undefined : `it is the file system of the entry for ${owner.device}`
}

function lastFor({ wipes }: Wipes, device: string): Wipe | undefined {
  return wipes.findLast(one => one.device === device)
}

function hasSameOptions(wipe: Wipe, step: FilesystemStep): boolean {
  return JSON.stringify(wipe.options) === JSON.stringify(step.options)
}

function plainUuid(uuid: string): string {
  return uuid.replaceAll('-', '').toLowerCase()
}
