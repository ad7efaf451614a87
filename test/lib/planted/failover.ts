import { edits, type PlantedBug } from './bug.ts'

const HOLDER = 'daemons/apps/failover/holder.ts'
const STANDBY = 'daemons/apps/failover/standby.ts'
const RULES = 'daemons/lib/apps/failover'

function bug(name: string, checker: string, race: string, file: string, from: string, to: string) {
  return { name, checker, race, edits: edits(file, [from, to]) }
}

/** `FAILOVER_BUGS` are mistakes that the simulation of failover must find, each with a race in which it does. */
export const FAILOVER_BUGS: readonly (PlantedBug & { checker: string; race: string })[] = [
  bug(
    'graceOutlastsWait',
    'not frozen',
    'cut: b before plan / nothing / as before',
    `${RULES}/lease.ts`,
    'GRACE_MINUTES = 2',
    'GRACE_MINUTES = 4',
  ),
  bug(
    'grantsNotCounted',
    'not frozen',
    'on: a after write held / nothing / only b',
    STANDBY,
    'Math.max(this.#seen.at, this.#grantedAt)',
    'this.#seen.at',
  ),
  bug(
    'grantsGoOn',
    'two homes',
    'cut: b before plan / nothing / as before',
    STANDBY,
    'Object.hasOwn(this.#refusals, homeId) || ',
    '',
  ),
  bug(
    'refusalNotStored',
    'two homes',
    'cut: b before plan / nothing / as before',
    STANDBY,
    'await saveRefusals(this.#refusals)',
    '',
  ),
  bug(
    'grantDuringPlan',
    'not frozen',
    'cut: b before plan / nothing / only b',
    STANDBY,
    'if (!isDue()) throw back',
    '',
  ),
  bug(
    'renewalDuringPlan',
    'not frozen',
    'cut: b before write revoked / stall / all for a moment',
    STANDBY,
    'if (index === undefined) throw back',
    '',
  ),
  bug(
    'fallBackNotNoticed',
    'two homes',
    'on: a after write held / fall back / all for a minute',
    STANDBY,
    'if (await this.#doubt(before, lease, isLate)) return',
    '',
  ),
  bug(
    'headNotWrittenAgain',
    'not frozen',
    'cut: b before write head / stall / all for a moment',
    HOLDER,
    'await touch(app)',
    '{}',
  ),
  bug(
    'permitFromAnswer',
    'two homes',
    'on: a after write held / pause / nobody',
    HOLDER,
    'return this.wake()\n    await fence.permit(askedAt)',
    'return this.wake()\n    await fence.permit(await fence.now())',
  ),
  bug(
    'oldGrantorKept',
    'not frozen',
    'change: a after write held / kill / only c',
    HOLDER,
    'fence.record.on.id !== on.id)',
    'false)',
  ),
  bug(
    'fenceGoesFirst',
    'not frozen',
    'off: a before write released / nothing / nobody',
    HOLDER,
    'const { state, why: told',
    'await this.#removeFence()\n    const { state, why: told',
  ),
  bug(
    'failoverIsOrdinary',
    'not frozen',
    'cut: b after write head / stall / only etcd',
    `${RULES}/lease.ts`,
    ' && !isFailingOver(head)',
    '',
  ),
  bug(
    'quorumNeverSteady',
    'back',
    'set: a after write held / nothing / as before',
    STANDBY,
    'hasBreak ? now : this.#quorum.since',
    'now',
  ),
]
