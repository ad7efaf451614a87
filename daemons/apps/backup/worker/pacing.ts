// Decides whether an app that has no snapshot is frozen. docs/protocols/apps-backup.md, "One instant"

/** The passes before the pause, the first included. */
const PASSES_MAX = 4
/** A pass catches up only if it takes less than this part of the one before. */
const CATCHING_UP = 0.75

export type Pace = 'freeze' | 'again' | 'give up'

/**
 * `paceAfter` judges the passes that have run beside the app. Each reads what has changed since the one before began,
 * as the one in the pause will, so the last is the best estimate of the pause.
 */
export function paceAfter(passesMs: readonly number[], pauseMs: number): Pace {
  const last = passesMs.at(-1)!
  if (last < pauseMs) return 'freeze'
  // The first has also waited for the network, so it is no measure of the others.
  if (passesMs.length <= 2) return 'again'
  return passesMs.length < PASSES_MAX && last < CATCHING_UP * passesMs.at(-2)! ? 'again' : 'give up'
}
