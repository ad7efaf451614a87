import type { SlotName, SlotState } from '../slots/state.ts'

/** An update that was written and waits to be proved by a boot. */
export interface Installed {
  version: string
  slot: SlotName
  rootHash: string
  rollbackIndex: number
  /** UTC time just before the slot was to be marked bootable. */
  at: string
  /** The version that ran then. */
  previous?: string
  /** The hash by which the channel names the release. */
  sha256?: string
  /** Undefined if the timer installed it. */
  wish?: Wish | undefined
  /** As in `Failed`, from the tries before this one. */
  doubts?: number | undefined
}

/** `Wish` says what a person asked for: an update `now`, or this very `version`, whatever the server says. */
export type Wish = 'now' | 'version'

export type Verdict =
  /** It runs, and is healthy. */
  | 'good'
  /** It runs, and its health checks have not ended. */
  | 'being-judged'
  /** It was booted, and given up. */
  | 'fell-back'
  /** The installation did not reach its last step, so the version itself has not failed. */
  | 'unfinished'
  /** It will be booted next. */
  | 'waits'
  /** Somebody chose the other slot by hand. */
  | 'passed-over'

export interface BootFacts {
  slot: SlotName
  rootHash: string
  isComplete: boolean
  state: SlotState
}

/** Judges an installed update by the boot that came of it. */
export function judge(installed: Installed, boot: BootFacts): Verdict {
  if (boot.slot === installed.slot && boot.rootHash === installed.rootHash)
    return boot.isComplete ? 'good' : 'being-judged'
  const { tries, good } = boot.state[installed.slot]
  const isFirst = boot.state.order[0] === installed.slot
  if (tries > 0) return isFirst ? 'waits' : 'passed-over'
  return isFirst && !good ? 'fell-back' : 'unfinished'
}
