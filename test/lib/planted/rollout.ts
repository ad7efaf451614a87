import type { PROMISES } from '../update/storm-judge.ts'
import { edits, type PlantedBug } from './bug.ts'

const ADVANCE = 'update-engine/server/rollout/advance.ts'
const DECIDE = 'update-engine/server/rollout/decide.ts'
const AGENT = 'update-engine/agent/decide.ts'
const CENSUS = 'update-engine/server/rollout/census.ts'
const FLEET = 'update-engine/server/rollout/fleet.ts'
const LIFE = 'update-engine/server/rollout/life.ts'

/** `STAGE_BUGS` are mistakes in the stages and limits of a roll-out. */
export const STAGE_BUGS: readonly PlantedBug[] = [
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
    // A machine that never came back is not a failure.
    name: 'silentForgotten',
    edits: edits(FLEET, ['      this.#listen(now)\n', '']),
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

/** A mistake that a storm finds: the promise that it breaks, and a seed with which it has shown. */
export interface StormBug extends PlantedBug {
  breaks: keyof typeof PROMISES
  seed: number
}

/** `STORM_BUGS` are mistakes of agent and server that show only under faults. */
export const STORM_BUGS: readonly StormBug[] = [
  {
    // The agent keeps a revoked update while the server is away.
    name: 'revokedKept',
    breaks: 'revoked',
    seed: 10,
    edits: edits(AGENT, ['if (facts.revoked.includes(version) && !mayAsk)', 'if (false)']),
  },
  {
    // The agent keeps an update that the server no longer offers.
    name: 'haltUnheeded',
    breaks: 'halted',
    seed: 5,
    edits: edits(
      AGENT,
      ['if (contrary !== undefined)', 'if (false)'],
      ['return isOwn || isAside ? keep(', 'return true ? keep('],
    ),
  },
  {
    // The agent takes no answer for a no.
    name: 'silenceWithdraws',
    breaks: 'heldUp',
    seed: 18,
    edits: edits(AGENT, [
      "if (verdict.is === 'unknown') return keep(",
      "if (verdict.is === 'unknown') return withdraw(",
    ]),
  },
  {
    // The agent does not follow its group back.
    name: 'backRefused',
    breaks: 'back',
    seed: 2,
    edits: edits(AGENT, [
      'choose(facts, channel, version, isBack === true)',
      'choose(facts, channel, version, false)',
    ]),
  },
  {
    // Every error counts against the version.
    name: 'troubleBlamed',
    breaks: 'blamed',
    seed: 1,
    edits: edits(LIFE, ["if (classOf(code) === 'trouble') {", 'if (code === CODES.transfer) {']),
  },
  {
    // A restart after a reset counts as a fallback.
    name: 'resetBlamed',
    breaks: 'blamed',
    seed: 23,
    edits: edits(LIFE, ['const RETURNS_MAX = 3', 'const RETURNS_MAX = 1']),
  },
  {
    // Machines count as silent for the time in which the server was down.
    name: 'downtimeBlamed',
    breaks: 'blamed',
    seed: 9,
    edits: edits(LIFE, ['Math.max(machine.lastSeen, since)', 'machine.lastSeen']),
  },
  {
    // A retired machine keeps its offer.
    name: 'turnKept',
    breaks: 'unreached',
    seed: 21,
    edits: edits(LIFE, ['if (quietMs < limitMs) return', 'return']),
  },
  {
    // Lasting trouble is not a stall.
    name: 'troubleUntold',
    breaks: 'still',
    seed: 1,
    edits: edits(CENSUS, ['if (now - trouble.since >= TROUBLE_MS)', 'if (false)']),
  },
  {
    // A restart that never comes is not a stall.
    name: 'restartUntold',
    breaks: 'still',
    seed: 26,
    edits: edits(CENSUS, ['if (now - installedAt >= OVERDUE_MS)', 'if (false)']),
  },
  {
    // A pinned machine may be first in line.
    name: 'pinnedFirst',
    breaks: 'still',
    seed: 5,
    edits: edits(CENSUS, ['pin: machine.pin }', 'pin: undefined }']),
  },
  {
    // A roll-out waits for retired machines for ever.
    name: 'retiredCounted',
    breaks: 'unfinished',
    seed: 2,
    edits: edits(CENSUS, ['if (quietMs >= LIVE_MS) continue', '']),
  },
  {
    // A stall is told at each look.
    name: 'stallRepeated',
    breaks: 'twice',
    seed: 1,
    edits: edits('update-engine/server/rollout/course.ts', [
      'if (stall?.cause === found.cause)',
      'if (false)',
    ]),
  },
  {
    // A roll-out waits for times from before its clock was set back.
    name: 'clockUnheeded',
    breaks: 'still',
    seed: 30,
    edits: edits(FLEET, ['if (this.#hearing.tick(now)) this.#setBack(now)', 'this.#hearing.tick(now)']),
  },
  {
    // A window or a limit takes back an update that waits.
    name: 'limitWithdraws',
    breaks: 'dropped',
    seed: 2,
    edits: edits(DECIDE, ['isAgain || question.waiting === offer.offer ||', '']),
  },
  {
    // A revoked version is offered.
    name: 'revokedOffered',
    breaks: 'stopped',
    seed: 14,
    edits: edits(DECIDE, ['if (unavailable !== undefined)', 'if (false)']),
  },
  {
    // A version that a person left is offered.
    name: 'leftOffered',
    breaks: 'left',
    seed: 2,
    edits: edits(DECIDE, ['if (left !== undefined)', 'if (false)']),
  },
  {
    // Machines with trouble are not offered the version again.
    name: 'troubleFinal',
    breaks: 'unreached',
    seed: 2,
    edits: edits(LIFE, [
      "return { ...machine, state: 'offered', reason:",
      "return { ...machine, failed: [grant.version], state: 'offered', reason:",
    ]),
  },
]

/** `ROLLOUT_BUGS` are all mistakes in what update server and agent decide. */
export const ROLLOUT_BUGS: readonly PlantedBug[] = [...STAGE_BUGS, ...STORM_BUGS]
