import { edits, type PlantedBug } from './bug.ts'

const ROLLOUT = 'daemons/lib/apps/rollout'

/** An `AppsBug` names the checkers that may find it, and the seed at which its search begins. */
export interface AppsBug extends PlantedBug {
  checkers: readonly string[]
  seed: number
}

/** `APPS_BUGS` are mistakes in roll-outs that their simulation must find. */
export const APPS_BUGS: readonly AppsBug[] = [
  {
    name: 'stoppingNotAwaited',
    checkers: ['stop-first'],
    seed: 1,
    edits: edits(`${ROLLOUT}/move.ts`, ['stopping.length > 0 || ', '']),
  },
  {
    // fleetd forgets a destroyed instance while it still stops.
    name: 'stoppingNotReported',
    checkers: ['stop-first'],
    seed: 1,
    edits: edits('daemons/fleet/agent/stopping.ts', ['instanceOf(name) === undefined', 'true']),
  },
  {
    name: 'oldStopsTooSoon',
    checkers: ['start-first'],
    seed: 1,
    edits: edits(`${ROLLOUT}/move.ts`, ['ready.length - floor', 'ready.length + 1 - floor']),
  },
  {
    // An old instance goes for one that serves, and may still crash at its start.
    name: 'servingIsEnough',
    checkers: ['start-first'],
    seed: 1,
    edits: edits(`${ROLLOUT}/move.ts`, [
      'ready.length - floor',
      'made.filter(name => isServing(view, name)).length - floor',
    ]),
  },
  {
    name: 'startsNotAwaited',
    checkers: ['pace'],
    seed: 1,
    edits: edits(`${ROLLOUT}/move.ts`, ['parallelism - starting.length', 'parallelism']),
  },
  {
    name: 'stoppingNotCounted',
    checkers: ['pace'],
    seed: 1,
    edits: edits(`${ROLLOUT}/move.ts`, ['made.length - stopping.length', 'made.length']),
  },
  {
    name: 'standInsKept',
    checkers: ['one-revision', 'placed'],
    seed: 1,
    edits: edits(`${ROLLOUT}/stand-in.ts`, [' && !isHealthy(view, unit)', '']),
  },
  {
    name: 'dependenciesIgnored',
    checkers: ['order'],
    seed: 1,
    edits: edits(`${ROLLOUT}/next.ts`, ['other => moves.has(other)', '() => false']),
  },
  {
    name: 'watchingSkipped',
    checkers: ['broken-good'],
    seed: 12,
    edits: edits(`${ROLLOUT}/next.ts`, ['dueMs > 0', 'false']),
  },
  {
    name: 'jobsKeptRunning',
    checkers: ['one-revision', 'job-once'],
    seed: 1,
    edits: edits(`${ROLLOUT}/keep.ts`, [".filter(({ kind }) => kind !== 'job')", '']),
  },
  {
    // The leader destroys a job that has ended, and does not write that down.
    name: 'jobForgotten',
    checkers: ['job-once'],
    seed: 1,
    edits: edits(`${ROLLOUT}/next.ts`, [
      'becoming({ ...head, jobsDone: [...head.jobsDone, service.name] })',
      "{ steps: destroying(own), waiting: '' }",
    ]),
  },
  {
    name: 'jobHasDeadline',
    checkers: ['sound-failed'],
    seed: 12,
    edits: edits(`${ROLLOUT}/timers.ts`, ['this.#unitWork.length > 0 || ', '']),
  },
  {
    // A job that is cut off again and again never ends.
    name: 'restartCutsJob',
    checkers: ['job-cut', 'ends'],
    seed: 8,
    edits: edits('daemons/locksmith/core/apps.ts', ['if (work.length === 0) return status', 'return status']),
  },
  {
    name: 'straysKept',
    checkers: ['one-revision', 'placed'],
    seed: 2,
    edits: edits(`${ROLLOUT}/keep.ts`, ['destroying(strays)', '[]']),
  },
  {
    name: 'homeNotPinned',
    checkers: ['home'],
    seed: 2,
    edits: edits(`${ROLLOUT}/fixtures.ts`, ['[`MachineID=', '[`Rebalance=no\\n# ']),
  },
  {
    name: 'dataAlwaysDeleted',
    checkers: ['data-kept'],
    seed: 2,
    edits: edits(`${ROLLOUT}/next.ts`, ['if (!head.deletesData) return becoming(removed)', '']),
  },
  {
    // A unit that has lost its machine counts as failed.
    name: 'deathIsFailure',
    checkers: ['sound-failed'],
    seed: 2,
    edits: edits(`${ROLLOUT}/failure.ts`, [
      'for (const report of reportsOf(view, unit)) {',
      "for (const report of view.units.get(unit).reason ? [{ reason: 'gone', machineID: [...view.machines.keys()][0] }] : reportsOf(view, unit)) {",
    ]),
  },
  {
    name: 'spareNotAwaited',
    checkers: ['start-first'],
    seed: 2,
    edits: edits(`${ROLLOUT}/relocate.ts`, ['isHealthy(view, spare) && isElsewhere', 'isElsewhere']),
  },
  {
    name: 'allMovedAtOnce',
    checkers: ['start-first'],
    seed: 1,
    edits: edits(`${ROLLOUT}/relocate.ts`, [' || !units.every(isSettled)', '']),
  },
  {
    name: 'neverMovedApart',
    checkers: ['placed'],
    seed: 2,
    edits: edits(`${ROLLOUT}/relocate.ts`, ['moves.mayPart(service.name)', 'false']),
  },
  {
    // A roll-out that begins during a move destroys the spare as one beyond the count.
    name: 'spareLostToRollOut',
    checkers: ['start-first'],
    seed: 4,
    edits: edits(`${ROLLOUT}/move.ts`, [
      'launches.length > 0 ? launches : destroying(beyond)',
      '[...launches, ...destroying(beyond)]',
    ]),
  },
  {
    name: 'rollOutNotAwaited',
    checkers: ['drained'],
    seed: 6,
    edits: edits('daemons/lib/apps/drain/plan.ts', [
      'const rollout = isRolling &&',
      'const rollout = false &&',
    ]),
  },
  {
    name: 'restartBeforeDrain',
    checkers: ['drained'],
    seed: 6,
    edits: edits('daemons/apps/restart/restart.ts', ['watch.pending(apps.values(), view)', '[]']),
  },
  {
    name: 'cancelledDrainStays',
    checkers: ['placed'],
    seed: 1,
    edits: edits('daemons/apps/restart/restart.ts', [
      'if (isRestarting(machine)) return await',
      'if (false) return await',
    ]),
  },
  {
    name: 'drainedMachinesTakeUnits',
    checkers: ['placed', 'one-revision', 'drained'],
    seed: 1,
    edits: edits('daemons/fleet/engine/schedule.ts', [
      '!isDrained(place.machine) && isCalm(place)',
      'isCalm(place)',
    ]),
  },
  {
    // Of two clients, the later one overwrites the head of the other.
    name: 'headWrittenBlindly',
    checkers: ['revision-kept'],
    seed: 1,
    edits: edits('daemons/apps/store/store.ts', ['text, condition, signal', 'text, {}, signal']),
  },
]
