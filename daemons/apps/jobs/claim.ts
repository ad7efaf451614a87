import { type Claimant, type ClaimVerdict, judgeClaim } from '#lib/apps/jobs/orders.ts'
import type { Run } from '#lib/apps/jobs/record.ts'
import { instanceOf } from '#lib/apps/names.ts'
import { UserError } from '#lib/errors.ts'
import type { JobStore } from './store.ts'

/**
 * `claimRun` returns when a unit may start its container, which `create` makes. The claim comes last, so a machine that
 * dies during a long pull has lost no run: fleet gives the unit to another.
 *
 * @throws UserError if the run is not this start's, and StoreAway, after which `appctl` asks again
 */
export async function claimRun(
  jobs: JobStore,
  claimant: Claimant,
  now: () => number,
  create: () => Promise<void>,
): Promise<Run> {
  const { app = '', service = '' } = instanceOf(claimant.unit) ?? {}
  const judge = async (isFinal: boolean): Promise<Run> => {
    let verdict!: ClaimVerdict
    await jobs.change(app, service, record => {
      verdict = judgeClaim(record, claimant, now())
      return isFinal || verdict.kind === 'refused' ? (verdict.record ?? record) : record
    })
    if (verdict.kind === 'refused') throw new UserError(verdict.why)
    return verdict.run
  }
  await judge(false)
  await create()
  return await judge(true)
}
