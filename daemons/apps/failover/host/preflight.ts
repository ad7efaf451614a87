import type { HomeLease } from '#lib/apps/failover/lease.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import type { Context } from '../../backup/host/context.ts'
import { olderThanFailover } from '../../backup/host/failover-needs.ts'
import { Places } from '../../backup/host/places.ts'
import { Planner } from '../../backup/host/planner.ts'
import { reasonOf } from '../../backup/host/work.ts'
import type { Preflight } from '../standby.ts'

/** `tryFailover` plans the restore of an app on this machine, and gets its images. @throws UserError */
export async function tryFailover(context: Context, app: AppState, lease: HomeLease): Promise<Preflight> {
  const { machine, records, images } = context
  const unable = (why: string): Preflight => ({ kind: 'unable', why })
  const [older] = await olderThanFailover(context)
  if (older !== undefined) return unable(`${older} runs a release without failover`)

  // A sent image is in the backup.
  for (const { image, isAtHome } of app.revisions.get(app.head.good)?.services ?? [])
    if (isAtHome && !image.isSent)
      await images.fetch(image.reference).catch(error => {
        throw new UserError(`${machine.name} lacks an image: ${reasonOf(error, context)}`)
      })

  const planner = new Planner(context, new Places(context))
  const { refusals } = await planner.restore(app.name, { home: machine.id })
  if (refusals.length > 0) return unable(refusals.join('; '))
  return {
    kind: 'able',
    async begin(commit) {
      // The backup is chosen again, since the home may have made one after the check.
      await planner.restore(
        app.name,
        { home: machine.id, index: app.index },
        async (head, { pointAt, logAt }) => {
          const { last } = records.get(`home.${app.name}`) ?? {}
          const [number, generation] = head.transfer!.point!.split('g').map(Number)
          if (last === undefined || generation! < last.generation || number! < last.number)
            throw new UserError('its newest backup is not within reach')
          if (head.target !== app.head.good) throw new UserError('its newest backup is of another revision')
          await commit()
          const places = { from: lease.home, to: machine, generation: head.generation! }
          return {
            ...head,
            // If the app does not start, its failure names the restore of this backup, and not that of a later one.
            point: head.transfer!.point!,
            failover: { at: Date.now(), ...places, pointAt, ...(logAt !== undefined && { logAt }) },
          }
        },
      )
    },
  }
}
