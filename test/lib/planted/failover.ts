import { edits, type PlantedBug } from './bug.ts'

const HOLDER = 'daemons/apps/failover/holder.ts'
const STANDBY = 'daemons/apps/failover/standby.ts'
const RULES = 'daemons/lib/apps/failover'

function bug(name: string, checker: string, seed: number, file: string, from: string, to: string) {
  return { name, checker, seed, edits: edits(file, [from, to]) }
}

/** `FAILOVER_BUGS` are mistakes that the simulation of failover must find, each with a seed at which it does. */
export const FAILOVER_BUGS: readonly (PlantedBug & { checker: string; seed: number })[] = [
  bug('graceOutlastsWait', 'two homes', 1, `${RULES}/lease.ts`, 'GRACE_MINUTES = 2', 'GRACE_MINUTES = 3.5'),
  bug(
    'grantsNotCounted',
    'two homes',
    1,
    STANDBY,
    'Math.max(this.#seen.at, this.#grantedAt)',
    'this.#seen.at',
  ),
  bug('renewalsNotCounted', 'two homes', 1, STANDBY, 'index !== this.#seen.index || !isOfHome', '!isOfHome'),
  bug('grantsGoOn', 'two homes', 1, STANDBY, 'Object.hasOwn(this.#refusals, homeId) || ', ''),
  bug('refusalNotStored', 'two homes', 1, STANDBY, 'await saveRefusals(this.#refusals)', ''),
  bug('grantDuringPlan', 'two homes', 1, STANDBY, 'if (!isDue()) throw back', ''),
  bug('renewalDuringPlan', 'two homes', 1, STANDBY, 'if (index === undefined) throw back', ''),
  bug(
    'fallBackNotNoticed',
    'two homes',
    1,
    STANDBY,
    'if (await this.#doubt(before, lease, isLate)) return',
    '',
  ),
  bug('headNotWrittenAgain', 'two homes', 1, HOLDER, 'await touch(app)', '{}'),
  bug(
    'permitFromAnswer',
    'two homes',
    1,
    HOLDER,
    'return this.wake()\n    await fence.permit(askedAt)',
    'return this.wake()\n    await fence.permit(await fence.now())',
  ),
  bug('oldGrantorKept', 'two homes', 1, HOLDER, 'fence.record.on.id !== on.id)', 'false)'),
  bug(
    'fenceGoesFirst',
    'two homes',
    1,
    HOLDER,
    'const { state, why: told',
    'await this.#removeFence()\n    const { state, why: told',
  ),
  bug('failoverIsOrdinary', 'two homes', 1, `${RULES}/lease.ts`, ' && !isFailingOver(head)', ''),
  bug('leaseNeverTakenBack', 'back', 1, HOLDER, 'await touch(app)', 'return'),
]
