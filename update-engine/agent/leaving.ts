import { compareVersions, VERSION } from '../release/version.ts'
import { chooseSlot } from '../slots/choice.ts'
import { otherSlot, type SlotName, type SlotState } from '../slots/state.ts'
import { type Failed, type Memory, withFailed } from './memory.ts'

/** `Slots` describes both slots of a machine whose boot was found healthy. */
export interface Slots {
  state: SlotState
  /** The version in each slot; undefined if it holds none. */
  versions: Readonly<Record<SlotName, string | undefined>>
}

/** The server hears of this many left versions. More would not fit into its attribute. */
const TOLD_MAX = 8

/**
 * `noteLeft` brings the list of left versions in line with the slots. It reads the person's choice from the boot order,
 * so it does not matter which tool made it: a lower version boots next, although a higher one could, or was marked bad.
 * Returns `memory` itself if nothing changes.
 */
export function noteLeft(memory: Memory, { state, versions }: Slots, at: string): Memory {
  const next = chooseSlot(state).slot
  const other = otherSlot(next)
  const [boots, passed] = [versions[next], versions[other]]
  const isNext = (one: Failed): boolean => one.left !== undefined && one.version === boots
  const kept = memory.failed.some(isNext)
    ? { ...memory, failed: memory.failed.filter(one => !isNext(one)) }
    : memory
  if (!isVersion(boots) || !isVersion(passed) || compareVersions(passed, boots) <= 0) return kept
  const { tries, good } = state[other]
  // A slot that is first, good and out of tries has failed by itself. One that is second and empty was withdrawn.
  const isByHand = tries > 0 || (state.order[0] === other && !good)
  if (!isByHand || passed === memory.takenBack || kept.failed.some(one => one.version === passed)) return kept
  return withLeft(kept, passed, 'went-back', at)
}

/** `withLeft` notes that a person left a version. */
export function withLeft(
  memory: Memory,
  version: string,
  left: NonNullable<Failed['left']>,
  at: string,
): Memory {
  const reason = left === 'cancelled' ? 'its update was cancelled by hand' : 'it was left by hand'
  return { ...withFailed(memory, { version, at, reason, left }), installed: memory.installed }
}

/** `leftVersions` lists the left versions for the update server, the latest first. */
export function leftVersions({ failed }: Memory): string[] {
  const versions = failed.flatMap(({ version, left }) => (left === undefined ? [] : [version]))
  return versions.slice(-TOLD_MAX).toReversed()
}

function isVersion(text: string | undefined): text is string {
  return text !== undefined && VERSION.test(text)
}
