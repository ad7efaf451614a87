import { edits, type PlantedBug } from './bug.ts'

const ADVANCE = 'update-engine/server/rollout/advance.ts'
const DECIDE = 'update-engine/server/rollout/decide.ts'

/** `ROLLOUT_BUGS` are mistakes in what the update server decides. */
export const ROLLOUT_BUGS: readonly PlantedBug[] = [
  {
    // Machines get a version before their stage.
    name: 'stageIgnored',
    edits: edits(DECIDE, ['if (!isItsTurn)', 'if (false)']),
  },
  {
    // A halted roll-out goes on.
    name: 'haltIgnored',
    edits: edits(DECIDE, ["if (state === 'halted')", 'if (false)']),
  },
  {
    // A version is offered where it has failed.
    name: 'failedAgain',
    edits: edits(DECIDE, ['if (machine.failed.includes(next ?? version) &&', 'if (false &&']),
  },
  {
    name: 'periodIgnored',
    edits: edits(DECIDE, ['if (periodLimit !== undefined &&', 'if (false &&']),
  },
  {
    name: 'concurrentIgnored',
    edits: edits(DECIDE, ['if (concurrentMax !== undefined &&', 'if (false &&']),
  },
  {
    // A machine that never came back is no failure.
    name: 'silentForgotten',
    edits: edits('update-engine/server/rollout/fleet.ts', ['      this.#listen(now)\n', '']),
  },
  {
    // The next stage begins as soon as nobody is on the way.
    name: 'soakSkipped',
    edits: edits(ADVANCE, ['const next = nextStageAt(rollout, tally)', 'const next = now']),
  },
  {
    // The first stage has the limits of the others.
    name: 'firstNotStrict',
    edits: edits(ADVANCE, ['const limit = limitOf(rollout, policy)', 'const limit = policy.limit']),
  },
  {
    // The stages do not follow each other.
    name: 'neverAdvances',
    edits: edits(ADVANCE, ['const next = nextStageAt(rollout, tally)', 'const next = undefined']),
  },
]
